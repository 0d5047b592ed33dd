// Every member of the client and every recipe works for an account that has only the documented grants. The members
// are those of parity-cases.ts, which test/conventions keeps complete, so a new one needs a row in NEEDS.
/* oxlint-disable unicorn/no-thenable -- transactions have a member `then` */
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { KeyvQuorate } from '../../src/client/adapters/keyv.ts'
import { quorateDriver } from '../../src/client/adapters/unstorage.ts'
import { op, when } from '../../src/client/index.ts'
import { GuardedClient } from '../../src/node/auth/guarded-client.ts'
import { testCluster } from '../../src/testing/index.ts'
import { blocksOf, readPage, sectionOf } from '../support/docs/page.ts'
import { compileRecipe } from '../support/docs/recipes.ts'
import { CASES, each, seed } from '../testing/parity-cases.ts'

let cluster
let admin
/** Also sees the denials that the client hides, such as those of background requests. */
let denials

beforeEach(async () => {
  cluster = await testCluster({ nodes: 1, realTime: false })
  await using anonymous = cluster.client()
  admin = cluster.client({ token: (await anonymous.auth.init()).token })
  denials = vi.spyOn(GuardedClient.prototype, 'audit')
})
afterEach(async () => {
  await cluster.close()
  denials.mockRestore()
})

/** `prefixes` has the permissions for each prefix, separated by spaces. */
async function grant(prefixes) {
  const grants = Object.entries(prefixes).map(([prefix, allow]) => ({ prefix, allow: allow.match(/\w+/g) ?? [] }))
  await admin.auth.change({ roles: { team: { grants } }, accounts: { team: { roles: ['team'] } } })
}

async function tokenWith(prefixes) {
  await grant(prefixes)
  const { token } = await admin.auth.createToken('team')
  await admin.auth.change({ mode: 'enforce' })
  return token
}

const clientWith = async (prefixes, options = {}) => cluster.client({ token: await tokenWith(prefixes), ...options })

/** Advances the time until the operation has settled. */
async function finish(operation) {
  const onSettled = vi.fn()
  operation.then(onSettled, onSettled)
  await cluster.settled()
  for (let step = 0; step < 600 && onSettled.mock.calls.length === 0; step++) await cluster.advance(100)
  expect(onSettled).toHaveBeenCalled()
  return operation
}

/** What each case needs on its prefix. A bare name is a member of Client, and `Class.*` covers the rest of a class. */
const NEEDS = {
  '': `lastRevision isConnected leaderName endpoints on once off close shutdown Symbol.asyncDispose txn transaction lease
    leases keepLeaseAlive revokeLease election counter semaphore readWriteLock status cluster version
    ClientAuth.self ClientStores.list ClientStores.locate Lease.*`,
  read: `get getJson getMany list scan page count history diff txnDocument watch mirror settings op.get op.getJson op.range
    op.count Txn.* Transaction.get Transaction.getJson Entry.* Scan.* Watcher.* Mirror.* Settings.* Counter.value`,
  write: 'append touch deleteRange keepRegistered leaseInfo op.append op.deleteRange Txn.commit KeptRegistration.*',
  'read write': `put putJson delete add revert op.* Txn.then Transaction.* Watcher.Symbol.asyncIterator Mirror.refresh
    Mirror.onChange Settings.set Settings.refresh Settings.onChange KeptRegistration.update Counter.add Semaphore.*
    ReadWriteLock.* Hold.*`,
  lock: 'lock lockInfo Lock.* Election.* ElectionLeader.* Leadership.* Candidacy.*',
  'lock write': 'withLock',
  'read write lock': 'runOnce',
  administration: `metrics transferLeadership finishUpgrade removeMembers promoteMembers demoteMembers replaceMember
    distrustMember cancelMemberChange compact purge purgeStatus advanceRevision backup ClientAuth.* ClientStores.* store shards`,
}
/** The names that some cases use outside their prefix. */
const OTHER_NAMES = { free: 'lock', first: 'read', second: 'read', none: 'read' }

const rowOf = (name) => Object.keys(NEEDS).find((allow) => NEEDS[allow].split(/\s+/).includes(name))
const MEMBERS = Object.entries(CASES).flatMap(([owner, cases]) =>
  Object.entries(cases).map(([member, call]) => {
    const name = owner === 'Client' ? member : `${owner}.${member}`
    return { name, call, allow: rowOf(name) ?? rowOf(`${owner}.*`) }
  }),
)

const codesIn = (outcome) => [outcome].flat(Infinity).map((one) => (one instanceof Error ? one.code : 'OK'))
const MODES = ['plain', 'large', 'without a session', 'lost responses']
const LARGE = 'x'.repeat(20_000)

it.each(MEMBERS.filter(({ allow }) => allow !== 'administration'))('$name', async ({ name, call, allow }) => {
  expect(allow, `Add ${name} to NEEDS`).toBeDefined()
  const prefixes = name === 'runOnce' ? MODES.map((mode) => `cron/${mode}`) : MODES
  const token = await tokenWith({ ...OTHER_NAMES, ...Object.fromEntries(prefixes.map((one) => [`${one}/`, allow])) })
  for (const mode of MODES) {
    const prefix = `${mode}/`
    const client = cluster.client({ token, sessions: mode !== 'without a session' })
    const revision = await seed(admin, prefix)
    if (mode === 'large') for (const key of ['empty', 'json']) await admin.putJson(prefix + key, { a: 1, LARGE })
    if (mode === 'lost responses') for (const kind of ['write', 'lock', 'lease']) cluster.loseNextAnswer(kind)
    const codes = codesIn(await finish(each(() => call(client, prefix, revision))))
    expect(codes, mode).not.toContain('PERMISSION_DENIED')
  }
  // Whatever the calls have left open now reconnects and renews its lease.
  await cluster.kill('n1')
  await cluster.restart('n1')
  await cluster.advance('6s')
  expect(denials.mock.calls).toEqual([])
})

const outcomeOf = async (client, chosen, succeeds, depth) => {
  await admin.deleteRange({ from: 'a/' })
  for (const key of ['a/1', 'a/2', 'a/3']) await admin.put(key, key + LARGE)
  let txn = succeeds
    ? client.txn().then(...chosen)
    : client
        .txn()
        .if(when('a/1').isAbsent)
        .else(...chosen)
  for (let level = 1; level < depth; level++) txn = client.txn().then(txn.nested())
  return JSON.stringify([await txn.commit(), (await admin.page({ from: 'a/' })).entries], (field, value) => {
    if (/revision|At$/i.test(field)) return undefined
    return typeof value === 'bigint' ? String(value) : (value?.data?.slice(0, 4) ?? value)
  })
}

it('a transaction with a large result equals one that is not split, even with write-only keys', async () => {
  const split = await clientWith({ 'a/': 'read write', 'log/': 'write' })
  const whole = await clientWith({ 'a/': 'read write', 'log/': 'write' }, { sessions: false })
  const steps = [
    op.get('a/1'),
    op.range({ prefix: 'a/' }),
    op.count('a/'),
    op.put('a/2', 'new', { prev: true }),
    op.delete('a/3', { prev: true }),
    op.add('a/n', 1),
    op.put('log/1', ''),
    op.append('log/2', 'x'),
    op.deleteRange({ prefix: 'log/old/' }),
  ]
  const property = fc.property(
    fc.shuffledSubarray(steps),
    fc.boolean(),
    fc.constantFrom(1, 1, 1, 8),
    async (...input) => {
      expect(await outcomeOf(split, ...input)).toBe(await outcomeOf(whole, ...input))
    },
  )
  await fc.assert(property, { numRuns: 40 })
})

it('reads and reverts of many pages, and a mirror that must list again', async () => {
  const client = await clientWith({ 'a/': 'read write' })
  const { revision } = await admin.put('b', 'a neighbour')
  const keys = Array.from({ length: 1_200 }, (_, at) => `a/${at}`)
  await Promise.all(keys.map((key) => client.put(key, key)))
  const range = { prefix: 'a/' }
  for (const items of [
    client.list(range),
    client.list({ ...range, reverse: true }),
    client.scan(range),
    client.history(range),
  ]) {
    let count = 0
    for await (const _ of items) count++
    expect(count).toBe(keys.length)
  }
  expect(await client.getMany(keys)).toHaveLength(keys.length)
  expect((await client.diff(range, { since: revision })).keys).toHaveLength(keys.length)
  const mirror = client.mirror({ ...range, onProblem: () => {} })
  await mirror.ready
  expect(mirror.size).toBe(keys.length)
  await client.revert(range, { to: revision, batches: true })
  await cluster.isolate(client)
  await cluster.advance('30s')
  await admin.put('a/new', '')
  await admin.compact((await admin.put('b', '')).revision)
  await cluster.heal()
  await cluster.advance('30s')
  expect([...mirror.keys()]).toEqual(['a/new'])
  expect(denials.mock.calls).toEqual([])
})

it.each([
  ['a lock', { a: 'lock' }, (client, options) => client.lock('a', options)],
  ['an election', { a: 'lock' }, (client, options) => client.election('a').campaign('', options)],
  ['a semaphore', { 'a/': 'read write' }, (client, options) => client.semaphore('a', 1).acquire(options)],
  ['a read-write lock', { 'a/': 'read write' }, (client, options) => client.readWriteLock('a').write(options)],
])('a waiter for %s reconnects, and claims its turn', async (_, grants, acquire) => {
  const client = await clientWith(grants)
  const held = await acquire(admin, { ttlMs: 60_000 })
  const waiting = acquire(client, { ttlMs: 60_000 })
  await cluster.advance('10s')
  await cluster.kill('n1')
  await cluster.restart('n1')
  await finish(held[Symbol.asyncDispose]())
  const { signal } = await finish(waiting)
  await cluster.advance('2m')
  expect([signal.aborted, denials.mock.calls]).toEqual([false, []])
})

describe('the recipes', () => {
  const PAGE = 'docs/guides/recipes.md'
  const GRANTS = {
    'live-settings': { 'shop/': 'read' },
    'run-a-cron-job-on-one-machine': {
      'cron/report': 'read write lock',
      'cron/shop/': 'read write lock',
      'cron/billing/': 'read write lock',
      'subscribers/': 'read',
    },
    'leader-election': { scheduler: 'lock', 'scheduler/': 'write' },
    logins: { 'logins/': 'read write' },
    'rate-limit': { 'rate/': 'read write' },
    quota: { 'quota/': 'read write' },
    'service-registry': { 'services/web/': 'read write' },
    'work-queue': { 'queue/': 'read write', 'results/': 'read write', 'dead/': 'write' },
    'idempotent-requests': { 'balances/': 'read write', 'requests/': 'read write' },
    'unique-index': { 'users/': 'read write', 'users-by-email/': 'read write' },
    outbox: { 'orders/': 'write', 'outbox/': 'read write lock', 'outbox-positions/': 'read write' },
    partitions: { 'workers/': 'read write', 'partitions/': 'lock', 'progress/': 'write' },
    'cache-invalidation': { 'prices/': 'read' },
    'migrating-from-redlock': { 'account/': 'lock' },
  }
  const codeOf = (anchor) =>
    blocksOf(sectionOf(PAGE, `#${anchor}`))
      .map(({ text }) => text)
      .join('\n')
  const anchors = [...readPage(PAGE).matchAll(/^## (.+)/gm)].map(([, title]) =>
    title.toLowerCase().replaceAll(' ', '-'),
  )

  it.each(anchors.filter((anchor) => codeOf(anchor) !== ''))('%s', async (anchor) => {
    expect(GRANTS).toHaveProperty(anchor)
    const recipe = compileRecipe(anchor, '', () => codeOf(anchor))
    const globals = { setInterval: () => ({ unref() {} }), process: { once() {} } }
    await finish(recipe({ client: await clientWith(GRANTS[anchor]), ...globals }))
    await cluster.advance('1m')
    expect(denials.mock.calls).toEqual([])
  })

  it('keyv-and-unstorage', async () => {
    const client = await clientWith({ 'a/': 'read write' })
    const keyv = new KeyvQuorate(client, { prefix: 'a/' })
    await keyv.set('k', LARGE, 60_000)
    expect([await keyv.get('k'), await keyv.delete('k')]).toEqual([LARGE, true])
    await keyv.clear()
    const driver = quorateDriver({ client, prefix: 'a/' })
    await driver.watch(() => {})
    await driver.setItem('k', LARGE, {})
    expect([await driver.getItem('k'), await driver.getKeys('')]).toEqual([LARGE, ['k']])
    await driver.clear('')
    expect(denials.mock.calls).toEqual([])
  })
})

const stored = async (prefix) =>
  [(await admin.lockInfo(prefix)).holder, await admin.election(prefix).leader(), await admin.get(`${prefix}me`)].map(
    Boolean,
  )

it('a removed grant lets its leases expire, and does not affect those that are renewed in the same request', async () => {
  const all = { 'old/': 'write lock', 'kept/': 'write lock' }
  const client = await clientWith(all)
  const options = { ttlMs: 9_000, onProblem: () => {} }
  const hold = async (prefix) => {
    const registration = client.keepRegistered(`${prefix}me`, '', options)
    const [lock, leadership] = await Promise.all([
      client.lock(prefix, options),
      client.election(prefix).campaign('', options),
      registration.ready,
    ])
    return () => [!lock.signal.aborted, !leadership.signal.aborted, registration.isRegistered]
  }
  const [old, kept] = await Promise.all([hold('old/'), hold('kept/')])
  await grant({ 'kept/': 'write lock' })
  await cluster.advance(8_500)
  expect([old(), await stored('old/')]).toEqual([
    [false, false, false],
    [true, true, true],
  ])
  await cluster.advance('2s')
  expect(await stored('old/')).not.toContain(true)
  expect([...kept(), ...(await stored('kept/'))]).not.toContain(false)
  await grant(all)
  await cluster.advance('1m')
  expect(await stored('old/')).toEqual([false, false, true])
})

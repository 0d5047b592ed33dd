// Tests the admission of writes: estimates, turns between clients, the order of releases, and the reserve.
import { beforeEach, describe, expect, it } from 'vitest'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { QuorateError } from '../../../src/api/errors.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { COSTS } from '../../../src/node/admission/cost.ts'
import { RESERVE } from '../../../src/node/admission/reserve.ts'
import { LIMITS } from '../../../src/node/limits.ts'
import { casesOf } from '../../support/seed.ts'
import { WriteFixture } from '../write-fixture.ts'

const [WITH_KEY, WITH_LOCK, OTHER] = ['0000000000000001', '0000000000000002', '0000000000000003']
const KEY = { condition: NO_CONDITION, wantsPrevious: false }
const put = (key, bytes = 1) => ({ ...KEY, op: 'put', key, value: new Uint8Array(bytes), contentType: '' })
const remove = (key) => ({ ...KEY, op: 'delete', key })
const appendTo = (key) => ({ op: 'append', key, value: new Uint8Array(1), condition: NO_CONDITION })
const removeAll = (prefix) => ({ op: 'delete-range', range: { from: `${prefix}/`, to: `${prefix}0` } })
const txn = (...success) => ({ op: 'txn', compares: [], success, failure: [] })
const revoke = (lease) => ({ op: 'lease-revoke', lease })
const unlock = (name) => ({ op: 'unlock', kind: 'lock', name, token: 1 })
const client = (account = '') => ({ account, connection: {}, rejection: () => undefined })

let fixture
let bulk
let outcomes
const submit = (command, author = client(), timeoutMs = 60_000) =>
  fixture.writes.submit(command, timeoutMs, (outcome) => outcomes.push(outcome), author)
const repeat = (count, action) => Array.from({ length: count }, (_, nth) => action(nth))

/** Lets the probes finish, and returns the commands that have been sent and not applied. */
async function sent() {
  await new Promise(setImmediate)
  fixture.clock.settle()
  return fixture.sent.flatMap(({ commands }) => commands)
}
const sentOps = async () => (await sent()).map(({ op }) => op)

function applySent() {
  for (const group of fixture.sent.splice(0)) fixture.apply({ index: fixture.appliedIndex + 1, term: 1 }, group)
}

beforeEach(() => {
  fixture = new WriteFixture()
  bulk = client()
  outcomes = []
  // The prefix "huge" is too large to probe, and the key "large" has a large value.
  fixture.store = {
    measure: ({ from }, keysMax) => {
      const extent = { keys: 1, nameBytes: 5, valueBytes: from === 'large' ? 1_000_000 : 10 }
      if (!from.endsWith('/')) return extent
      return Promise.resolve(from === 'huge/' && keysMax === Infinity ? undefined : extent)
    },
  }
})

describe.each([
  ['small puts', () => put('a'), 3_000, LIMITS.backlog.capacity / COSTS.change + 16],
  ['large puts', () => put('a', 1_000_000), 20, 5],
  ['appends to a small value', () => appendTo('a'), 1_000, LIMITS.backlog.capacity / COSTS.append],
  ['appends to a large value', () => appendTo('large'), 20, 2],
  ['deletions that return a large value', () => ({ ...remove('large'), wantsPrevious: true }), 20, 5],
  ['deletions of a huge prefix', () => removeAll('huge'), 20, 1],
])('a burst of %s', (_what, command, count, inFlightMax) => {
  it('is limited, and completes', async () => {
    repeat(count, () => submit(command(), bulk))
    while ((await sent()).length > 0) {
      expect((await sent()).length).toBeLessThanOrEqual(inFlightMax)
      applySent()
    }
    expect(outcomes).toHaveLength(count)
  })

  it("delays neither its own renewals nor other clients' small writes", async () => {
    repeat(count, () => submit(command(), bulk))
    const before = (await sent()).length
    submit({ op: 'lease-keep-alive', lease: OTHER }, bulk)
    for (const small of [put('b'), appendTo('b'), removeAll('small'), unlock('lock')]) submit(small)
    const ops = (await sentOps()).slice(before)
    expect(ops).toEqual(['lease-keep-alive', 'put', 'append', 'delete-range', 'unlock'])
  })
})

it('huge deletions on many connections do not block a burst of small writes', async () => {
  repeat(50, () => submit(removeAll('huge')))
  await sent()
  repeat(500, () => submit(put('a'), bulk))
  expect(await sent()).toHaveLength(501)
})

it.each([
  ['deletions of small prefixes', removeAll('small')],
  [
    'reads of the first key of a huge prefix',
    txn(put('a'), { ...removeAll('huge'), op: 'get', limit: 1, reverse: false, keysOnly: false, countOnly: false }),
  ],
  [
    "etcd's mutex transactions",
    txn(put('small/1'), {
      ...removeAll('small'),
      op: 'find',
      order: 'createRevision',
      createdFrom: 0,
      createdTo: 0,
      modifiedFrom: 0,
      modifiedTo: 0,
      limit: 1,
      descending: false,
      keysOnly: false,
    }),
  ],
])('%s are cheap', async (_what, command) => {
  repeat(300, () => submit(command, bulk))
  expect([(await sent()).length, outcomes]).toEqual([300, []])
})

it('a revocation costs as much as the keys that it deletes', async () => {
  fixture.coordination = { ...fixture.coordination, lease: () => ({ keyCount: 50_000, keys: [] }) }
  for (const lease of [WITH_KEY, OTHER]) submit(revoke(lease))
  expect(await sent()).toHaveLength(1)
})

it('more work is in flight if every commit is slow', async () => {
  repeat(20, () => submit(removeAll('huge'), bulk))
  await sent()
  const [group] = fixture.sent.splice(0)
  group.answer({ kind: 'proposed', id: { index: 1, term: 1 } })
  fixture.advance(1_000)
  const times = { proposedAtMs: 0, committedAtMs: fixture.clock.now() }
  const groups = [{ tag: { member: '0000000000000001', boot: 7, number: group.number }, commands: group.commands }]
  fixture.writes.onApplied({ index: 1, term: 1 }, { groups }, [[{ kind: 'delete-range' }]], times)
  expect(await sent()).toHaveLength(4)
})

it('a long write is followed by a pause, in which only small writes start', async () => {
  repeat(2, () => submit(removeAll('huge'), bulk))
  await sent()
  const [group] = fixture.sent.splice(0)
  group.answer({ kind: 'proposed', id: { index: 1, term: 1 } })
  const times = { proposedAtMs: 0, committedAtMs: fixture.clock.now() }
  fixture.advance(1_000)
  const groups = [{ tag: { member: '0000000000000001', boot: 7, number: group.number }, commands: group.commands }]
  fixture.writes.onApplied({ index: 1, term: 1 }, { groups }, [[{ kind: 'delete-range' }]], times)
  submit(put('a'))
  fixture.advance(400)
  expect(await sentOps()).toEqual(['put'])
  fixture.advance(200)
  expect(await sentOps()).toEqual(['put', 'delete-range'])
})

describe('a release on another connection', () => {
  beforeEach(async () => {
    const leases = { lock: WITH_LOCK, 'with key': WITH_KEY }
    fixture.coordination = {
      timerOf: () => undefined,
      lease: (id) => ({ keyCount: 1, keys: [id === WITH_KEY ? 'a' : 'z'] }),
      lock: (_kind, name) => ({ holder: { token: 1, lease: leases[name] ?? OTHER }, queue: [] }),
    }
    repeat(2, () => submit(removeAll('huge'), bulk))
    await sent()
  })
  const fenced = { ...put('b'), fence: { lock: 'lock', token: 1 } }

  it.each([
    ['a write under its fence', fenced, unlock('lock')],
    ['a write under the fence of its lease', fenced, revoke(WITH_LOCK)],
    ['a write to a key of its lease', appendTo('a'), revoke(WITH_KEY)],
    ["a write to a key of its lock's lease", txn(remove('a')), unlock('with key')],
    ['a write that attaches a key', { ...put('b'), lease: OTHER }, revoke(OTHER)],
    ['a transaction that attaches a key', txn(txn({ ...put('b'), lease: OTHER })), revoke(OTHER)],
  ])('waits for %s, and so do later writes on that connection', async (_what, earlier, release) => {
    const releaser = client()
    submit(earlier, bulk)
    submit(release, releaser)
    submit(remove('later'), releaser)
    expect(await sentOps()).toEqual(['delete-range'])
    applySent()
    expect(await sentOps()).toEqual(['delete-range', earlier.op, release.op, 'delete'])
  })

  it('waits for a write to a key that an outstanding write attaches', async () => {
    submit({ ...put('b'), lease: OTHER })
    submit(appendTo('b'), bulk)
    submit(revoke(OTHER))
    expect(await sentOps()).toEqual(['delete-range', 'put'])
  })

  it('does not wait for the writes of other locks and leases', async () => {
    submit(fenced, bulk)
    for (const release of [unlock('other'), revoke(OTHER)]) submit(release)
    expect(await sentOps()).toEqual(['delete-range', 'unlock', 'lease-revoke'])
  })

  it('continues when the earlier write times out', async () => {
    submit(fenced, bulk, 3_000)
    submit(unlock('lock'))
    fixture.advance(3_000)
    expect(outcomes).toMatchObject([{ code: 'TIMEOUT', outcome: 'not-applied', message: /waited behind/ }])
    expect(await sentOps()).toEqual(['delete-range', 'unlock'])
  })
})

it('waiting writes fail as early as others when there is no leader', () => {
  fixture.leaderId = undefined
  repeat(20, () => submit(appendTo('large'), bulk))
  fixture.advance(LIMITS.leaderWaitMsMax)
  expect(outcomes.map(({ code }) => code)).toEqual(Array(20).fill('NO_LEADER'))
})

it('a write that has waited is checked again', async () => {
  const revoked = { ...bulk, rejection: () => new QuorateError('PERMISSION_DENIED', 'revoked') }
  repeat(2, () => submit(appendTo('large'), revoked))
  submit({ ...remove('large'), wantsPrevious: true })
  fixture.rejection = ({ op }) => (op === 'delete' ? new QuorateError('NO_SPACE', 'full') : undefined)
  expect([await sent(), outcomes.map(({ code }) => code).sort()]).toEqual([
    [],
    ['NO_SPACE', 'PERMISSION_DENIED', 'PERMISSION_DENIED'],
  ])
})

describe.each([
  ['a timeout', 100, { kind: 'proposed', id: { index: 5, term: 1 } }],
  ['a lost connection', 60_000, { kind: 'lost' }],
])('a write that fails after %s counts', (_cause, timeoutMs, response) => {
  it.each([
    ['applied', { appliedIndex: 5, backlogIndex: 9 }],
    ['truncated', { appliedIndex: 3, backlogIndex: 3 }],
  ])('until its entry is %s', async (_how, progress) => {
    fixture.backlogIndex = 5
    submit(removeAll('huge'), bulk, timeoutMs)
    repeat(2, () => submit(removeAll('huge'), bulk))
    await sent()
    fixture.sent[0].answer(response)
    fixture.advance(30_000)
    expect([outcomes, (await sent()).length]).toMatchObject([[{ outcome: 'unknown' }], 1])
    Object.assign(fixture, progress).advance(50)
    expect(await sent()).toHaveLength(2)
  })
})

it.each([
  ['number', LIMITS.inflightCommandsMax, 1],
  ['size', LIMITS.inflightBytesMax / 1_048_576, 1_048_576],
])('other clients have a reserve when one reaches the limit on the %s of writes', async (_what, count, bytes) => {
  repeat(count, () => submit(put('a', bytes), bulk))
  const rejectedOf = (author, attempts) => {
    outcomes.length = 0
    repeat(attempts, () => submit(put('b'), author))
    return outcomes.length
  }
  expect(rejectedOf(bulk, RESERVE.perConnection + 1)).toBe(1)
  const rejected = repeat(RESERVE.perAccount + 1, () => rejectedOf(client('job'), 1))
  expect(rejected.indexOf(1)).toBe(RESERVE.perAccount)
  const web = client('web')
  for (let round = 0; round < 2; round++) {
    expect(rejectedOf(web, RESERVE.perConnection)).toBe(0)
    await sent()
    applySent()
  }
})

it('random writes keep the order of their connection, and leave nothing behind', async () => {
  const prng = new Prng(casesOf('admission of writes'))
  const operations = [appendTo('large'), appendTo('a'), removeAll('huge'), removeAll('small'), put('a', 100_000)]
  const clients = repeat(6, (nth) => client(`account ${nth % 2}`))
  const latest = new Map()
  const check = async () => {
    const commands = await sent()
    for (const { success } of commands) {
      const [nth, owner] = success[0].key.split(' ')
      expect(Number(nth)).toBeGreaterThan(latest.get(owner) ?? -1)
      latest.set(owner, Number(nth))
    }
    applySent()
    return commands.length
  }
  for (let nth = 0; nth < 1_500; nth++) {
    const author = prng.pick(clients)
    const command = txn(remove(`${nth} ${clients.indexOf(author)}`), prng.pick(operations))
    submit(command, author, prng.pick([50, 2_000, 60_000]))
    fixture.backlogIndex = fixture.appliedIndex + fixture.sent.length
    if (prng.chance(3, 100)) fixture.advance(prng.pick([50, 1_500]))
    if (prng.chance(5, 100)) await check()
  }
  while ((await check()) > 0 || fixture.writes.outstandingCount > 0) fixture.advance(50)
  fixture.advance(50)
  expect([latest.size, outcomes.length]).toEqual([6, 1_500])
  for (const command of [removeAll('huge'), put('a', 60_000)]) submit(command, clients[0])
  expect(await sent()).toHaveLength(2)
})

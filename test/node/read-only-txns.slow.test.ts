// Read-only transactions bypass the log, but have the results and the order that they would have in it.
import { afterEach, expect, it } from 'vitest'
import { isReadOnlyTxn } from '../../src/api/operations/table.ts'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { unauthenticated } from '../../src/node/errors.ts'
import { COSTS, costOf } from '../../src/node/admission/cost.ts'
import { LIMITS } from '../../src/node/limits.ts'
import { compact, deletion, put } from '../kv/replica.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { CommandMix } from '../system/simulation/command-mix.ts'

let cluster: MemoryCluster
let node: string
afterEach(() => cluster.close())

async function start(size = 1) {
  cluster = await MemoryCluster.started(size)
  node = cluster.followers[0] ?? 'n1'
  await cluster.mustPut(node, 'k', 'old')
}

const store = () => cluster.states.get(node)!.current
const client = () => ({ account: '', connection: {}, rejection: () => undefined })
const send = (command, author = client()) =>
  new Promise((resolve) => cluster.node(node).write(command, 30_000, resolve, author))
const batch = (commands, author = client()) => cluster.settled(Promise.all(commands.map((one) => send(one, author))))
const run = (command) => cluster.settled(send(command))

const READ = { op: 'get', limit: 1_000, reverse: false, keysOnly: false, countOnly: false }
const get = (key) => ({ ...READ, range: rangeOfKey(key) })
const list = (prefix) => ({ ...READ, range: rangeOfPrefix(prefix) })
const count = (prefix) => ({ ...list(prefix), limit: 0, countOnly: true })
const txn = (...success) => ({ op: 'txn', compares: [], success, failure: [] })
const valueOf = (result) => Buffer.from((result.result ?? result).results[0].entries[0].value).toString()
const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))

const ID = '0000000000000001'
const numbered = (command, sequence) => ({
  ...command,
  dedup: { kind: 'session', session: ID, sequence, acknowledgedBelow: 1 },
})
const openSession = (ttlMs = 80_000) => run({ op: 'session-open', session: ID, ttlMs })
const fill = (keys, fields = {}) => batch(times(keys, (nth) => put(`big/${nth}`, 'v', fields)))

/** A write in a branch that never runs forces the transaction through apply. */
async function applied(command) {
  const result = await run({ ...txn({ ...command, fence: undefined }), fence: command.fence, failure: [deletion('-')] })
  return result.results?.[0] ?? result
}

const entriesOf = async (command) => {
  const before = store().meta.index
  expect(valueOf(await run(command))).toBe('old')
  return store().meta.index - before
}

it('needs a log entry only with an idempotency key, or if a branch writes', async () => {
  await start(3)
  expect(await entriesOf(txn(get('k'), txn(count(''))))).toBe(0)
  expect(await entriesOf({ ...txn(get('k')), dedup: { kind: 'key', key: 'a', fingerprint: ID } })).toBe(1)
  expect(await entriesOf({ ...txn(get('k')), failure: [txn(deletion('k'))] })).toBe(1)
  await openSession()
  // The leader stamps the time in an entry of its own when the first session exists.
  await cluster.advance(500)
  expect(await entriesOf(numbered(txn(get('k')), 1))).toBe(0)
})

it('is not served by a node that is partitioned', async () => {
  await start(3)
  cluster.isolate(node)
  await cluster.mustPut(cluster.leader!, 'k', 'new')
  expect(await run(txn(get('k')))).toMatchObject({ outcome: 'not-applied' })
})

it.each([1, 2])('has the results of apply for random transactions, with seed %i', async (seed) => {
  await start()
  const prng = new Prng(seed)
  const mix = new CommandMix(prng, {
    keys: 8,
    value: () => Buffer.from(`v${prng.below(10)}`),
    revision: () => store().meta.revision,
    version: () => store().meta.clusterVersion,
  })
  for (let compared = 0; compared < 100;) {
    const { command, isAcquired } = mix.next()
    if (isAcquired) continue
    const { index } = store().meta
    const result = await run(command)
    mix.learn(command, result)
    if (!isReadOnlyTxn(command)) continue
    const expected = await applied(command)
    // Any other entry is an expiry, which may have changed the result.
    if (store().meta.index !== index + 1) continue
    expect(result).toEqual(expected)
    compared++
  }
})

it('has the limits of apply', async () => {
  await start()
  await fill(1_100)
  await batch(times(5, (nth) => put(`value/${nth}`, 'v'.repeat(1_000_000))))
  await batch(times(1_100, (nth) => put(`long/${nth}`.padEnd(4_000, '-'), 'v')))
  for (const [command, reason] of [
    [txn(...times(100, () => count('big/'))), 'range-too-large'],
    [txn(list('value/')), 'result-too-large'],
    [txn(count('long/'), { ...list('long/'), limit: 3, reverse: true }, get('k')), undefined],
  ]) {
    const result = await run(command)
    expect(result.reason).toBe(reason)
    expect(result).toEqual(await applied(command))
  }
  await openSession()
  expect(await run(numbered(txn(get('value/0')), 1))).toMatchObject({ reason: 'result-too-large' })
})

it('keeps call order in a batch, and in its retry', async () => {
  await start(3)
  await openSession()
  const read = txn(get('k'))
  const commands = [read, put('k', 'a'), read, txn(put('j', ''), put('k', 'b')), read].map((one, nth) =>
    numbered(one, nth + 1),
  )
  for (let attempt = 0; attempt < 2; attempt++) {
    const [first, , second, , third] = await batch(commands)
    expect([first, second, third].map(valueOf)).toEqual(['old', 'a', 'b'])
  }
  expect(valueOf(await run(commands[0]))).toBe('old')
})

it('checks its fence before a later unlock on another connection', async () => {
  await start(3)
  const lock = { kind: 'lock', name: 'l' }
  const { token } = await run({
    op: 'lock',
    ...lock,
    lease: ID,
    ttlMs: 60_000,
    waitMs: 0,
    owner: '',
    value: Buffer.alloc(0),
  })
  const fenced = { ...txn(get('k')), fence: { lock: 'l', token } }
  expect(valueOf(await run(fenced))).toBe('old')
  const pending = batch([put('k', 'new'), fenced])
  await run({ op: 'unlock', ...lock, token })
  expect(valueOf((await pending)[1])).toBe('new')
  expect(await run(fenced)).toMatchObject({ reason: 'fenced' })
})

it('checks the permissions at its snapshot', async () => {
  await start()
  const author = client()
  const pending = send(txn(get('k')), author)
  author.rejection = unauthenticated
  expect(await cluster.settled(pending)).toMatchObject({ code: 'UNAUTHENTICATED' })
})

it('keeps its session alive, and reports one that has expired', async () => {
  await start()
  await openSession(2_000)
  for (let sequence = 1; sequence < 5; sequence++) {
    await cluster.advance(1_000)
    expect(valueOf(await run(numbered(txn(get('k')), sequence)))).toBe('old')
  }
  await cluster.advance(3_000)
  expect(await run(numbered(txn(get('k')), 5))).toMatchObject({ reason: 'session-gone' })
})

it('lets other clients pass large transactions, each of which reads one revision', async () => {
  await start()
  await run({ op: 'lease-grant', lease: ID, ttlMs: 600_000 })
  await fill(1_500, { lease: ID })
  const compares = [{ target: 'lease', range: rangeOfPrefix('big/'), operator: '=', operand: ID }]
  const large = { ...txn(count('big/'), get('big/999')), compares }
  const expected = await applied(large)
  const bulk = client()
  let finished = 0
  const counts = times(4, () => send(large, bulk).finally(() => finished++))
  await batch([txn(get('k')), txn(list('k'))])
  await batch([put('big/999', 'new'), deletion('big/998'), put('big/a', ''), put('big/b', '')])
  expect(finished).toBeLessThan(2)
  expect(await cluster.settled(Promise.all(counts))).toEqual(times(4, () => expected))
})

it('reads a later revision if its own is compacted while it waits', async () => {
  await start()
  await fill(1_500)
  const counts = times(4, () => send(txn(...times(4, () => list('big/')), count('big/'))))
  await run(txn(get('k')))
  await run(compact((await run(deletion('big/0'))).revision))
  const results = await cluster.settled(Promise.all(counts))
  expect(results.at(-1).results.map((one) => one.count)).toEqual([...times(4, () => 1_000), 1_499])
})

it("prices etcd's mutex transaction as a small write, and puts many of them into an entry", async () => {
  await start()
  const filters = { createdFrom: 0, createdTo: 0, modifiedFrom: 0, modifiedTo: 0 }
  const owner = {
    op: 'find',
    range: rangeOfPrefix('m/'),
    order: 'createRevision',
    descending: false,
    ...filters,
    limit: 1,
    keysOnly: false,
  }
  const mutex = (key) => ({
    ...txn(put(key, ''), owner),
    compares: [{ target: 'createRevision', range: rangeOfKey(key), operator: '=', operand: 0 }],
    failure: [get(key), owner],
  })
  const { index } = store().meta
  await batch(times(32, (nth) => mutex(`m/${nth}`)))
  expect(store().meta.index - index).toBeLessThanOrEqual(4)
  const sizes = { measure: (range, keysMax) => store().measure(range, keysMax), releasedKeys: () => 0 }
  const cost = await cluster.settled(Promise.resolve(costOf(mutex('m/next'), 200, sizes)))
  expect(cost).toBeGreaterThan(COSTS.change)
  expect(cost).toBeLessThan(LIMITS.backlog.allowance)
})

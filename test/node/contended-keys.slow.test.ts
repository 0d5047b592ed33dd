// The first reads of contending transactions take turns, and nothing delays them for long.
import { afterEach, expect, it } from 'vitest'
import { rangeOfKey } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { TURNS } from '../../src/node/reads/contended-keys.ts'
import { put } from '../kv/replica.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { tokenFor } from '../support/tokens.ts'

let cluster: MemoryCluster
let node: string
afterEach(() => cluster.close())

async function start(role = 'leader') {
  cluster = await MemoryCluster.started(3)
  node = role === 'leader' ? cluster.leader : cluster.followers[0]
  await cluster.mustPut(node, 'k', '0')
}

function read(conflicts, { timeoutMs = 5_000, at = node, key = 'k' } = {}) {
  const result = { outcome: undefined }
  const options = { consistency: 'linearizable', timeoutMs, conflicts }
  const context = cluster.node(at).nodeFor(undefined, {})
  result.done = new Promise((resolve) =>
    context.read(key, options, (outcome, timing) => {
      Object.assign(result, { outcome, timing })
      resolve(outcome)
    }),
  )
  return result
}

/** Returns a holder, and then the reads that wait behind it. */
async function queue(...conflicts) {
  const reads = [2, ...conflicts].map((count) => read(count))
  await cluster.settled(reads[0].done)
  return reads
}

const served = (reads) => reads.map(({ outcome }) => outcome !== undefined)
const numberOf = ({ entry }) => Number(Buffer.from(entry.value).toString())
const unchanged = (key, operand) => ({ range: rangeOfKey(key), operator: '=', target: 'modRevision', operand })
const increment = (found, ...compares) => ({
  op: 'txn',
  compares: [unchanged('k', found.entry.modRevision), ...compares],
  success: [put('k', String(numberOf(found) + 1))],
  failure: [],
})

it.each(['leader', 'follower'])('each commit serves the next read, on a %s', async (role) => {
  await start(role)
  const reads = await queue(0, 1, 5, 0)
  for (const [at, turn] of reads.entries()) {
    expect(served(reads)).toEqual(reads.map((_, other) => other <= at))
    expect(await cluster.must(node, increment(turn.outcome))).toMatchObject({ succeeded: true })
  }
})

it('the wait for a turn is a phase of the read', async () => {
  await start()
  const [holder, next] = await queue(1)
  await cluster.advance(40)
  await cluster.must(node, increment(holder.outcome))
  const [, applied, waited] = next.timing.stages()
  expect(waited.name).toBe('wait')
  expect(waited.untilMs - applied.untilMs).toBeGreaterThanOrEqual(40)
})

it('a single conflict starts no queue', async () => {
  await start()
  const reads = [read(1), read(1), read(0)]
  await cluster.settled(reads[0].done)
  expect(served(reads)).toEqual([true, true, true])
})

it('plain reads, other keys, short timeouts and reads beyond the limit do not wait', async () => {
  await start()
  const reads = [read(2), read(undefined), read(2, { key: 'other' }), read(2, { timeoutMs: 300 })]
  const crowd = Array.from({ length: TURNS.countMax + 1 }, () => read(2))
  await cluster.settled(reads[0].done)
  expect(served(reads)).toEqual([true, true, true, true])
  expect(served(crowd).indexOf(true)).toBe(TURNS.countMax)
})

it('an unused turn releases the first attempts, and a second one releases all', async () => {
  await start()
  const reads = await queue(0, 1, 1, 1, 0)
  await cluster.advance(TURNS.turnMs + 60)
  expect(served(reads)).toEqual([true, true, true, false, false, true])
  await cluster.advance(TURNS.turnMs + 60)
  expect(served(reads)).not.toContain(false)
})

it.each([
  [2, TURNS.waitMsMax],
  [0, TURNS.firstWaitMsMax],
])('after %i conflicts, a read leaves a long queue within %i ms', async (conflicts, waitMs) => {
  await start()
  const reads = await queue(...Array.from({ length: 100 }, () => conflicts))
  for (let ms = 0; ms < waitMs; ms += 50) {
    cluster.put(node, 'k', '1')
    await cluster.advance(50)
    if (ms === waitMs - 200) expect(served(reads)).toContain(false)
  }
  expect(served(reads)).not.toContain(false)
})

it.each([
  ['a transaction', increment],
  ['a conditional put', ({ entry }) => put('k', '9', { condition: { kind: 'revision', revision: entry.modRevision } })],
])('turns are suspended when %s outside the queue loses', async (_name, commandOf) => {
  await start()
  const reads = await queue(2, 2, 2, 2)
  await cluster.must(node, increment(reads[0].outcome))
  await cluster.must(node, increment(reads[1].outcome))
  // This one had read the key before the queue existed.
  await cluster.answer(cluster.write(node, commandOf(reads[0].outcome)))
  expect(served(reads)).toEqual([true, true, true, false, false])
  await cluster.answer(cluster.write(cluster.followers[0], commandOf(reads[1].outcome)))
  expect(served([...reads, ...(await queue(2))])).not.toContain(false)
  await cluster.advance(TURNS.suspensionMs)
  expect(served(await queue(2))).toEqual([true, false])
})

it.each([
  ['a conflict on another key', (found) => increment(found, unchanged('other', 1))],
  ['a commit that writes only another key', (found) => ({ ...increment(found), success: [put('other', '')] })],
])('%s ends the turn', async (_name, commandOf) => {
  await start()
  const reads = await queue(2, 2)
  await cluster.must(node, commandOf(reads[0].outcome))
  expect(served(reads)).not.toContain(false)
})

it('a client without permission does not wait', async () => {
  await start()
  const account = { kind: 'account', name: 'admin', account: { roles: ['admin'] } }
  const changes = [account, tokenFor('admin'), { kind: 'mode', mode: 'enforce' }]
  await cluster.must(node, { op: 'auth', isFirst: true, changes })
  for (const { outcome } of await queue(2)) expect(outcome).toMatchObject({ code: 'UNAUTHENTICATED' })
})

it('a partitioned leader serves no read with a turn', async () => {
  await start()
  cluster.isolate(node)
  expect(await cluster.settled(read(2).done)).toBeInstanceOf(Error)
})

it('a node that closes serves the waiting reads', async () => {
  await start()
  const reads = await queue(2, 2)
  await cluster.stop(node)
  expect(reads.map(({ outcome }) => numberOf(outcome))).toEqual([0, 0, 0])
})

it.each([1, 2, 3, 4, 5, 6])('reads are current and finish under random use (seed %i)', async (seed) => {
  await start()
  const prng = new Prng(seed)
  let commits = 0
  const client = async () => {
    for (let step = 0; step < 30; step++) {
      const at = prng.below(100) < seed - 1 ? cluster.followers[0] : node
      const before = commits
      const found = await read(prng.below(4), { at }).done
      expect(numberOf(found)).toBeGreaterThanOrEqual(before)
      if (prng.below(20) === 0) continue
      const result = await new Promise((resolve) => cluster.node(at).write(increment(found), 5_000, resolve))
      if (result.succeeded) commits++
    }
  }
  await cluster.settled(Promise.all(Array.from({ length: 6 }, client)))
  expect(await cluster.mustGet(node, 'k')).toBe(String(commits))
})

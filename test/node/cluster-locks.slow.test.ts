// Locks, elections and retried writes on whole clusters, through leader changes, snapshots and restarts.
import { afterEach, describe, expect, it } from 'vitest'
import { type ClientCommand, type LockCommand, NO_CONDITION } from '../../src/api/commands.ts'
import type { CommandResult } from '../../src/api/command-results.ts'
import { QuorateError } from '../../src/api/errors.ts'
import type { LockQueueEntry } from '../../src/node/facade.ts'
import { put } from '../kv/replica.ts'
import { CapturedResult, MemoryCluster } from '../support/memory-cluster.ts'

const SHORT_LOG = { retainBytes: 4_000, retainEntries: 20 }
const OPTIONS = {
  consistency: 'linearizable',
  maxStaleMs: undefined,
  minRevision: undefined,
  timeoutMs: 5_000,
} as const

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const lock = (owner: string, more: Partial<LockCommand> = {}): LockCommand => ({
  op: 'lock',
  kind: 'lock',
  name: 'l',
  lease: owner.charCodeAt(0).toString(16).padStart(16, '0'),
  ttlMs: 2_000,
  waitMs: 10_000,
  owner,
  value: new Uint8Array(0),
  ...more,
})

function acquire(
  name: string,
  command: LockCommand,
): { heard: CapturedResult<CommandResult | QuorateError>; abandon: () => void } {
  const heard = new CapturedResult<CommandResult | QuorateError>()
  const acquiring = cluster.node(name).unrestricted.acquire(command, 5_000, (outcome) => heard.answers.push(outcome))
  return { heard, abandon: () => acquiring.abandon() }
}

function ownersOf(name: string): string[] {
  let owners: string[] = []
  const options = { ...OPTIONS, consistency: 'stale' } as const
  cluster.node(name).unrestricted.inspect(
    options,
    (facts) => facts.lock('lock', 'l'),
    (response) => {
      if (response instanceof QuorateError) throw response
      const { holder, queue } = response.found
      owners = [holder, ...queue]
        .filter((place): place is LockQueueEntry => place !== undefined)
        .map(({ owner }) => owner)
    },
  )
  return owners
}

const campaign = (owner: string): LockCommand =>
  lock(owner, { kind: 'election', name: 'e', value: Buffer.from('hello') })

describe('a lock on a cluster', () => {
  it('passes to the next waiter with a higher token when the lease of its holder expires', async () => {
    cluster = await MemoryCluster.started(3)
    const first = acquire('n1', lock('a'))
    const held = (await cluster.answer(first.heard)) as { token: number }
    const second = acquire('n2', lock('b'))
    const third = acquire('n3', lock('c'))
    await cluster.advance(1_000)
    expect([second.heard.answers, third.heard.answers]).toEqual([[], []])
    const next = (await cluster.answer(second.heard)) as { token: number; isHeld: boolean }
    expect(next).toMatchObject({ kind: 'lock', isHeld: true })
    expect(next.token).toBeGreaterThan(held.token)
    await cluster.must('n1', { op: 'unlock', kind: 'lock', name: 'l', token: next.token })
    expect(await cluster.answer(third.heard)).toMatchObject({ kind: 'lock', isHeld: true })
    const stale = put('k', 'v', { fence: { lock: 'l', token: held.token } })
    expect(await cluster.must('n1', stale)).toMatchObject({ kind: 'refused', reason: 'fenced' })
  })

  it('returns `locked` when the wait times out, and releases the queue entry', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.answer(acquire('n1', lock('a', { ttlMs: 60_000 })).heard)
    const { heard } = acquire('n2', lock('b', { waitMs: 1_000 }))
    const other = acquire('n3', lock('c', { waitMs: 0 }))
    expect(await cluster.answer(other.heard)).toMatchObject({ kind: 'refused', reason: 'locked' })
    expect(await cluster.answer(heard)).toMatchObject({ kind: 'refused', reason: 'locked' })
    await cluster.advance(50)
    expect(['n1', 'n2', 'n3'].map(ownersOf)).toEqual([['a'], ['a'], ['a']])
  })

  it('releases the queue entry of a caller that has disconnected', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.answer(acquire('n1', lock('a', { ttlMs: 60_000 })).heard)
    const { heard, abandon } = acquire('n2', lock('b'))
    await cluster.until(() => ownersOf('n2').length === 2)
    abandon()
    await cluster.until(() => ownersOf('n1').length === 1)
    expect(heard.answers).toEqual([])
  })

  describe.each(['leader', 'follower'])('that is requested from the %s around an outage', (role) => {
    const cases = ['free', 'held', 'held and queued'].flatMap((state) =>
      ['times out', 'disconnects'].map((ending) => [state, ending]),
    )
    it.each(cases)('ends up free if it was %s, and the caller %s', async (state, ending) => {
      cluster = await MemoryCluster.started(3)
      const name = role === 'leader' ? cluster.leader! : cluster.followers[0]!
      const ttlMs = 600_000
      if (state !== 'free') await cluster.answer(acquire(name, lock('a', { ttlMs })).heard)
      const caller = acquire(name, lock('b', { ttlMs, waitMs: 2_000 }))
      if (state === 'held and queued') await cluster.until(() => ownersOf(name).length === 2)
      cluster.isHeld = () => true
      cluster.write(cluster.leader!, { op: 'lease-revoke', lease: lock('a').lease })
      await cluster.advance(1_500)
      if (ending === 'disconnects') caller.abandon()
      await cluster.advance(15_000)
      if (ending === 'times out') expect(caller.heard.answers).toMatchObject([{ outcome: 'unknown' }])
      cluster.release()
      await cluster.until(() => cluster.leader !== undefined)
      await cluster.must(name, { op: 'lease-revoke', lease: lock('a').lease })
      expect(await cluster.answer(acquire(name, lock('c')).heard)).toMatchObject({ isHeld: true })
      expect(ownersOf(name)).toEqual(['c'])
    })
  })

  it('is kept for a retry on another node when the first caller disconnects', async () => {
    cluster = await MemoryCluster.started(3)
    const { token } = (await cluster.answer(acquire('n1', lock('a', { ttlMs: 60_000 })).heard)) as { token: number }
    const again = lock('b', { ttlMs: 60_000, dedup: { kind: 'key', key: 'k', fingerprint: '0'.repeat(16) } })
    const first = acquire('n2', again)
    await cluster.until(() => ownersOf('n2').length === 2)
    const second = acquire('n3', again)
    await cluster.advance(100)
    cluster.node('n1').write({ op: 'unlock', kind: 'lock', name: 'l', token }, 5_000, () => {})
    first.abandon()
    expect(await cluster.answer(second.heard)).toMatchObject({ kind: 'replayed', result: { isHeld: true } })
    await cluster.advance(500)
    expect(['n1', 'n2', 'n3'].map(ownersOf)).toEqual([['b'], ['b'], ['b']])
  })

  it('is also passed on under the next leader', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    const [one, two] = cluster.followers as [string, string]
    await cluster.answer(acquire(one, lock('a')).heard)
    const { heard } = acquire(two, lock('b', { waitMs: 30_000 }))
    await cluster.until(() => ownersOf(two).length === 2)
    cluster.crash(leader)
    expect(await cluster.answer(heard)).toMatchObject({ kind: 'lock', isHeld: true })
  })

  it('is released by a node that closes while a caller waits', async () => {
    cluster = await MemoryCluster.started(3)
    const [one, two] = cluster.followers as [string, string]
    await cluster.answer(acquire(one, lock('a', { ttlMs: 60_000 })).heard)
    const { heard } = acquire(two, lock('b'))
    await cluster.until(() => ownersOf(two).length === 2)
    await cluster.stop(two)
    expect(heard.answer).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-applied' })
    // The other follower learns of the commit with the next heartbeat, long before the waiter's lease would expire.
    await cluster.until(() => ownersOf(one).length === 1, 200)
    expect(ownersOf(one)).toEqual(['a'])
  })

  it('that is released during a partition reaches the waiters and observers of that node through a snapshot', async () => {
    cluster = await MemoryCluster.started(3, { logRetention: SHORT_LOG })
    const behind = cluster.followers[0]!
    const others = [...cluster.nodes.keys()].filter((name) => name !== behind)
    // Twice, because the notification for the first snapshot must not suppress the next one.
    for (const [first, second, name] of [
      ['a', 'b', 'l'],
      ['c', 'd', 'm'],
    ] as const) {
      const held = acquire(others[0]!, lock(first, { name, ttlMs: 60_000 })).heard
      expect(await cluster.answer(held)).toMatchObject({ isHeld: true })
      const { token } = held.answer as { token: number }
      const waiting = acquire(behind, lock(second, { name, waitMs: 60_000 })).heard
      const queueOf = (): number => {
        let length = 0
        const stale = { ...OPTIONS, consistency: 'stale' } as const
        cluster.node(behind).unrestricted.inspect(
          stale,
          (facts) => facts.lock('lock', name).queue.length,
          (response) => {
            if (!(response instanceof QuorateError)) length = response.found
          },
        )
        return length
      }
      await cluster.until(() => queueOf() === 1)
      const seen: (string | undefined)[] = []
      const observer = cluster.node(behind).unrestricted.observe(
        'lock',
        name,
        (holder) => seen.push(holder?.owner),
        (error) => seen.push(error.code),
      )
      await cluster.advance(10)
      cluster.isolate(behind)
      await cluster.until(() => others.includes(cluster.node(others[0]!).nodeInfo().leaderName ?? ''))
      await cluster.must(others[0]!, { op: 'unlock', kind: 'lock', name, token })
      for (let at = 0; at < 60; at++) await cluster.mustPut(others[0]!, `k${at % 7}`, `value ${at}`)
      await cluster.advance(500)
      expect([waiting.answers, seen]).toEqual([[], [first]])
      const marker = cluster.disk(behind).log.marker?.index ?? 0
      cluster.rejoin(behind)
      expect(await cluster.answer(waiting)).toMatchObject({ kind: 'lock', isHeld: true })
      await cluster.until(() => (cluster.disk(behind).log.marker?.index ?? 0) > marker)
      expect(seen).toEqual([first, second])
      observer.cancel()
    }
  })

  it('of an election reports its leader and value to observers', async () => {
    cluster = await MemoryCluster.started(3)
    const seen: string[] = []
    cluster.node('n2').unrestricted.observe('election', 'e', (holder) => {
      seen.push(holder === undefined ? 'nobody' : `${holder.owner} says ${Buffer.from(holder.value).toString()}`)
    })
    await cluster.advance(10)
    const won = (await cluster.answer(acquire('n1', campaign('a')).heard)) as { token: number }
    await cluster.must('n1', { op: 'proclaim', name: 'e', token: won.token, value: Buffer.from('again') })
    await cluster.until(() => seen.length === 4)
    expect(seen).toEqual(['nobody', 'a says hello', 'a says again', 'nobody'])
  })
})

describe('a retried write', () => {
  const SESSION = '00000000000000aa'
  const add = (sequence: number): ClientCommand => ({
    op: 'add',
    key: 'n',
    by: 1n,
    condition: NO_CONDITION,
    dedup: { kind: 'session', session: SESSION, sequence, acknowledgedBelow: 1 },
  })

  it('is applied once and gets the original result if its outcome was lost with the leader', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    const [one, two] = cluster.followers as [string, string]
    await cluster.must(one, { op: 'session-open', session: SESSION, ttlMs: 60_000 })
    await cluster.must(one, add(1))
    // The leader commits it and crashes before it tells another node.
    cluster.isHeld = ({ to, from }) => to === cluster.idOf(one) && from === cluster.idOf(leader)
    const first = cluster.write(one, add(2))
    await cluster.until(() => cluster.node(leader).nodeInfo().revision === 3)
    cluster.crash(leader)
    cluster.isHeld = () => false
    const again = await cluster.must(two, add(2))
    const outcome = await cluster.answer(first)
    expect(again).toMatchObject({ kind: 'replayed', result: { kind: 'added', value: 2n } })
    if (outcome instanceof QuorateError) expect(outcome.outcome).toBe('unknown')
    else expect(outcome).toMatchObject({ kind: 'added', value: 2n })
    expect(await cluster.mustGet(two, 'n')).toBe('2')
  })

  it('is recognized after a restart of all nodes and after a snapshot', async () => {
    cluster = await MemoryCluster.started(3, { logRetention: SHORT_LOG })
    const leader = cluster.leader!
    const behind = cluster.followers[0]!
    cluster.isolate(behind)
    await cluster.must(leader, { op: 'session-open', session: SESSION, ttlMs: 60_000 })
    await cluster.must(leader, add(1))
    const dedup = { kind: 'key', key: 'caller/1', fingerprint: '00000000000000bb' } as const
    expect(await cluster.must(leader, put('k', 'v', { dedup }))).toMatchObject({ kind: 'put' })
    for (let at = 0; at < 60; at++) await cluster.mustPut(leader, `x${at % 7}`, `${at}`)
    await cluster.advance(500)
    cluster.rejoin(behind)
    const revision = cluster.node(leader).nodeInfo().revision
    await cluster.until(() => cluster.node(behind).nodeInfo().revision === revision)
    await cluster.advance(200)
    for (const name of ['n1', 'n2', 'n3']) cluster.crash(name)
    for (const name of ['n1', 'n2', 'n3']) await cluster.start(name)
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.settled(cluster.node(cluster.leader!).transferLeadership(behind))
    expect(await cluster.must(behind, add(1))).toMatchObject({ kind: 'replayed', result: { value: 1n } })
    expect(await cluster.must(behind, put('k', 'v', { dedup }))).toMatchObject({ kind: 'replayed' })
    const other = { ...dedup, fingerprint: '00000000000000cc' }
    expect(await cluster.must(behind, put('k', 'w', { dedup: other }))).toMatchObject({
      reason: 'idempotency-mismatch',
    })
    const digests = () => [...cluster.nodes.values()].map((node) => node.digest())
    await cluster.until(() => new Set(digests().map(({ appliedIndex }) => appliedIndex)).size === 1)
    expect(new Set(digests().map(({ digest }) => digest)).size).toBe(1)
  })

  it('is rejected when its session has expired', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.must('n1', { op: 'session-open', session: SESSION, ttlMs: 1_000 })
    await cluster.must('n1', add(1))
    await cluster.advance(3_000)
    expect(await cluster.must('n2', add(1))).toMatchObject({ kind: 'refused', reason: 'session-gone' })
    expect(await cluster.mustGet('n3', 'n')).toBe('1')
  })
})

it.each(['times out', 'disconnects'])('removes a waiter that %s without a quorum, once it returns', async (how) => {
  cluster = await MemoryCluster.started(3)
  const holder = acquire('n1', lock('a', { ttlMs: 3_600_000 }))
  await cluster.until(() => holder.heard.answers.length > 0)
  const waiter = acquire('n1', lock('b', { ttlMs: 3_600_000, waitMs: 2_000 }))
  await cluster.until(() => ownersOf('n1').length === 2)
  cluster.isolate('n1')
  await cluster.advance(1_500)
  if (how === 'disconnects') waiter.abandon()
  await cluster.advance(15_000)
  cluster.rejoin('n1')
  await cluster.advance(3_000)
  expect(ownersOf('n1')).toEqual(['a'])
})

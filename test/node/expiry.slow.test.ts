// Expiry by cluster time is never early and is late by a bounded time, whatever happens to the leader.
import { afterEach, describe, expect, it } from 'vitest'
import { type ClientCommand, NO_CONDITION } from '../../src/api/commands.ts'
import { QuorateError } from '../../src/api/errors.ts'
import type { CoordinationState } from '../../src/kv/index.ts'
import { Expiry, type ExpiryPort } from '../../src/node/time/expiry.ts'
import type { ForwardResponse } from '../../src/node/ports.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'

const TTL_MS = 2_000
/** Maximum delay in a healthy cluster. */
const LATE_MS = 1_000
/** Maximum additional delay for a leader change, which is the time without a leader. */
const CHANGE_MS = 1_000
/** Maximum additional delay for a restart of all nodes, which then know only the time in the log. */
const RESTART_MS = 5_000
const LEASE = '0000000000000abc'

let cluster: MemoryCluster

afterEach(async () => {
  await cluster?.close()
})

const put = (key: string, more: { lease?: string; ttlMs?: number }): ClientCommand => ({
  op: 'put',
  key,
  value: Buffer.from('v'),
  contentType: '',
  condition: NO_CONDITION,
  wantsPrevious: false,
  ...more,
})

/** Creates a key with a lease. Returns the time at which the grant was sent. */
async function leased(name: string, ttlMs = TTL_MS): Promise<{ sentAtMs: number }> {
  const sentAtMs = cluster.clock.now()
  await cluster.must(name, { op: 'lease-grant', lease: LEASE, ttlMs })
  await cluster.must(name, put('k', { lease: LEASE }))
  return { sentAtMs }
}

/** When the key first disappeared from a node that had it. A follower may not have received it yet. */
async function goneAtMs(key = 'k'): Promise<number> {
  const had = new Set<string>()
  await cluster.until(() =>
    [...cluster.nodes.keys()].some((name) => {
      const { answer: response } = cluster.read(name, key, { consistency: 'stale' })
      if (response === undefined || response instanceof QuorateError) return false
      if (response.entry !== undefined) had.add(name)
      return response.entry === undefined && had.has(name)
    }),
  )
  return cluster.clock.now()
}

describe('a lease', () => {
  it('expires after its TTL, never earlier and at most a second later', async () => {
    cluster = await MemoryCluster.started(3)
    const { sentAtMs } = await leased(cluster.followers[0]!)
    const lastedMs = (await goneAtMs()) - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(TTL_MS)
    expect(lastedMs).toBeLessThanOrEqual(TTL_MS + LATE_MS)
    await cluster.advance(100)
    const revisions = [...cluster.nodes.values()].map((node) => node.digest())
    expect(new Set(revisions.map(({ digest }) => digest)).size).toBe(1)
  })

  it('of a put with a TTL expires in the same way', async () => {
    cluster = await MemoryCluster.started(3)
    const sentAtMs = cluster.clock.now()
    await cluster.must(cluster.leader!, put('k', { ttlMs: TTL_MS }))
    const lastedMs = (await goneAtMs()) - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(TTL_MS)
    expect(lastedMs).toBeLessThanOrEqual(TTL_MS + LATE_MS)
  })

  it('lasts while it is renewed, and every node knows its remaining time', async () => {
    cluster = await MemoryCluster.started(3)
    const follower = cluster.followers[0]!
    await leased(follower)
    for (let at = 0; at < 5; at++) {
      await cluster.advance(1_500)
      await cluster.must(follower, { op: 'lease-keep-alive', lease: LEASE })
    }
    expect(await cluster.mustGet(follower, 'k')).toBe('v')
    await cluster.advance(1_000)
    for (const node of cluster.nodes.values()) {
      const remainingMs = node.leaseTtlMs(LEASE)!
      expect(remainingMs).toBeGreaterThan(800)
      expect(remainingMs).toBeLessThanOrEqual(1_000)
    }
    await goneAtMs()
    await cluster.advance(10)
    expect([...cluster.nodes.values()].map((node) => node.leaseTtlMs(LEASE))).toEqual([undefined, undefined, undefined])
  })

  it('granted right after a stall lasts its full TTL', async () => {
    cluster = await MemoryCluster.started(1)
    await cluster.advance(1_000)
    // Messages that arrived during the stall are read before the first late timer fires.
    cluster.clock.stall(250)
    const sentAtMs = cluster.clock.now()
    const granted = cluster.write('n1', { op: 'lease-grant', lease: LEASE, ttlMs: TTL_MS })
    const written = cluster.write('n1', put('k', { lease: LEASE }))
    await cluster.answer(granted)
    await cluster.answer(written)
    expect((await goneAtMs()) - sentAtMs).toBeGreaterThanOrEqual(TTL_MS)
  })

  it('continues under the next leader: never early, and late by a bounded time', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.advance(1_000)
    const { sentAtMs } = await leased(cluster.leader!, 8_000)
    await cluster.advance(4_000)
    cluster.crash(cluster.leader!)
    const lastedMs = (await goneAtMs()) - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(8_000)
    expect(lastedMs).toBeLessThanOrEqual(8_000 + CHANGE_MS)
  })

  it('a suspended leader expires no lease that was renewed under the next one', async () => {
    cluster = await MemoryCluster.started(3)
    const old = cluster.leader!
    await leased(old)
    cluster.suspend(old)
    const others = [...cluster.nodes.keys()].filter((name) => name !== old)
    await cluster.until(() => others.some((name) => cluster.node(name).status().role === 'leader'))
    for (let at = 0; at < 5; at++) {
      await cluster.must(others[0]!, { op: 'lease-keep-alive', lease: LEASE })
      await cluster.advance(1_000)
    }
    cluster.continue(old)
    await cluster.advance(500)
    expect(await cluster.mustGet(old, 'k')).toBe('v')
    const keptAtMs = cluster.clock.now()
    await cluster.must(old, { op: 'lease-keep-alive', lease: LEASE })
    expect((await goneAtMs()) - keptAtMs).toBeGreaterThanOrEqual(TTL_MS)
  })

  it('the time counted by a partitioned leader reaches no other node', async () => {
    cluster = await MemoryCluster.started(3)
    const old = cluster.leader!
    const { sentAtMs } = await leased(cluster.followers[0]!)
    cluster.isolate(old)
    await cluster.advance(1_500)
    cluster.rejoin(old)
    const lastedMs = (await goneAtMs()) - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(TTL_MS)
    expect(lastedMs).toBeLessThanOrEqual(TTL_MS + CHANGE_MS)
  })

  it('a partitioned leader discards the time that it counted alone when it leads again', async () => {
    cluster = await MemoryCluster.started(3)
    const old = cluster.leader!
    await leased(old, 60_000)
    const other = cluster.followers[0]!
    cluster.isolate(old)
    await cluster.until(() => ![old, undefined].includes(cluster.node(other).nodeInfo().leaderName))
    const sentAtMs = cluster.clock.now()
    await cluster.must(other, put('short', { ttlMs: TTL_MS }))
    cluster.rejoin(old)
    await cluster.until(() => cluster.leader !== undefined)
    await cluster.settled(cluster.node(cluster.leader!).transferLeadership(old))
    await cluster.until(() => cluster.leader === old)
    expect((await goneAtMs('short')) - sentAtMs).toBeGreaterThanOrEqual(TTL_MS)
  })

  it('expires on time however often leadership is transferred, and so does a lock queue entry', async () => {
    cluster = await MemoryCluster.started(3)
    const sentAtMs = cluster.clock.now()
    await cluster.must(cluster.leader!, put('k', { ttlMs: 3_000 }))
    const held = { kind: 'lock', name: 'l', lease: LEASE, owner: 'a', value: Buffer.alloc(0) } as const
    await cluster.must('n1', { op: 'lock', ttlMs: 3_000, waitMs: 0, ...held })
    let changes = 0
    while (cluster.node('n1').leaseTtlMs(LEASE) !== undefined) {
      await cluster.advance(400)
      const next = cluster.followers[changes % 2]!
      await cluster.settled(cluster.node(cluster.leader!).transferLeadership(next))
      await cluster.until(() => cluster.leader === next)
      changes++
    }
    const lastedMs = cluster.clock.now() - sentAtMs
    expect(changes).toBeGreaterThan(5)
    expect(lastedMs).toBeGreaterThanOrEqual(3_000)
    expect(lastedMs).toBeLessThanOrEqual(3_000 + LATE_MS)
    expect(await cluster.mustGet('n1', 'k')).toBe(undefined)
  })

  it('expires even if every leader crashes, late only by the time without a leader', async () => {
    cluster = await MemoryCluster.started(3)
    await cluster.must(cluster.leader!, put('k', { ttlMs: 6_000 }))
    const sentAtMs = cluster.clock.now()
    let withoutLeaderMs = 0
    let changes = 0
    for (; (await cluster.mustGet(cluster.leader!, 'k')) !== undefined; changes++) {
      await cluster.advance(1_500)
      const crashed = cluster.leader!
      cluster.crash(crashed)
      const crashedAtMs = cluster.clock.now()
      await cluster.until(() => cluster.leader !== undefined)
      withoutLeaderMs += cluster.clock.now() - crashedAtMs
      await cluster.start(crashed)
      await cluster.until(() => cluster.leader !== undefined)
    }
    const lastedMs = cluster.clock.now() - sentAtMs
    expect(changes).toBeGreaterThan(2)
    expect(lastedMs).toBeGreaterThanOrEqual(6_000)
    // The state is checked only between leader changes.
    expect(lastedMs).toBeLessThanOrEqual(6_000 + withoutLeaderMs + 2 * LATE_MS + 1_500)
  })

  it('does not expire because the whole cluster was suspended', async () => {
    cluster = await MemoryCluster.started(3)
    await leased(cluster.leader!)
    await cluster.advance(500)
    cluster.clock.stall(3_600_000)
    await cluster.advance(50)
    expect(await cluster.mustGet(cluster.followers[0]!, 'k')).toBe('v')
    const awakeAtMs = cluster.clock.now()
    expect((await goneAtMs()) - awakeAtMs).toBeLessThanOrEqual(TTL_MS + CHANGE_MS)
  })

  it('survives a restart of all nodes, and expires afterwards', async () => {
    cluster = await MemoryCluster.started(3)
    const { sentAtMs } = await leased(cluster.leader!, 4_000)
    await cluster.advance(2_000)
    for (const name of ['n1', 'n2', 'n3']) cluster.crash(name)
    for (const name of ['n1', 'n2', 'n3']) await cluster.start(name)
    await cluster.until(() => cluster.leader !== undefined)
    expect(await cluster.mustGet(cluster.leader!, 'k')).toBe('v')
    const lastedMs = (await goneAtMs()) - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(4_000)
    expect(lastedMs).toBeLessThanOrEqual(4_000 + CHANGE_MS + RESTART_MS)
  })

  it('is part of a snapshot, and its receiver can expire it as leader', async () => {
    cluster = await MemoryCluster.started(3, { logRetention: { retainBytes: 4_000, retainEntries: 20 } })
    const leader = cluster.leader!
    const behind = cluster.followers[0]!
    cluster.isolate(behind)
    const { sentAtMs } = await leased(leader, 4_000)
    for (let at = 0; at < 60; at++) await cluster.mustPut(leader, `x${at % 7}`, `${at}`)
    await cluster.advance(500)
    cluster.rejoin(behind)
    const revision = cluster.node(leader).status().revision
    await cluster.until(() => cluster.node(behind).status().revision === revision)
    await cluster.settled(cluster.node(leader).transferLeadership(behind))
    await cluster.until(() => cluster.leader === behind)
    const lastedMs = (await goneAtMs()) - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(4_000)
    expect(lastedMs).toBeLessThanOrEqual(4_000 + CHANGE_MS)
    await cluster.advance(200)
    expect(new Set([...cluster.nodes.values()].map((node) => node.digest().digest)).size).toBe(1)
  })

  it('expires on time among hundreds that expire together', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    const sentAtMs = cluster.clock.now()
    for (let at = 0; at < 350; at++) cluster.write(leader, put(`k${at}`, { ttlMs: TTL_MS }))
    await cluster.until(() => cluster.node(leader).status().revision >= 351)
    await cluster.until(() => cluster.node(leader).status().revision >= 701)
    const lastedMs = cluster.clock.now() - sentAtMs
    expect(lastedMs).toBeGreaterThanOrEqual(TTL_MS)
    expect(lastedMs).toBeLessThanOrEqual(TTL_MS + LATE_MS)
  })

  it('costs an idle cluster an occasional timestamp entry, and nothing after it expires', async () => {
    cluster = await MemoryCluster.started(3)
    const leader = cluster.leader!
    await cluster.must(leader, { op: 'lease-grant', lease: LEASE, ttlMs: 60_000 })
    const before = cluster.node(leader).status().appliedIndex
    await cluster.advance(11_000)
    expect(cluster.node(leader).status().appliedIndex - before).toBe(2)
    await cluster.must(leader, { op: 'lease-revoke', lease: LEASE })
    const after = cluster.node(leader).status().appliedIndex
    await cluster.advance(11_000)
    expect(cluster.node(leader).status().appliedIndex).toBe(after)
  })
})

class Bench implements ExpiryPort {
  isLeader = true
  appliedIndex = 5
  appliedTimeMs = 0
  clusterTimeMs = 0
  nextExpiryMs: number | undefined = 1_000
  readonly proposals: { readonly ops: string[]; readonly answer: (response: ForwardResponse) => void }[] = []
  readonly expiry = new Expiry(this, {
    addOwn: (command, response) => void this.proposals.push({ ops: [command.op], answer: response }),
    stamp: (response) => void this.proposals.push({ ops: [], answer: response }),
  })

  get coordination(): CoordinationState {
    const due = { op: 'expire', leases: [LEASE], sessions: [] } as const
    const auth = { nextExpiryAfter: () => undefined }
    return { nextExpiryMs: this.nextExpiryMs, due: () => due, auth, timerTotals: { count: 0 } } as never
  }

  get store() {
    return { meta: { clusterTimeMs: this.appliedTimeMs } } as never
  }

  at(clusterTimeMs: number): number {
    this.clusterTimeMs = clusterTimeMs
    this.expiry.check()
    return this.proposals.length
  }
}

describe('expiry proposals', () => {
  it('cover expired leases once, and again only after the first proposal was applied', () => {
    const fixture = new Bench()
    expect([fixture.at(999), fixture.at(1_000), fixture.at(1_010)]).toEqual([0, 1, 1])
    fixture.proposals[0]!.answer({ kind: 'proposed', id: { term: 1, index: 6 } })
    expect(fixture.at(1_020)).toBe(1)
    fixture.appliedIndex = 6
    expect(fixture.at(1_030)).toBe(2)
    expect(fixture.proposals[1]!.ops).toEqual(['expire'])
  })

  it('are retried when rejected or lost with the term', () => {
    const fixture = new Bench()
    fixture.at(1_000)
    fixture.proposals[0]!.answer({ kind: 'not-proposed', code: 'OVERLOADED', detail: '' })
    expect(fixture.at(1_010)).toBe(2)
    fixture.proposals[1]!.answer({ kind: 'proposed', id: { term: 1, index: 6 } })
    fixture.isLeader = false
    fixture.expiry.onRoleChange()
    expect(fixture.at(1_020)).toBe(2)
    fixture.isLeader = true
    expect(fixture.at(1_030)).toBe(3)
  })

  it('immediately stamp the time that a new leader counted as a follower', () => {
    const fixture = new Bench()
    fixture.nextExpiryMs = 60_000
    fixture.expiry.onRoleChange()
    expect([fixture.at(3_000), fixture.at(3_010)]).toEqual([1, 1])
    expect(fixture.proposals[0]!.ops).toEqual([])
    fixture.proposals[0]!.answer({ kind: 'proposed', id: { term: 1, index: 6 } })
    fixture.appliedIndex = 6
    fixture.appliedTimeMs = 3_000
    expect([fixture.at(4_000), fixture.at(7_999), fixture.at(8_000)]).toEqual([1, 1, 2])
  })

  it('stamp the time regularly while anything can expire', () => {
    const fixture = new Bench()
    fixture.nextExpiryMs = 60_000
    expect([fixture.at(4_999), fixture.at(5_000)]).toEqual([0, 1])
    expect(fixture.proposals[0]!.ops).toEqual([])
    fixture.proposals[0]!.answer({ kind: 'proposed', id: { term: 1, index: 6 } })
    fixture.appliedIndex = 6
    fixture.appliedTimeMs = 5_000
    fixture.nextExpiryMs = undefined
    expect(fixture.at(20_000)).toBe(1)
  })
})

// Elections and replication with disks and links that are slower than the election timeout.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { ORIGIN } from '../../src/raft/index.ts'
import { seedsOr } from '../support/seed.ts'
import { Bench, CONFIG, logOf } from './support/bench.ts'
import { Cluster, type Packet } from './support/cluster.ts'
import { Safety } from './support/safety.ts'

/** The defaults of a node, in ticks of 10 ms. */
const DEFAULTS = { electionTimeoutTicks: 30, heartbeatTicks: 5, slowWriteTicksMax: 250 }
const ELECTION_TICKS_MAX = 1_500

/** Each node has its own write time, and every message takes the same time. */
class SlowCluster {
  readonly cluster: Cluster
  readonly #safety: Safety
  readonly #writeTicks: Map<string, number>
  readonly #delayTicks: number
  readonly #ages = new WeakMap<object, number>()

  constructor(seed: number) {
    const prng = new Prng(seed)
    const voters = ['n1', 'n2', 'n3', 'n4', 'n5'].slice(0, prng.pick([3, 3, 5]))
    this.cluster = new Cluster({ voters, seed, config: DEFAULTS })
    this.#safety = new Safety(this.cluster)
    this.#writeTicks = new Map(voters.map((id) => [id, prng.pick([0, 100, prng.between(10, 200)])]))
    this.#delayTicks = prng.pick([0, 2, 8])
    for (const node of this.cluster.nodes.values()) {
      node.isDiskHeld = true
      node.raft!.reportNeededTimeout(12 * this.#delayTicks)
    }
  }

  tick(): void {
    const { cluster } = this
    cluster.tickAll()
    for (const { id, write } of cluster.nodes.values())
      if (write !== undefined && this.#grow(write) > this.#writeTicks.get(id)!) cluster.persist(id)
    const due = cluster.network.filter((packet: Packet) => this.#grow(packet) > this.#delayTicks)
    for (const packet of due) cluster.deliverAt(cluster.network.indexOf(packet))
  }

  /** Waits for a leader that has committed an entry, and checks that it stays in office under writes. */
  expectStableLeader(): string {
    const { cluster } = this
    const find = () => cluster.leaders.find((raft) => raft.commitIndex === raft.lastIndex)
    for (let ticks = 0; ticks < ELECTION_TICKS_MAX && find() === undefined; ticks++) this.tick()
    const leader = find()
    expect(leader, 'a leader').toBeDefined()
    const { id, term, commitIndex } = leader!
    for (let ticks = 0; ticks < 600; ticks++) {
      if (ticks % 50 === 0) cluster.propose(id, `${term}/${ticks}`)
      this.tick()
    }
    this.#safety.check()
    expect({ isLeader: leader!.isLeader, term: leader!.term }).toEqual({ isLeader: true, term })
    expect(leader!.commitIndex).toBeGreaterThan(commitIndex)
    return id
  }

  #grow(item: object): number {
    const age = (this.#ages.get(item) ?? 0) + 1
    this.#ages.set(item, age)
    return age
  }
}

describe('slow disks', () => {
  test('a cluster elects a leader and keeps it, also after the first one crashes', () => {
    for (const seed of seedsOr(100)) {
      try {
        const slow = new SlowCluster(seed)
        slow.cluster.crash(slow.expectStableLeader())
        slow.expectStableLeader()
      } catch (error) {
        throw new Error(`SEED=${seed} npx vitest run test/raft/slowness.slow.test.ts`, { cause: error })
      }
    }
  })

  test('a voter neither campaigns nor grants a pre-vote while it persists its vote', () => {
    const bench = new Bench()
    bench.isDiskHeld = true
    bench.step({ type: 'request-vote', term: 1, last: ORIGIN, isTransfer: false })
    bench.tick(10 * CONFIG.electionTimeoutTicks)
    const outcome = bench.step({ type: 'request-pre-vote', from: 'n3', term: 2, last: ORIGIN })
    expect(outcome).toEqual({ kind: 'dropped', reason: 'vote-pending' })
    expect(bench.sent).toEqual([])
    bench.persist()
    expect(bench.take('request-vote-response')).toMatchObject([{ to: 'n2', term: 1, isGranted: true }])
  })

  test('a voter rejects a pre-vote for the term that it is persisting, which already has a candidate', () => {
    const bench = new Bench()
    bench.isDiskHeld = true
    bench.step({ type: 'request-pre-vote-response', term: 1, isGranted: false })
    bench.step({ type: 'request-pre-vote', from: 'n3', term: 1, last: ORIGIN })
    expect(bench.take('request-pre-vote-response')).toMatchObject([{ to: 'n3', term: 1, isGranted: false }])
  })

  test.each([
    { term: 1, isElected: true },
    { term: 2, isElected: false },
  ])('a vote that arrives after the timeout counts only in its own term: $term', ({ term, isElected }) => {
    const bench = new Bench()
    for (let round = 1; round <= term; round++) {
      while (bench.raft.role !== 'pre-candidate') bench.tick()
      bench.step({ type: 'request-pre-vote-response', term: round, isGranted: true })
    }
    while (bench.raft.role !== 'pre-candidate') bench.tick()
    bench.step({ type: 'request-vote-response', term: 1, isGranted: true })
    expect(bench.raft.isLeader).toBe(isElected)
  })

  test.each([2, 3, 5])('leadership moves to the only slow disk of %i', (size) => {
    const cluster = new Cluster({ voters: ['n1', 'n2', 'n3', 'n4', 'n5'].slice(0, size), config: DEFAULTS })
    const run = (ticks: number): void => {
      for (let at = 0; at < ticks; at++) {
        cluster.tickAll()
        cluster.settle()
      }
    }
    run(100)
    const { id, term } = cluster.leaders[0]!
    const target = cluster.node(cluster.ids.find((other) => other !== id)!)
    target.isDiskHeld = true
    cluster.input(id, (raft) => raft.transferLeadership(target.id))
    run(200)
    expect(cluster.propose(id, 'x')).toEqual({ kind: 'dropped', reason: 'transferring' })
    cluster.persist(target.id)
    run(1)
    expect(cluster.leaders).toMatchObject([{ id: target.id, term: term + 1 }])
  })

  test('the announcement of a slow candidate does not affect a follower whose leader is alive', () => {
    const bench = new Bench()
    bench.append(ORIGIN, logOf(1), 1)
    const outcome = bench.step({ type: 'request-pre-vote-response', from: 'n3', term: 2, isGranted: false })
    expect([outcome, bench.raft.term]).toEqual([{ kind: 'dropped', reason: 'leader-alive' }, 1])
  })

  test.each([
    { ticks: 1, count: 1 },
    { ticks: CONFIG.electionTimeoutTicks, count: 4 },
  ])('after a write of $ticks ticks, the next one holds $count large entries', ({ ticks, count }) => {
    const bench = new Bench().lead()
    bench.isDiskHeld = true
    for (let at = 0; at < 5; at++) {
      bench.raft.propose(Buffer.alloc(CONFIG.appendBytesMax))
      bench.pump()
    }
    bench.ackHeartbeat(0)
    bench.tick(ticks)
    bench.persist()
    expect(bench.readies.findLast(({ write }) => write !== undefined)!.write!.entries).toHaveLength(count)
  })

  test('a probe that is only slow is not sent again with its entries', () => {
    const bench = new Bench().lead()
    expect(bench.take('append-entries').map(({ entries }) => entries.length)).toEqual([1, 1])
    bench.ackHeartbeat(0)
    expect(bench.take('append-entries')).toMatchObject([{ to: 'n2', entries: [] }])
  })
})

const follower = (): Bench => {
  const bench = new Bench()
  bench.append(ORIGIN, logOf(1), 1)
  return bench
}

/** Returns the ticks until the node loses its leader, or Infinity. */
function ticksWithLeader(bench: Bench, sender?: string): number {
  for (let ticks = 0; ticks < 1_000; ticks++) {
    if (bench.raft.leaderId === undefined) return ticks
    if (sender !== undefined) bench.raft.reportTraffic(sender)
    bench.tick()
  }
  return Infinity
}

describe('slow links', () => {
  test("the leader's traffic postpones an election, but not forever", () => {
    const ticks = ticksWithLeader(follower(), 'n2')
    expect(ticks).toBeGreaterThan(10 * CONFIG.electionTimeoutTicks)
    expect(ticks).toBeLessThan(Infinity)
    expect(ticksWithLeader(follower(), 'n3')).toBeLessThan(2 * CONFIG.electionTimeoutTicks)
  })

  test('traffic keeps a leader in office, but commits nothing and confirms no read', () => {
    const bench = new Bench().lead()
    bench.accept(1)
    bench.raft.propose(Buffer.from('x'))
    bench.raft.readIndex(1)
    expect(ticksWithLeader(bench, 'n2')).toBe(Infinity)
    expect(bench.raft.commitIndex).toBe(1)
    expect(bench.readies.flatMap(({ confirmedReads }) => confirmedReads)).toEqual([])
  })

  test('the election timeout grows to what the links need, and never falls below the setting', () => {
    const [long, short] = [follower(), follower()]
    long.raft.reportNeededTimeout(100)
    short.raft.reportNeededTimeout(1)
    expect(ticksWithLeader(long)).toBeGreaterThanOrEqual(100)
    expect(ticksWithLeader(short)).toBe(ticksWithLeader(follower()))
  })
})

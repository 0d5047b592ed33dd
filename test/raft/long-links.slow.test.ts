// Simulates elections on long and lossy links, with and without the repeat of a pre-vote that began too early.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import type { Message, NodeId } from '../../src/raft/index.ts'
import { ids, preCandidate, preVote, preVoteRequest } from './paper/script.ts'
import { confOf } from './support/bench.ts'
import { Cluster } from './support/cluster.ts'

const TICK_MS = 10
const DEFAULT_TICKS = { heartbeatTicks: 5, electionTimeoutTicks: 30 }
const REGIONS = { n1: 'a', n2: 'a', n3: 'b', n4: 'b', n5: 'c' }

type RoundTripMs = (from: NodeId, to: NodeId) => number

const betweenRegions: RoundTripMs = (from, to) =>
  REGIONS[from] === REGIONS[to] ? 1 : REGIONS[from] === 'c' || REGIONS[to] === 'c' ? 150 : 30

/** A cluster whose leader is n1. Like TCP, a link keeps the order, and retransmits a lost message after a timeout. */
class Links {
  readonly cluster: Cluster
  nowMs = 0
  loss = 0
  readonly #roundTripMs: RoundTripMs
  readonly #hasRepeats: boolean
  readonly #losses: Prng
  readonly #queues = new Map<string, { atMs: number; message: Message }[]>()
  #timeoutsDrawn = 0

  constructor(roundTripMs: RoundTripMs, seed: number, hasRepeats: boolean) {
    this.#roundTripMs = roundTripMs
    this.#hasRepeats = hasRepeats
    this.#losses = new Prng(`losses ${seed}`)
    const timeouts = new Prng(`timeouts ${seed}`)
    const prng = { below: (bound) => (this.#timeoutsDrawn++, timeouts.below(bound)) }
    this.cluster = new Cluster({ voters: Object.keys(REGIONS), config: { ...DEFAULT_TICKS, prng } })
    while (!this.cluster.raft('n1').isLeader) {
      this.cluster.tick('n1')
      this.cluster.settle()
    }
    this.run(1_000 + TICK_MS * (seed % DEFAULT_TICKS.heartbeatTicks))
  }

  get term(): number {
    return Math.max(...this.#running.map((id) => this.cluster.raft(id).term))
  }

  get #running(): NodeId[] {
    return this.cluster.ids.filter((id) => this.cluster.node(id).raft !== undefined)
  }

  run(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += TICK_MS) {
      for (const id of this.#running) this.#tick(id)
      for (const queue of this.#queues.values()) {
        while (queue[0]?.atMs <= this.nowMs) {
          const { message } = queue.shift()
          if (this.cluster.node(message.to).raft !== undefined) this.cluster.step(message)
          this.#transmit(true)
        }
      }
    }
  }

  #tick(id: NodeId): void {
    // As in the driver, the timeout is at least six round trips to the leader, or else to the most distant voter.
    const raft = this.cluster.raft(id)
    const peers = raft.leaderId === undefined || raft.isLeader ? this.cluster.ids : [raft.leaderId]
    raft.reportNeededTimeout(Math.floor((6 * Math.max(...peers.map((peer) => this.#roundTripMs(id, peer)))) / TICK_MS))
    const drawn = this.#timeoutsDrawn
    this.cluster.tick(id)
    // A new pre-vote draws a new timeout, and a repeated request does not.
    this.#transmit(this.#hasRepeats || this.#timeoutsDrawn > drawn)
  }

  #transmit(includesPreVotes: boolean): void {
    for (const { message } of this.cluster.network.splice(0)) {
      if (message.type === 'request-pre-vote' && !includesPreVotes) continue
      const roundTripMs = this.#roundTripMs(message.from, message.to)
      let atMs = this.nowMs + roundTripMs / 2
      for (let waitMs = 200 + roundTripMs; this.#losses.below(100) < 100 * this.loss; waitMs *= 2) atMs += waitMs
      this.#queues.getOrInsert(`${message.from}>${message.to}`, []).push({ atMs, message })
    }
  }
}

const seeds = (length: number): number[] => Array.from({ length }, (_, at) => at + 1)
const sum = (values: number[]): number => values.reduce((a, b) => a + b, 0)

/** Removes the zone of the leader in each of 200 clusters. */
function failovers(roundTripMs: RoundTripMs, hasRepeats: boolean) {
  const runs = seeds(200).map((seed) => {
    const links = new Links(roundTripMs, seed, hasRepeats)
    const { nowMs, term } = links
    for (const id of ['n1', 'n2']) links.cluster.crash(id)
    while (links.cluster.leaders.length === 0) links.run(TICK_MS)
    return { ms: links.nowMs - nowMs, elections: links.term - term }
  })
  const times = runs.map(({ ms }) => ms).toSorted((a, b) => a - b)
  return { medianMs: times[100], p90Ms: times[180], elections: sum(runs.map(({ elections }) => elections)) }
}

/** Counts the elections in 30 s, in each of `clusters` clusters whose nodes all work. */
function needlessElections(roundTripMs: RoundTripMs, loss: number, clusters: number, hasRepeats: boolean): number {
  const counts = seeds(clusters).map((seed) => {
    const links = new Links(roundTripMs, seed, hasRepeats)
    const { term } = links
    links.loss = loss
    links.run(30_000)
    return links.term - term
  })
  return sum(counts)
}

test('between regions, the repeated pre-vote finds a leader sooner, and splits no more votes', () => {
  const without = failovers(betweenRegions, false)
  const repeated = failovers(betweenRegions, true)
  expect(repeated.medianMs).toBeLessThan(0.85 * without.medianMs)
  expect(repeated.p90Ms).toBeLessThan(0.7 * without.p90Ms)
  expect(repeated.elections).toBeLessThanOrEqual(without.elections)
})

test.each([2, 150])('if all round trips take %i ms, the repeat changes nothing on lossy links', (ms) => {
  const count = (hasRepeats: boolean): number => needlessElections(() => ms, 0.2, 10, hasRepeats)
  const without = count(false)
  expect(without).toBeGreaterThan(0)
  expect(count(true)).toBe(without)
})

// One further message changes all later losses. At rates between these two, chance would decide the comparison.
test.each([0.05, 0.2])('between regions, the repeat adds no elections at a loss rate of %f', (loss) => {
  const without = needlessElections(betweenRegions, loss, 60, false)
  expect(needlessElections(betweenRegions, loss, 60, true)).toBeLessThanOrEqual(without)
})

function asking(neededTicks: number) {
  const bench = preCandidate({ confState: confOf(ids(5)) })
  bench.raft.reportNeededTimeout(neededTicks)
  bench.sent.length = 0
  return bench
}

const requestsIn = (bench, ticks: number): number => (bench.tick(ticks), bench.take('request-pre-vote').length)

describe('a pre-candidate that has waited for 10 to 19 ticks', () => {
  test('asks every voter once more, after the timeout of its longest link', () => {
    const bench = asking(100)
    expect([requestsIn(bench, 80), requestsIn(bench, 15), requestsIn(bench, 4)]).toEqual([0, 4, 0])
  })

  test('does not count the grants from before the repeat', () => {
    const bench = asking(100)
    bench.step(preVote(1, 'n2'))
    bench.tick(95)
    bench.step(preVote(1, 'n3'))
    expect(bench.raft.role).toBe('pre-candidate')
    bench.step(preVote(1, 'n2'))
    expect(bench.raft.role).toBe('candidate')
  })

  test('yields to a rival to which it has granted a pre-vote', () => {
    const bench = asking(100)
    bench.step(preVoteRequest(1, 'n2'))
    expect(requestsIn(bench, 99)).toBe(0)
  })

  test('does not ask again if its links are short', () => {
    expect(requestsIn(asking(10), 9)).toBe(0)
  })
})

// Tests the detection of leaders whose log conflicts with committed entries, and similar cases that occur among correct
// members.
import { describe, expect, test } from 'vitest'
import { ORIGIN, type ConfirmedRead, type StepOutcome } from '../../src/raft/index.ts'
import { Bench, confOf, entry, logOf } from './support/bench.ts'
import { Cluster } from './support/cluster.ts'

const confState = confOf(['n1', 'n2', 'n3'])
/** Committed: entries 1 and 2 of term 1, 3 and 4 of term 2. */
const full = (): Bench => new Bench({ entries: logOf(1, 1, 2, 2), appliedIndex: 4 })
/** Entries up to 5 are not in memory. */
const evicted = (): Bench => new Bench({ base: { term: 2, index: 5 }, entries: [entry(6, 2)], appliedIndex: 6 })

const heartbeat = (bench: Bench, term: number, lastIndex: number, commitIndex = 0): StepOutcome =>
  bench.step({ type: 'heartbeat', term, commitIndex, readRound: 0, lastIndex })
const offer = (bench: Bench, index: number, term: number): StepOutcome =>
  bench.step({ type: 'install-snapshot', term: 5, snapshot: { index, term, confState } })

describe('a leader with a divergent history', () => {
  const cases: readonly [string, () => Bench, (bench: Bench) => StepOutcome][] = [
    ['has another entry at our commit index', full, (bench) => bench.append({ term: 3, index: 4 }, [], 5)],
    ['has another entry below it', full, (bench) => bench.append({ term: 1, index: 2 }, [entry(3, 3)], 5)],
    ['has a later entry of an earlier term', full, (bench) => bench.append({ term: 1, index: 9 }, [], 5)],
    ['has later terms where our entries left memory', evicted, (bench) => bench.append(ORIGIN, [entry(1, 3)], 5)],
    [
      'has an entry of the same term with other content',
      full,
      (bench) => bench.append({ term: 2, index: 3 }, [entry(4, 2, Buffer.from('other'))], 5),
    ],
    ['has a log that ends below our commit index', full, (bench) => heartbeat(bench, 5, 3)],
    ['offers a state at our commit index, after another entry', full, (bench) => offer(bench, 4, 3)],
    ['offers a state below it, after another entry', full, (bench) => offer(bench, 3, 1)],
    ['offers a state above it, after an entry of an earlier term', full, (bench) => offer(bench, 9, 1)],
    ['offers a state below memory, after an entry of a later term', evicted, (bench) => offer(bench, 2, 3)],
  ]

  test.each(cases)('that %s is neither followed nor responded to', (_, begin, act) => {
    const bench = begin()
    const { lastEntryId, commitIndex } = bench.raft
    expect(act(bench)).toMatchObject({ reason: 'contradiction', divergence: { leader: 'n2', isLasting: false } })
    expect(heartbeat(bench, 5, 100, 100)).toMatchObject({ reason: 'contradiction' })
    expect([bench.raft.leaderId, bench.raft.lastEntryId, bench.raft.commitIndex]).toEqual([
      undefined,
      lastEntryId,
      commitIndex,
    ])
    expect(bench.sent.filter(({ to, type }) => to === 'n2' && type !== 'request-pre-vote')).toEqual([])
  })

  test('is also detected by the entries that this node has committed since it started', () => {
    const bench = new Bench()
    bench.append(ORIGIN, logOf(1, 1, 1), 1, 3)
    expect(heartbeat(bench, 2, 3)).toEqual({ kind: 'accepted' })
    expect(heartbeat(bench, 3, 2)).toMatchObject({ reason: 'contradiction' })
  })

  test('stops this node once it has led for longer than is possible without a quorum', () => {
    const bench = full()
    heartbeat(bench, 5, 3)
    bench.tick(29)
    expect(heartbeat(bench, 5, 3)).toMatchObject({ divergence: { isLasting: false } })
    bench.tick()
    expect(heartbeat(bench, 5, 3)).toMatchObject({ divergence: { isLasting: true } })
  })

  test('is forgotten when its term ends, and detected again in the next', () => {
    const bench = full()
    heartbeat(bench, 5, 3)
    bench.tick(30)
    expect(heartbeat(bench, 6, 9)).toEqual({ kind: 'accepted' })
    expect(heartbeat(bench, 7, 3)).toMatchObject({ divergence: { term: 7, isLasting: false } })
  })
})

describe('no divergence is reported for', () => {
  test('a delayed message from when the log was shorter', () => {
    const bench = new Bench()
    bench.append(ORIGIN, logOf(1, 1, 1), 1, 3)
    expect(heartbeat(bench, 1, 1)).toEqual({ kind: 'accepted' })
    expect(bench.append(ORIGIN, logOf(1), 1)).toEqual({ kind: 'accepted' })
  })

  test('entries that conflict only with uncommitted ones', () => {
    const bench = new Bench({ entries: logOf(1, 1, 2, 2), appliedIndex: 2 })
    bench.append({ term: 1, index: 1 }, [entry(2, 1, Buffer.from('2@1')), entry(3, 3)], 3, 3)
    expect([bench.raft.lastEntryId, bench.raft.commitIndex]).toEqual([{ term: 3, index: 3 }, 3])
  })

  test('a longer log when a crash has truncated ours', () => {
    const bench = full()
    bench.append({ term: 2, index: 3 }, [...logOf(1, 1, 2, 2).slice(3), entry(5, 2), entry(6, 2)], 2, 6)
    expect(bench.raft.commitIndex).toBe(6)
  })

  test('a snapshot below the commit index on a node without state', () => {
    const bench = new Bench({
      base: { term: 1, index: 5 },
      entries: [entry(6, 1), entry(7, 1)],
      appliedIndex: 2,
      standing: 'stateless',
    })
    bench.append({ term: 1, index: 7 }, [], 5, 7)
    expect(offer(bench, 3, 1)).toEqual({ kind: 'dropped', reason: 'snapshot-too-old' })
    expect(offer(bench, 6, 1)).toEqual({ kind: 'accepted' })
    expect(bench.applied.map(({ index }) => index)).toEqual([7])
  })
})

describe('after a restart', () => {
  test('a leader that must backtrack is asked once for a committed entry to compare', () => {
    const bench = full()
    const hints = [1, 2].map(() => {
      bench.append({ term: 4, index: 9 }, [entry(10, 5)], 5)
      return bench.take('append-entries-response')[0]?.result
    })
    expect(hints).toMatchObject([{ hint: { term: 2, index: 3 } }, { hint: { term: 2, index: 4 } }])
  })

  test('a read waits until the leader’s log is known to hold what is committed here', () => {
    const bench = full()
    heartbeat(bench, 5, 9)
    for (const id of [1, 2]) {
      bench.raft.readIndex(id)
      bench.step({ type: 'read-index-response', term: 5, id, boot: 7, index: 3 })
    }
    const confirmed = (): readonly ConfirmedRead[] => bench.readies.flatMap((ready) => ready.confirmedReads)
    expect(confirmed()).toEqual([])
    expect(bench.take('append-entries-response')).toMatchObject([{ result: { kind: 'rejected', index: 0 } }])
    bench.append({ term: 2, index: 3 }, logOf(1, 1, 2, 2).slice(3), 5)
    expect(confirmed()).toEqual([
      { id: 1, index: 3 },
      { id: 2, index: 3 },
    ])
  })

  test('waiting reads are aborted if the leader has a divergent history', () => {
    const bench = full()
    heartbeat(bench, 5, 9)
    bench.raft.readIndex(1)
    bench.step({ type: 'read-index-response', term: 5, id: 1, boot: 7, index: 3 })
    bench.append({ term: 1, index: 2 }, [entry(3, 3)], 5)
    expect(bench.readies.flatMap((ready) => ready.abortedReads)).toEqual([1])
    expect(bench.readies.flatMap((ready) => ready.confirmedReads)).toEqual([])
  })
})

/** n1 has committed entries of a later term than the other two, so that it can win elections. */
function diverged(): Cluster {
  const cluster = new Cluster({ voters: ['n1', 'n2', 'n3'] })
  for (const id of cluster.ids) {
    cluster.crash(id)
    const { disk } = cluster.node(id)
    const isOdd = id === 'n1'
    disk.entries = isOdd ? logOf(1, 3, 3) : logOf(1, 2)
    disk.hardState = { term: disk.last.term, votedFor: undefined, commitIndex: 0 }
    disk.state = { ...disk.last, confState }
    cluster.restart(id)
  }
  return cluster
}

describe('one member of three with a divergent history', () => {
  test('may win an election, but commits nothing, confirms no read, and must stop', () => {
    const cluster = diverged()
    const mustStop = new Set<string>()
    cluster.observers.push({
      step: (node, _, outcome) => {
        if (outcome.kind === 'dropped' && outcome.divergence?.isLasting === true) mustStop.add(node.id)
      },
    })
    cluster.step({ type: 'timeout-now', from: 'n2', to: 'n1', term: cluster.raft('n1').term })
    cluster.settle()
    expect(cluster.leaders.map(({ id }) => id)).toEqual(['n1'])
    cluster.input('n1', (raft) => raft.readIndex(1))
    for (let ticks = 0; ticks < 1_000 && mustStop.size === 0; ticks++) {
      cluster.tickAll()
      cluster.settle()
    }
    expect([...mustStop]).toEqual(['n1'])
    expect(cluster.node('n1').reads).toEqual([])
    expect(cluster.raft('n1').commitIndex).toBe(3)
    expect(cluster.raft('n2').commitIndex).toBeGreaterThan(2)
  })
})

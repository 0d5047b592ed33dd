// Tests that a leader can withdraw an uncommitted voter change that it proposed
// (docs/internals/decisions/withdrawn-changes.md).
import { describe, expect, test } from 'vitest'
import { Bench, configuration, confOf, jointOf, logOf } from './support/bench.ts'
import { Cluster, confStateOf } from './support/cluster.ts'
import { Safety } from './support/safety.ts'

const THREE = ['n1', 'n2', 'n3']

/** n1 leads, n2 has crashed, and n3 is being removed, so the change needs n1 and n2. */
function stuck() {
  const cluster = new Cluster({ voters: THREE })
  const safety = new Safety(cluster)
  cluster.elect('n1')
  cluster.crash('n2')
  cluster.reconfigure('n1', confStateOf({ voters: ['n1', 'n2'], votersOutgoing: THREE }))
  cluster.settle()
  return { cluster, safety, leader: cluster.raft('n1') }
}

const leading = (init = {}) => {
  const bench = new Bench(init).lead()
  bench.accept(bench.raft.lastIndex)
  return bench
}

const reasonOf = (outcome) => (outcome.kind === 'dropped' ? outcome.reason : outcome.kind)

/** Runs for this many election timeouts, delivering the leader's messages to all reachable nodes. */
function pass(cluster, timeouts) {
  for (let tick = 0; tick < timeouts * 10; tick++) {
    cluster.tickAll()
    cluster.settle()
  }
}

describe('a change whose new voters are gone', () => {
  test('blocks writes, which the old majority commits after the withdrawal', () => {
    const { cluster, safety, leader } = stuck()
    cluster.propose('n1', 'a')
    cluster.settle()
    expect([leader.commitIndex, leader.mayWithdraw]).toEqual([1, true])
    expect(cluster.reconfigure('n1', confOf(THREE)).kind).toBe('accepted')
    cluster.settle()
    expect([leader.commitIndex, leader.mayWithdraw, leader.confState]).toEqual([4, false, confOf(THREE)])
    cluster.restart('n2')
    pass(cluster, 1)
    expect(cluster.raft('n2').confState).toEqual(confOf(THREE))
    safety.check()
  })

  test('does not depose the leader while the old majority responds', () => {
    const { cluster, leader } = stuck()
    pass(cluster, 5)
    expect([leader.isLeader, leader.mayWithdraw]).toEqual([true, true])
    cluster.crash('n3')
    pass(cluster, 2)
    expect(leader.isLeader).toBe(false)
  })

  test('confirms no read until it is withdrawn', () => {
    const { cluster, safety, leader } = stuck()
    safety.readBegins(cluster.node('n1'), 1)
    cluster.input('n1', (raft) => raft.readIndex(1))
    pass(cluster, 1)
    expect(cluster.node('n1').reads).toEqual([])
    cluster.reconfigure('n1', confOf(THREE))
    cluster.settle()
    expect(cluster.node('n1').reads).toMatchObject([{ id: 1 }])
    expect(leader.isLeader).toBe(true)
  })
})

describe('only the proposing leader can withdraw a change, only to the old voters, and only before the commit', () => {
  test('to the old voters', () => {
    const bench = leading()
    bench.reconfigure(jointOf(['n1', 'n4'], THREE))
    expect(reasonOf(bench.reconfigure(confOf(['n1', 'n2'])))).toBe('change-in-flight')
    expect(reasonOf(bench.reconfigure(jointOf(['n1'], THREE)))).toBe('change-in-flight')
    expect(reasonOf(bench.reconfigure(confOf(THREE, ['n4']), 0))).toBe('accepted')
  })

  test('not when it is committed', () => {
    const bench = leading()
    bench.reconfigure(jointOf(['n1', 'n2'], THREE))
    bench.accept(2)
    expect([bench.raft.commitIndex, bench.raft.mayWithdraw]).toEqual([2, false])
    expect(reasonOf(bench.reconfigure(confOf(THREE)))).toBe('unsafe')
  })

  test('once: a second change can start when the withdrawal is committed', () => {
    const bench = leading()
    bench.reconfigure(jointOf(['n1', 'n4'], THREE))
    bench.reconfigure(confOf(THREE))
    expect(reasonOf(bench.reconfigure(confOf(THREE)))).toBe('change-in-flight')
    expect(reasonOf(bench.reconfigure(jointOf(['n1', 'n4'], THREE)))).toBe('change-in-flight')
    bench.accept(3)
    expect(reasonOf(bench.reconfigure(jointOf(['n1', 'n4'], THREE)))).toBe('accepted')
  })

  test('not a later leader, before or after it has committed in its term', () => {
    const entries = [...logOf(1), configuration(2, 1, jointOf(['n1', 'n2'], THREE))]
    const bench = new Bench({ entries, appliedIndex: 1 }).lead()
    expect([bench.raft.mayWithdraw, reasonOf(bench.reconfigure(confOf(THREE)))]).toEqual([false, 'change-in-flight'])
    bench.accept(3)
    expect([bench.raft.mayWithdraw, reasonOf(bench.reconfigure(confOf(THREE)))]).toEqual([false, 'unsafe'])
  })

  test('because an earlier leader may have completed the change, which would create two majorities', () => {
    const cluster = new Cluster({ voters: THREE, learners: ['n4'] })
    const safety = new Safety(cluster)
    cluster.elect('n1')
    const next = ['n1', 'n2', 'n4']
    cluster.reconfigure('n1', confStateOf({ voters: next, votersOutgoing: THREE }))
    for (let count = cluster.network.length; count > 0; count--) cluster.deliverAt(0)
    for (let count = cluster.network.length; count > 0; count--) cluster.deliverAt(0)
    // No other node learns that it is committed, or that n1 has completed the change.
    cluster.partition(['n1'], ['n2', 'n3', 'n4'])
    expect(cluster.reconfigure('n1', confOf(next)).kind).toBe('accepted')
    cluster.settle()
    for (const id of ['n3', 'n4']) cluster.forget(cluster.raft(id))
    cluster.expire('n2')
    // n4 votes for n2 and receives nothing further from it.
    const vote = () => cluster.network.findIndex(({ message }) => message.type.startsWith('request-'))
    while (vote() !== -1) cluster.deliverAt(vote())
    expect(cluster.raft('n2').isLeader).toBe(true)
    cluster.partition(['n1', 'n4'], ['n2', 'n3'])
    cluster.reconfigure('n2', confOf(THREE))
    cluster.propose('n2', 'by the old voters')
    cluster.settle()
    cluster.crash('n1')
    cluster.restart('n1')
    cluster.elect('n1')
    cluster.propose('n1', 'by the new voters')
    cluster.settle()
    safety.check()
    expect([cluster.raft('n1').commitIndex, cluster.raft('n2').commitIndex]).toEqual([5, 1])
  })
})

describe('the withdrawal may be lost', () => {
  test('a later leader that has only the change completes it', () => {
    const cluster = new Cluster({ voters: THREE, learners: ['n4'] })
    const safety = new Safety(cluster)
    const next = ['n1', 'n2', 'n4']
    cluster.elect('n1')
    cluster.reconfigure('n1', confStateOf({ voters: next, votersOutgoing: THREE }))
    // The change reaches all nodes, but the responses are lost.
    for (let count = cluster.network.length; count > 0; count--) cluster.deliverAt(0)
    cluster.partition(['n2', 'n3', 'n4'])
    expect(cluster.reconfigure('n1', confOf(THREE, ['n4'])).kind).toBe('accepted')
    cluster.settle()
    cluster.elect('n2')
    expect(cluster.raft('n2').confState).toEqual(jointOf(next, THREE))
    expect(cluster.reconfigure('n2', confOf(next)).kind).toBe('accepted')
    cluster.heal()
    pass(cluster, 5)
    for (const id of next) expect(cluster.raft(id).confState).toEqual(confOf(next))
    safety.check()
  })

  test('such a leader completes it only after both majorities have an entry of its term', () => {
    const entries = [...logOf(1), configuration(2, 1, jointOf(['n1'], THREE))]
    const bench = new Bench({ entries, appliedIndex: 1 })
    // The old voters alone committed it, together with a withdrawal that this member has not seen.
    bench.append({ term: 1, index: 2 }, [], 1, 2)
    bench.lead()
    expect([bench.raft.commitIndex, reasonOf(bench.reconfigure(confOf(['n1'])))]).toEqual([2, 'no-commit-in-term'])
    bench.accept(3)
    expect(reasonOf(bench.reconfigure(confOf(['n1'])))).toBe('accepted')
  })
})

test('a learner whose promotion was withdrawn may still be elected, and then transfers leadership', () => {
  const cluster = new Cluster({ voters: ['n1', 'n2'], learners: ['n4', 'n5'] })
  const safety = new Safety(cluster)
  const led = new Set()
  cluster.observers.push({ step: (_, { type, from }) => type === 'append-entries' && led.add(from) })
  cluster.elect('n1')
  cluster.partition(['n1', 'n2', 'n4'])
  cluster.reconfigure('n1', confStateOf({ voters: ['n1', 'n4', 'n5'], votersOutgoing: ['n1', 'n2'] }))
  cluster.reconfigure('n1', confOf(['n1', 'n2'], ['n4', 'n5']))
  cluster.node('n2').isDiskHeld = true
  cluster.settle()
  expect(cluster.raft('n4').lastIndex).toBe(3)
  cluster.crash('n1')
  cluster.node('n2').isDiskHeld = false
  cluster.persist('n2')
  cluster.restart('n1')
  for (const id of ['n1', 'n2']) cluster.forget(cluster.raft(id))
  cluster.expire('n4')
  cluster.settle()
  pass(cluster, 3)
  expect([...led]).toContain('n4')
  expect(cluster.leaders).toHaveLength(1)
  expect(cluster.leaders[0].id).not.toBe('n4')
  safety.check()
})

test('a liveness probe counts only responses to messages sent after it started', () => {
  const bench = leading()
  const answered = (id) => bench.raft.status().peers.find((peer) => peer.id === id).ackedRound
  bench.take('heartbeat')
  const round = bench.raft.probeLiveness()
  bench.pump()
  const asked = bench.take('heartbeat')
  expect(asked.map(({ to, readRound }) => [to, readRound])).toEqual([
    ['n2', round],
    ['n3', round],
  ])
  bench.ackHeartbeat(round - 1)
  expect(answered('n2')).toBeLessThan(round)
  bench.ackHeartbeat(round)
  expect([answered('n2'), answered('n3')]).toEqual([round, 0])
  expect(new Bench().raft.probeLiveness()).toBeUndefined()
})

// Tests membership changes (thesis chapter 4): which configuration is in effect, which changes a leader accepts, and
// who may lead during a change.
import { describe, expect, test } from 'vitest'
import { ORIGIN } from '../../src/raft/index.ts'
import { Bench, configuration, confOf, entry, jointOf, logOf } from './support/bench.ts'
import { Cluster, confStateOf } from './support/cluster.ts'
import { Safety } from './support/safety.ts'

const THREE = ['n1', 'n2', 'n3']
const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5']

/** A cluster with a leader. Its safety properties are checked at the end of the test. */
function clusterOf(options, leader = 'n1') {
  const cluster = new Cluster(options)
  const safety = new Safety(cluster)
  cluster.elect(leader)
  return { cluster, safety }
}

/** The first leader of {n1, n2, n3}, with its no-op committed. */
const leading = (init = {}) => {
  const bench = new Bench(init).lead()
  bench.accept(bench.raft.lastIndex)
  return bench
}

const campaigning = (bench) => {
  while (bench.raft.role === 'follower') bench.tick()
  return bench
}
const grantPreVote = (bench, from) =>
  bench.step({ type: 'request-pre-vote-response', from, term: bench.raft.term + 1, isGranted: true })

/** Sets up n1 after its leader n2 is gone, with these voters about to replace all five. */
function ticksToFastElection(voters) {
  const bench = new Bench({ entries: [configuration(1, 1, confOf(voters))], confState: jointOf(voters, FIVE) })
  bench.append({ term: 1, index: 1 }, [], 1)
  bench.raft.reportGone('n2')
  let ticks = 0
  for (; bench.raft.role === 'follower'; ticks++) bench.tick()
  return ticks
}

describe('the latest configuration in the log is in effect (§4.1)', () => {
  test('a restart resets the commit index but not the configuration', () => {
    const grown = [configuration(4, 1, jointOf(FIVE, THREE)), configuration(5, 1, confOf(FIVE))]
    const bench = campaigning(new Bench({ entries: [...logOf(1, 1, 1), ...grown], appliedIndex: 3 }))
    grantPreVote(bench, 'n2')
    expect([bench.raft.commitIndex, bench.raft.role]).toEqual([3, 'pre-candidate'])
    grantPreVote(bench, 'n5')
    expect(bench.raft.role).toBe('candidate')
  })

  test('it is reverted when another leader overwrites its entry', () => {
    const bench = new Bench({ entries: [...logOf(1), configuration(2, 1, jointOf(FIVE, THREE))], appliedIndex: 1 })
    expect(bench.raft.confState).toEqual(jointOf(FIVE, THREE))
    bench.append(logOf(1)[0], [entry(2, 2)], 2)
    expect([bench.raft.confState, bench.raft.configurationIndex]).toEqual([confOf(THREE), 1])
  })

  test('a snapshot replaces the configurations up to its index, but not later ones', () => {
    const later = [entry(7, 1), configuration(8, 1, confOf(FIVE)), entry(9, 1)]
    const bench = new Bench({ base: { term: 1, index: 5 }, entries: [entry(6, 1), ...later], standing: 'stateless' })
    const snapshot = { term: 1, index: 6, confState: confOf(THREE) }
    expect(bench.step({ type: 'install-snapshot', term: 1, snapshot })).toEqual({ kind: 'accepted' })
    expect([bench.raft.appliedIndex, bench.raft.lastIndex, bench.raft.confState]).toEqual([6, 9, confOf(FIVE)])
  })

  test('a snapshot marker has the configuration at its own index', () => {
    const bench = new Bench({
      entries: [entry(1, 1), configuration(2, 1, jointOf(FIVE, THREE)), entry(3, 1), configuration(4, 1, confOf(FIVE))],
    })
    expect([1, 2, 3, 4, 9].map((index) => bench.raft.confStateAt(index))).toEqual([
      confOf(THREE),
      jointOf(FIVE, THREE),
      jointOf(FIVE, THREE),
      confOf(FIVE),
      confOf(FIVE),
    ])
  })
})

describe('a change by the leader (§4.3)', () => {
  const joint = jointOf(['n1', 'n2', 'n4'], THREE)

  test.each([
    ['other learners', confOf(THREE), confOf(THREE, ['n4']), 'accepted'],
    ['the same again', confOf(THREE), confOf(THREE), 'accepted'],
    ['a joint one with any new voters', confOf(THREE), jointOf(['n7'], THREE), 'accepted'],
    ['the new half of a joint one', joint, confOf(['n1', 'n2', 'n4']), 'accepted'],
    ['other learners during a joint one', joint, { ...joint, learners: ['n5'] }, 'accepted'],
    ['one more voter in a single step', confOf(THREE), confOf([...THREE, 'n4']), 'unsafe'],
    ['one voter less in a single step', confOf(THREE), confOf(['n1', 'n2']), 'unsafe'],
    ['one voter for another in a single step', confOf(THREE), confOf(['n1', 'n2', 'n4']), 'unsafe'],
    ['a joint one that does not begin with the voters', confOf(THREE), jointOf(FIVE, ['n1', 'n2']), 'unsafe'],
    ['the old half of a joint one', joint, confOf(THREE), 'unsafe'],
    ['a joint one with yet other voters', joint, jointOf(FIVE, THREE), 'unsafe'],
    ['a joint one after a joint one', joint, jointOf(FIVE, ['n1', 'n2', 'n4']), 'unsafe'],
    ['nobody', joint, confOf([]), 'unsafe'],
  ])('%s: %#', (_, from, to, expected) => {
    const bench = leading({ confState: from })
    const outcome = bench.reconfigure(to)
    expect(outcome.kind === 'dropped' ? outcome.reason : outcome.kind).toBe(expected)
    expect(bench.raft.confState).toEqual(expected === 'accepted' ? to : from)
  })

  test('a majority of the new voters is needed to commit the change itself', () => {
    const { cluster } = clusterOf({ voters: ['n1'], learners: ['n2', 'n3'] })
    cluster.partition(['n1'])
    cluster.reconfigure('n1', confStateOf({ voters: THREE, votersOutgoing: ['n1'] }))
    expect([cluster.raft('n1').persistedIndex, cluster.raft('n1').commitIndex]).toEqual([2, 1])
    cluster.partition(['n1', 'n2'])
    cluster.tick('n1', 2)
    cluster.settle()
    cluster.tick('n1', 2)
    cluster.settle()
    expect(cluster.raft('n1').commitIndex).toBe(2)
  })

  test('only a leader accepts one, and not during a transfer', () => {
    const bench = new Bench()
    expect(bench.reconfigure(confOf(THREE))).toEqual({ kind: 'dropped', reason: 'not-leader' })
    bench.lead().accept(1)
    bench.raft.transferLeadership('n3')
    expect(bench.reconfigure(confOf(THREE))).toEqual({ kind: 'dropped', reason: 'transferring' })
  })

  test('not before the leader has committed an entry of its term', () => {
    const bench = new Bench({ entries: logOf(1), appliedIndex: 1 }).lead()
    expect(bench.reconfigure(joint)).toEqual({ kind: 'dropped', reason: 'no-commit-in-term' })
    bench.accept(2)
    expect(bench.reconfigure(joint).kind).toBe('accepted')
  })

  test('one at a time', () => {
    const bench = leading()
    bench.reconfigure(confOf(THREE, ['n4']))
    expect(bench.reconfigure(joint)).toEqual({ kind: 'dropped', reason: 'change-in-flight' })
    bench.accept(2)
    expect(bench.reconfigure(joint).kind).toBe('accepted')
  })

  test('not if it was derived from an older configuration, even though the latest is committed', () => {
    const bench = leading()
    const basedOn = bench.raft.appliedIndex
    bench.isApplyHeld = true
    bench.reconfigure(confOf(THREE, ['n4']))
    bench.accept(2)
    expect([bench.raft.commitIndex, bench.raft.appliedIndex]).toEqual([2, basedOn])
    // It would drop the learner.
    expect(bench.reconfigure(confOf(THREE))).toEqual({ kind: 'dropped', reason: 'outdated' })
    bench.apply()
    expect(bench.reconfigure(confOf(THREE)).kind).toBe('accepted')
  })

  test('reads that wait for a departing voter are confirmed by the remaining ones', () => {
    const { cluster, safety } = clusterOf({ voters: THREE })
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'], votersOutgoing: THREE }))
    cluster.settle()
    cluster.partition(['n1'])
    safety.readBegins(cluster.node('n1'), 1)
    cluster.input('n1', (raft) => raft.readIndex(1))
    expect(cluster.node('n1').reads).toEqual([])
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'] }))
    expect(cluster.node('n1').reads).toEqual([{ id: 1, index: 2 }])
  })

  test('writes that wait for a departing voter are committed by the remaining ones', () => {
    const { cluster } = clusterOf({ voters: THREE })
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'], votersOutgoing: THREE }))
    cluster.settle()
    cluster.partition(['n1'])
    cluster.propose('n1', 'a')
    expect(cluster.raft('n1').commitIndex).toBe(2)
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'] }))
    expect(cluster.raft('n1').commitIndex).toBe(4)
  })
})

describe('removed members (§4.2.2, §4.2.3)', () => {
  test('a leader that removes itself does not count itself, and transfers leadership after the commit', () => {
    const bench = leading()
    bench.reconfigure(jointOf(['n2', 'n3'], THREE))
    for (const id of ['n2', 'n3']) bench.accept(2, id)
    expect(bench.reconfigure(confOf(['n2', 'n3'])).kind).toBe('accepted')
    bench.accept(3, 'n2')
    expect([bench.raft.commitIndex, bench.raft.isLeader]).toEqual([2, true])
    expect(bench.raft.readIndex(1)).toEqual({ kind: 'accepted' })
    bench.take('timeout-now')
    bench.accept(3, 'n3')
    expect([bench.raft.commitIndex, bench.raft.isLeader]).toEqual([3, false])
    expect(bench.take('timeout-now')).toMatchObject([{ to: 'n2' }])
    expect(bench.raft.readIndex(2)).toEqual({ kind: 'dropped', reason: 'not-member' })
  })

  test('they learn that their removal is committed, and stop campaigning', () => {
    const { cluster, safety } = clusterOf({ voters: FIVE })
    cluster.changeVoters('n1', THREE)
    expect(cluster.raft('n5').commitIndex).toBe(cluster.raft('n1').commitIndex)
    cluster.tick('n5', 100)
    expect([cluster.raft('n5').role, cluster.raft('n5').leaderId]).toEqual(['follower', undefined])
    expect(cluster.network).toEqual([])
    safety.check()
  })

  test('the leader forgets them an election timeout later, unless they are added again', () => {
    const { cluster } = clusterOf({ voters: THREE, learners: ['n4', 'n5'] })
    const tickTogether = (count) => {
      for (let at = 0; at < count; at++) {
        cluster.tick('n1')
        cluster.settle()
      }
    }
    const peers = () =>
      cluster
        .raft('n1')
        .status()
        .peers.map(({ id }) => id)
    cluster.reconfigure('n1', confStateOf({ voters: THREE }))
    cluster.settle()
    tickTogether(9)
    cluster.reconfigure('n1', confStateOf({ voters: THREE, learners: ['n4'] }))
    cluster.settle()
    expect(peers()).toEqual(['n2', 'n3', 'n4', 'n5'])
    tickTogether(1)
    expect(peers()).toEqual(['n2', 'n3', 'n4'])
    tickTogether(20)
    expect(peers()).toEqual(['n2', 'n3', 'n4'])
  })

  test('they learn of a removal that takes several election timeouts to commit', () => {
    const { cluster } = clusterOf({ voters: THREE, learners: ['n4'] })
    const leader = cluster.raft('n1')
    for (const id of ['n2', 'n3']) cluster.node(id).isDiskHeld = true
    cluster.reconfigure('n1', confStateOf({ voters: THREE }))
    for (let tick = 0; tick < 25; tick++) {
      cluster.tick('n1')
      cluster.settle()
    }
    expect(leader.commitIndex).toBe(leader.lastIndex - 1)
    cluster.persist('n2')
    cluster.settle()
    cluster.tick('n1')
    cluster.settle()
    expect(cluster.raft('n4').commitIndex).toBe(leader.lastIndex)
  })

  test('one that does not know of its removal does not disturb the leader', () => {
    const { cluster } = clusterOf({ voters: FIVE })
    cluster.partition(['n1', 'n2', 'n3', 'n4'])
    cluster.changeVoters('n1', THREE)
    cluster.tickAll(2)
    cluster.heal()
    cluster.expire('n5')
    expect(cluster.raft('n5').role).toBe('pre-candidate')
    cluster.settle()
    expect([cluster.raft('n5').role, cluster.raft('n1').term, cluster.leaders.length]).toEqual(['pre-candidate', 1, 1])
  })
})

describe('elections between two configurations (§4.1, §4.2.2)', () => {
  test('a voter of the last committed configuration may lead if the only remaining voter has lost the entry', () => {
    const { cluster, safety } = clusterOf({ voters: THREE })
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'], votersOutgoing: THREE }))
    cluster.settle()
    cluster.node('n1').isDiskHeld = true
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'] }))
    cluster.settle()
    cluster.crash('n1')
    cluster.node('n1').isDiskHeld = false
    cluster.restart('n1')
    expect([cluster.raft('n1').lastIndex, cluster.raft('n2').lastIndex]).toEqual([2, 3])
    for (let round = 0; round < 60; round++) {
      cluster.tickAll()
      cluster.settle()
      safety.check()
    }
    // One of the removed voters led until the removal was committed.
    expect(cluster.leaders.map(({ id }) => id)).toEqual(['n1'])
    expect(cluster.raft('n1').confState).toEqual(confOf(['n1']))
    expect(cluster.propose('n1', 'a').kind).toBe('accepted')
    expect(cluster.raft('n1').appliedIndex).toBe(cluster.raft('n1').lastIndex)
  })

  test('a leader that is removed may be needed once more (figure 4.6), and its own vote does not count', () => {
    const { cluster, safety } = clusterOf({ voters: ['n1', 'n2'] })
    cluster.reconfigure('n1', confStateOf({ voters: ['n2'], votersOutgoing: ['n1', 'n2'] }))
    cluster.settle()
    cluster.partition(['n1'])
    cluster.reconfigure('n1', confStateOf({ voters: ['n2'] }))
    cluster.crash('n1')
    cluster.restart('n1')
    cluster.tick('n1', 40)
    expect([cluster.raft('n1').confState.voters, cluster.raft('n1').role]).toEqual([['n2'], 'pre-candidate'])
    cluster.heal()
    cluster.forget(cluster.raft('n2'))
    cluster.expire('n2')
    cluster.settle()
    expect(cluster.leaders).toEqual([])
    cluster.tick('n1', 20)
    cluster.settle()
    expect(cluster.raft('n2').isLeader).toBe(true)
    expect(cluster.raft('n2').confState).toEqual(confOf(['n2']))
    safety.check()
  })

  test.each(['n1', 'n2', 'n4'])('during a joint change a voter of either half may lead: %s', (id) => {
    const { cluster, safety } = clusterOf({ voters: ['n1', 'n2'], learners: ['n4', 'n5'] })
    cluster.reconfigure('n1', confStateOf({ voters: ['n1', 'n4', 'n5'], votersOutgoing: ['n1', 'n2'] }))
    cluster.settle()
    cluster.crash('n1')
    cluster.restart('n1')
    expect(cluster.elect(id).isLeader).toBe(true)
    safety.check()
  })

  test('a voter that missed the change votes for a member that it does not know', () => {
    const { cluster, safety } = clusterOf({ voters: THREE, learners: ['n4'] })
    cluster.partition(['n1', 'n2', 'n4'])
    cluster.changeVoters('n1', ['n1', 'n3', 'n4'])
    cluster.crash('n1')
    expect(cluster.raft('n3').confState.voters).toEqual(THREE)
    cluster.partition(['n3', 'n4'])
    expect(cluster.elect('n4').isLeader).toBe(true)
    expect(cluster.raft('n3').confState.voters).toEqual(['n1', 'n3', 'n4'])
    safety.check()
  })

  test.each([
    ['added', [...THREE, 'n4']],
    ['replacing a voter', ['n1', 'n2', 'n4']],
  ])('a learner that has missed its promotion does not block elections with its newer log: %s', (_, voters) => {
    const { cluster, safety } = clusterOf({ voters: THREE, learners: ['n4'] })
    cluster.partition(['n2', 'n3', 'n4'])
    cluster.reconfigure('n1', jointOf(voters, THREE))
    // n3 elects n2, whose no-op reaches only n4 before n2 crashes.
    cluster.forget(cluster.raft('n3'))
    cluster.expire('n2')
    while (!cluster.raft('n2').isLeader) cluster.deliverAt(0)
    cluster.partition(['n2', 'n4'])
    cluster.tick('n2', 2)
    cluster.settle()
    cluster.crash('n2')
    cluster.heal()
    expect(['n1', 'n3', 'n4'].map((id) => cluster.raft(id).lastEntryId)).toEqual([
      { term: 1, index: 2 },
      { term: 1, index: 1 },
      { term: 2, index: 2 },
    ])

    // n3 needs the vote of n1, and n1 needs that of n4. Only n4 can win, and it then transfers leadership.
    for (let tick = 0; tick < 100; tick++) {
      cluster.tickAll()
      cluster.settle()
    }
    expect(cluster.leaders).toHaveLength(1)
    const leader = cluster.leaders[0]
    expect([leader.confState.voters, leader.commitIndex]).toEqual([THREE, leader.lastIndex])
    expect(cluster.raft('n4').role).toBe('learner')
    safety.check()
  })

  test.each([
    ['is a prefix of its own', { term: 1, index: 1 }, 'learner'],
    ['is newer', { term: 3, index: 2 }, 'learner'],
    ['conflicts with its newer one', { term: 1, index: 2 }, 'pre-candidate'],
  ])('a learner receives a pre-vote request from a node whose log %s', (_, last, role) => {
    const cluster = new Cluster({ voters: THREE, learners: ['n4'] })
    cluster.elect('n1')
    cluster.crash('n1')
    cluster.elect('n2')
    const request = { type: 'request-pre-vote', from: 'n1', to: 'n4', term: 4, last }
    expect(cluster.step(request)).toEqual({ kind: 'dropped', reason: 'leader-alive' })
    cluster.tick('n4', 20)
    cluster.step(request)
    expect(cluster.raft('n4').role).toBe(role)
  })

  test.each([
    ['a complete learner does', {}, 3, 2],
    ['not if it is an amnesiac', { standing: 'amnesiac' }, 3, 0],
    ['not if it is stateless', { standing: 'stateless' }, 3, 0],
    ['not if it was removed', { confState: confOf(['n2', 'n3']) }, 3, 0],
    ['not for a request that proposes its current term', {}, 2, 0],
  ])('a node that blocks a candidate campaigns: %s', (_, init, term, requests) => {
    const bench = new Bench({ entries: logOf(1, 2), confState: confOf(['n2', 'n3'], ['n1']), ...init })
    bench.step({ type: 'request-pre-vote', term, last: { term: 1, index: 2 } })
    expect(bench.take('request-pre-vote')).toHaveLength(requests)
  })

  test('the vote of a removed member does not count', () => {
    const bench = campaigning(new Bench({ entries: [configuration(1, 1, jointOf(['n1', 'n2', 'n4'], THREE))] }))
    grantPreVote(bench, 'n3')
    grantPreVote(bench, 'n9')
    expect(bench.raft.role).toBe('pre-candidate')
    grantPreVote(bench, 'n2')
    expect(bench.raft.role).toBe('candidate')
  })

  test('a member that is being removed campaigns last in a fast election', () => {
    expect([THREE, ['n2', 'n3', 'n4']].map(ticksToFastElection)).toEqual([1, 3])
  })
})

describe('non-voting members', () => {
  test('a learner does not count for commits, reads or elections', () => {
    const { cluster, safety } = clusterOf({ voters: THREE, learners: ['n4', 'n5'] })
    cluster.partition(['n1', 'n4', 'n5'])
    cluster.propose('n1', 'a')
    safety.readBegins(cluster.node('n1'), 1)
    cluster.input('n1', (raft) => raft.readIndex(1))
    cluster.settle()
    expect(cluster.raft('n4').lastIndex).toBe(2)
    expect([cluster.raft('n1').commitIndex, cluster.node('n1').reads]).toEqual([1, []])
    cluster.tick('n4', 100)
    expect(cluster.raft('n4').role).toBe('learner')
    const candidate = campaigning(new Bench({ confState: confOf(THREE, ['n4', 'n5']) }))
    for (const id of ['n4', 'n5']) grantPreVote(candidate, id)
    expect(candidate.raft.role).toBe('pre-candidate')
  })

  test('a learner forgets a silent leader and aborts its reads', () => {
    const { cluster, safety } = clusterOf({ voters: THREE, learners: ['n4'] })
    cluster.partition(['n1', 'n2', 'n3'])
    safety.readBegins(cluster.node('n4'), 1)
    cluster.input('n4', (raft) => raft.readIndex(1))
    cluster.tick('n4', 20)
    expect([cluster.raft('n4').leaderId, cluster.node('n4').abortedReads]).toEqual([undefined, [1]])
  })

  test('a learner with a stalled disk responds to heartbeats but acknowledges nothing', () => {
    const { cluster } = clusterOf({ voters: ['n1'], learners: ['n2'] })
    cluster.node('n2').isDiskHeld = true
    const { id } = cluster.reconfigure('n1', confStateOf({ voters: ['n1'], learners: ['n2'] }))
    cluster.tick('n1', 4)
    cluster.settle()
    const [peer] = cluster.raft('n1').status().peers
    expect(peer).toMatchObject({ silentTicks: 0, matchIndex: id.index - 1 })
  })

  test('a new member receives the log before a snapshot, and cannot be made leader until it has both', () => {
    const { cluster, safety } = clusterOf({ voters: ['n1'] })
    cluster.join('n2')
    expect([cluster.raft('n2').standing, cluster.raft('n2').confState]).toEqual(['stateless', confStateOf({})])
    cluster.reconfigure('n1', confStateOf({ voters: ['n1'], learners: ['n2'] }))
    cluster.settle()
    expect(cluster.raft('n2').role).toBe('learner')
    cluster.tick('n2')
    cluster.settle()
    expect(cluster.node('n1').snapshotsWanted).toEqual(['n2'])
    const peer = () => cluster.raft('n1').status().peers[0]
    cluster.input('n1', (raft) => raft.reportSnapshot('n2', 'failed'))
    cluster.tick('n1', 12)
    cluster.settle()
    cluster.changeVoters('n1', ['n1', 'n2'])
    expect(peer()).toMatchObject({ matchIndex: cluster.raft('n1').lastIndex, isStateless: true })
    expect(cluster.input('n1', (raft) => raft.transferLeadership(undefined))).toMatchObject({ reason: 'no-target' })

    cluster.stream('n1', 'n2')
    for (let tick = 0; tick < 20; tick++) {
      cluster.tickAll()
      cluster.settle()
    }
    expect(peer()).toMatchObject({ matchIndex: cluster.raft('n1').lastIndex, isStateless: false })
    expect(cluster.raft('n2').appliedIndex).toBe(cluster.raft('n1').commitIndex)
    expect(cluster.input('n1', (raft) => raft.transferLeadership(undefined))).toMatchObject({ to: 'n2' })
    safety.check()
  })

  test('a configuration entry must be decodable', () => {
    const bench = new Bench()
    const broken = { ...configuration(1, 1, confOf(FIVE)), data: Buffer.from([9]) }
    expect(bench.append(ORIGIN, [broken], 1)).toEqual({ kind: 'dropped', reason: 'malformed' })
    expect(bench.raft.lastIndex).toBe(0)
  })
})

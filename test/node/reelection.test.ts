// A member leads, follows and leads again. No state from its first leadership may affect the second.
import { afterEach, expect, it } from 'vitest'
import { BackupAssignment } from '../../src/node/cluster/backup-assignment.ts'
import { ConsistencyCheck } from '../../src/node/integrity/consistency-check.ts'
import { stateDigests } from '../../src/node/integrity/state-digests.ts'
import { initialMeta } from '../../src/kv/index.ts'
import { PeerHealth } from '../../src/node/members/peer-health.ts'
import { MemoryCluster } from '../support/memory-cluster.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

let cluster: MemoryCluster | undefined
afterEach(async () => {
  await cluster?.close()
  cluster = undefined
})

it('followers are preferred for backups in every new leadership', () => {
  const clock = new VirtualClock()
  const [self, other] = ['a', 'b'].map((id) => ({ id, name: id, peer: '' }))
  const duty = new BackupAssignment(clock, self, () => [other])
  for (let time = 0; time < 3; time++) {
    expect([duty.grant(self.id), duty.grant(other.id)]).toEqual([false, true])
    duty.onRoleChange()
    clock.advance(3_600_000)
  }
})

it('the time for which a member has been unresponsive is reset', () => {
  const clock = new VirtualClock()
  const peers = [{ id: 'b', silentTicks: 1_000, matchIndex: 1 }]
  const raft = {
    id: 'a',
    isLeader: true,
    term: 1,
    lastIndex: 1,
    persistedIndex: 1,
    timeoutTicks: 30,
    status: () => ({ peers }),
  }
  const health = new PeerHealth(raft, clock, { tickMs: 10, electionTimeoutMs: 300 })
  health.observe()
  clock.advance(20_000)
  expect(health.silentMs('b')).toBe(20_000)
  raft.term = 3
  health.observe()
  clock.advance(1_000)
  expect(health.silentMs('b')).toBe(1_000)
})

it('a state mismatch is counted and logged again', async () => {
  const clock = new VirtualClock()
  const confState = { voters: ['a', 'b'], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const raft = { isLeader: true, term: 1, confState }
  const current = { meta: { ...initialMeta(), index: 5 }, checkpoints: [], configuration: { confState, members: [] } }
  const states = { current, receivedIndex: 0 }
  const told = []
  const comparison = new ConsistencyCheck({
    raft,
    states,
    clock,
    roster: { self: { id: 'a' }, others: [{ id: 'b' }], nameOf: String },
    transport: {
      hello: () => ({}),
      control: async () => ({ ...stateDigests(states, raft), states: [[5, 'another']] }),
    },
    logger: { error: (_, text) => told.push(text) },
  })
  const undecidedAfterComparing = async () => {
    clock.advance(10_000)
    comparison.sweep()
    await clock.drain()
    return comparison.report.undecided
  }
  expect([await undecidedAfterComparing(), await undecidedAfterComparing(), told.length]).toEqual([1, 2, 1])
  raft.term = 3
  expect([await undecidedAfterComparing(), told.length]).toEqual([1, 2])
})

it('members that responded before one request are probed again before the next', async () => {
  cluster = await MemoryCluster.started(3)
  await cluster.advance(1_000)
  const leader = cluster.node(cluster.leader!)
  const [failing, other] = cluster.followers
  const order = (change) => cluster!.settled(leader.changeMembers(change, 5_000))
  expect(await order({ action: 'promote', names: [other] })).toMatchObject({ voters: 3 })
  cluster.crash(failing!)
  await expect(order({ action: 'remove', names: [other] })).rejects.toThrow(/would leave the voters/)
})

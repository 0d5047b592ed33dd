// Tests the decisions for which a node counts voters, with two to six of them. Half of the voters is no majority.
import { setImmediate } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { ElectionTimeout } from '../../src/node/driver/election-timeout.ts'
import { ConsistencyCheck } from '../../src/node/integrity/consistency-check.ts'
import { stateDigests } from '../../src/node/integrity/state-digests.ts'
import { Hasher64 } from '../../src/lib/hash.ts'
import { blockingVoters } from '../../src/node/members/pending-change.ts'
import { checkQuorum, toleranceOf } from '../../src/node/members/plan-change.ts'
import { confStateOf } from '../raft/support/cluster.ts'
import { sequencesOf, subsetsOf } from '../support/combinations.ts'

const logger = { debug() {}, info() {}, warn() {}, error() {} }
const respond = (response) =>
  response === undefined ? Promise.reject(new Error('timeout')) : Promise.resolve(response)

/** The `copy` of x came from a snapshot. */
function storageOf(state) {
  const hash = new Hasher64().bytes(Buffer.from(state === 'copy' ? 'x' : state)).finish()
  const meta = { index: 103, digest: { live: hash, history: hash } }
  const configuration = { confState: confStateOf({}), members: [] }
  return { receivedIndex: state === 'copy' ? 98 : 0, current: { meta, checkpoints: [], configuration } }
}

const DIGESTS = Object.fromEntries(['x', 'y', 'copy'].map((state) => [state, stateDigests(storageOf(state), {})]))

describe.each([
  [2, 2],
  [3, 2],
  [4, 3],
  [5, 3],
  [6, 4],
])('with %i voters, of which %i are a majority', (size, needed) => {
  const voters = ['a', 'b', 'c', 'd', 'e', 'f'].slice(0, size)
  const confState = confStateOf({ voters, learners: ['learner'] })
  const members = [...voters, 'learner'].map((id) => ({ id, name: id }))
  const roster = { self: members[0], others: members.slice(1), nameOf: (id) => id }
  const byVoter = (states) => Object.fromEntries(voters.map((id, at) => [id, states[at]]))

  /** Runs a check on the leader a, whose state is x, for each set of states. Returns the last report. */
  async function reportAfter(...rounds) {
    let round = -1
    const check = new ConsistencyCheck({
      roster,
      logger,
      raft: { isLeader: true, term: 7, confState },
      states: storageOf('x'),
      clock: { now: () => round * 60_000 },
      transport: { hello: () => ({}), control: (id) => respond(DIGESTS[rounds[round][id]]) },
      onWrong() {},
    })
    while (++round < rounds.length) {
      check.sweep()
      await setImmediate()
    }
    return check.report
  }

  test('a state is wrong only if a majority has computed another one independently', async () => {
    for (const others of sequencesOf(['x', 'y', 'copy', 'silent'], size - 1)) {
      const states = { ...byVoter(['x', ...others]), learner: 'x' }
      const having = (...wanted) => voters.filter((id) => wanted.includes(states[id]))
      const [withX, withY] = [[...having('x', 'copy'), 'learner'], having('y')]
      let expected = { difference: { kind: 'undecided' } }
      if (having('x', 'y', 'copy').length < needed) expected = { difference: undefined, comparedIndex: 0 }
      else if (withY.length === 0) expected = { difference: undefined, comparedIndex: 103 }
      else if (withY.length >= needed) expected = { difference: { right: withY, wrong: withX } }
      else if (having('x').length >= needed) expected = { difference: { right: withX, wrong: withY } }
      expect(await reportAfter(states), others.join()).toMatchObject(expected)
    }
  })

  test('a copied state counts only after it has matched every voter', async () => {
    const later = { ...byVoter(voters.map(() => 'copy')), learner: 'y' }
    for (const others of sequencesOf(['copy', 'silent'], size - 1)) {
      const { difference } = await reportAfter(byVoter(['x', ...others]), later)
      expect(difference.kind, others.join()).toBe(others.includes('silent') ? 'undecided' : 'wrong')
    }
  })

  test('a leader measures a pause only between contacts with a majority', () => {
    for (const heard of subsetsOf(voters.slice(1))) {
      const raft = { id: 'a', leaderId: 'a', isLeader: true, term: 7, confState, reportNeededTimeout() {} }
      const timeout = new ElectionTimeout(raft, {}, 10)
      for (const from of voters.slice(1, needed)) timeout.onMessage({ from }, true, 13)
      for (const from of ['learner', ...heard, ...heard]) timeout.onMessage({ from }, true, 1_900)
      expect(timeout.neededTicks(1_900) > 0, heard.join()).toBe(1 + heard.length >= needed)
    }
  })

  test('a membership change needs a responsive majority of the old voters and of the new ones', () => {
    const joint = [
      { voters, votersOutgoing: ['z'] },
      { voters: ['z'], votersOutgoing: voters },
    ]
    for (const silent of subsetsOf(voters)) {
      const spare = size - silent.length - needed
      const isAlive = (id) => !silent.includes(id)
      expect(toleranceOf({ confState }, isAlive), silent.join()).toBe(Math.max(0, spare))
      for (const next of [confState, ...joint]) {
        const check = () => checkQuorum({ confState: next, members }, { isAlive, silentMs: () => 0 }, 'This')
        if (spare < 0) expect(check, silent.join()).toThrow('without a quorum')
        else expect(check, silent.join()).not.toThrow()
      }
      const pending = { joint: { confState: joint[0], members }, index: 100, sinceMs: 13 }
      const health = { matchIndex: (id) => (isAlive(id) ? 100 : 99), storeTimeoutMs: () => 70 }
      expect(blockingVoters(pending, health, 60_000)).toEqual(spare < 0 ? silent : [])
    }
  })
})

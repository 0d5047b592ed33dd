// Why a learner is not a voter yet, and which learners are standbys. Tested on configurations without a cluster.
import { expect, it } from 'vitest'
import { managed, recoveredMembers, withReplacement } from '../../src/node/members/changes.ts'
import { duePromotion, promotionStatusOf } from '../../src/node/members/promotions.ts'

const member = (name) => ({ id: name.padEnd(16, '0'), name, peer: `${name}:7701` })

/** `voters` and `learners` are lists of names. */
function clusterOf(voters, learners, standbys = []) {
  const ids = (names) => names.map((name) => member(name).id)
  const confState = {
    voters: ids(voters),
    votersOutgoing: [],
    learners: ids(learners),
    learnersNext: [],
    autoLeave: false,
  }
  const configuration = managed({ members: [...voters, ...learners].map(member), confState }, 'life')
  return { ...configuration, membership: { ...configuration.membership, standbys: ids(standbys) } }
}

/** The status of learner b when all learners are ready, with the given overrides. */
const waitingOfB = (configuration, facts = {}) => {
  const { id } = member('b')
  const isDue =
    duePromotion(
      configuration,
      () => true,
      () => false,
    )?.add?.includes(id) === true
  return promotionStatusOf(configuration, id, { isAlive: true, lagEntries: 0, isStable: true, isDue, ...facts })
}

const three = clusterOf(['n1', 'n2', 'n3'], ['b'])

it.each([
  ['silent', three, { isAlive: false }, /is not responding/, false],
  ['behind', three, { lagEntries: 7 }, /7 entries behind/, false],
  ['new', three, { isStable: false }, /just joined/, false],
  ['single beside an odd number', three, {}, /with 4 voters .* than with 3: add another/, true],
  ['one of two beside an odd number', clusterOf(['n1', 'n2', 'n3'], ['b', 'c']), {}, /about to become/, false],
  ['single beside an even number', clusterOf(['n1', 'n2'], ['b']), {}, /about to become/, false],
  ['second beside an even number', clusterOf(['n1', 'n2'], ['a', 'b']), {}, /about to become/, false],
  ['demoted', clusterOf(['n1', 'n2'], ['b'], ['b']), {}, /demoted/, true],
  ['beside five voters', clusterOf(['n1', 'n2', 'n3', 'n4', 'n5'], ['a', 'b']), {}, /5 voters are enough/, true],
  ['to replace a voter', withReplacement(three, member('n3').id, 'b'), {}, /about to become/, false],
])('a learner that is %s', (_, configuration, facts, reason, isStandby) => {
  expect(waitingOfB(configuration, facts)).toEqual({ reason: expect.stringMatching(reason), isStandby })
})

it('a lost voter that responds again is not replaced', () => {
  const [lost, next] = [member('n3').id, member('b').id]
  const configuration = withReplacement(three, lost, 'b')
  const due = (isAlive) => duePromotion(configuration, () => true, isAlive)
  expect(due((id) => id !== lost)).toEqual({ add: [next], remove: [lost] })
  expect(due(() => true)).toBeUndefined()
})

it('a recovered member needs no replacement, unless one with the same name has already joined', () => {
  const [n2, n3] = [member('n2').id, member('n3').id]
  const awaiting = withReplacement(withReplacement(three, n2, 'b'), n3, 'n3')
  expect(recoveredMembers(awaiting, () => true)).toEqual([n2, n3])
  expect(recoveredMembers(awaiting, (id) => id === n3)).toEqual([n3])
  const namesake = { ...member('n3'), id: 'c'.padEnd(16, '0') }
  expect(recoveredMembers({ ...awaiting, members: [...awaiting.members, namesake] }, () => true)).toEqual([n2])
})

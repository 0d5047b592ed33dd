// The log messages for membership changes.
import { expect, it } from 'vitest'
import {
  changeVoters,
  leaveJoint,
  managed,
  withAddresses,
  withLearner,
  withoutReplacements,
  withReplacement,
} from '../../src/node/members/changes.ts'
import { describeChange } from '../../src/node/members/describe-change.ts'

const member = (name, peer = `${name}:7701`) => ({ id: name.padEnd(16, '0'), name, peer })

it('logs each change once, however many entries it takes', () => {
  const [n1, n2, n3] = ['n1', 'n2', 'n3'].map((name) => member(name))
  const confState = { voters: [n1.id], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const alone = managed({ members: [n1], confState }, 'life')
  const joined = withLearner(withLearner(alone, n2, {}), n3, {})
  const joint = changeVoters(joined, { add: [n2.id, n3.id] })
  const three = leaveJoint(joint)
  const leaving = changeVoters(three, { remove: [n2.id] })
  const two = leaveJoint(leaving)
  const standby = leaveJoint(changeVoters(three, { demote: [n3.id] }))

  expect(describeChange(alone, joined)).toBe('new learners: n2, n3')
  expect(describeChange(joined, joint)).toBe('new voters: n2, n3')
  expect(describeChange(joint, three)).toBeUndefined()
  expect(describeChange(three, leaving)).toBe('former voters: n2')
  expect(describeChange(leaving, two)).toBeUndefined()
  expect(describeChange(standby, changeVoters(standby, { remove: [n3.id] }))).toBe('removed: n3')
  expect(
    describeChange(
      two,
      withAddresses(two, (id) => (id === n3.id ? 'elsewhere:1' : 'n1:7701')),
    ),
  ).toBe('new addresses: n3')
  const awaiting = withReplacement(three, n3.id, 'n4')
  expect(describeChange(awaiting, withoutReplacements(awaiting, [n3.id]))).toBe(
    'recovered, no longer to be replaced: n3',
  )
})

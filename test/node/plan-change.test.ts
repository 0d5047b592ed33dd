// Planning membership changes, tested on configurations without a cluster.
import { expect, it } from 'vitest'
import { leaveJoint, managed, withLearner } from '../../src/node/members/changes.ts'
import { planChange } from '../../src/node/members/plan-change.ts'

const member = (id, name) => ({ id: id.padEnd(16, '0'), name, peer: `${name}:7701` })
const [n1, n2, lost, fresh] = [member('a', 'n1'), member('b', 'n2'), member('c', 'n3'), member('d', 'n3')]
const founded = managed(
  {
    members: [n1, n2, lost],
    confState: {
      voters: [n1.id, n2.id, lost.id],
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    },
  },
  'life',
)
const facts = { isAlive: (id) => id !== lost.id, silentMs: () => 0, lagEntries: () => 0 }

it('promoting a designated replacement removes the lost member', () => {
  const joined = withLearner(founded, fresh, { replaces: lost.id })
  const { confState, members } = leaveJoint(planChange(joined, { action: 'promote', names: ['n3'] }, facts))
  expect(confState.voters).toEqual([n1.id, n2.id, fresh.id])
  expect(members).toEqual([n1, n2, fresh])
})

it('a change that would lose quorum is rejected with the names of the unresponsive members', () => {
  expect(() => planChange(founded, { action: 'remove', names: ['n2'] }, facts)).toThrow(
    /Removing n2 would leave the voters n1, n3 without a quorum\. Not responding: n3/,
  )
})

const replace = (by) => planChange(founded, { action: 'replace', names: ['n3'], by }, facts)

it('an existing voter cannot replace a lost one', () => {
  expect(() => replace('n2')).toThrow(/n2 is already a voter.*quorate member remove n3/)
  expect(replace('n4').membership.successions).toEqual([{ member: lost.id, successor: 'n4' }])
  expect(replace('n3').membership.successions).toEqual([{ member: lost.id, successor: 'n3' }])
})

it('the last voter can leave once another member is a voter', () => {
  const alone = managed({ members: [n1], confState: { ...founded.confState, voters: [n1.id] } }, 'life')
  const order = { action: 'remove', names: ['n1'] }
  expect(() => planChange(alone, order, facts)).toThrow(/stop its nodes/)
  expect(() => planChange(withLearner(alone, n2, {}), order, facts)).toThrow(/quorate member promote n2/)
})

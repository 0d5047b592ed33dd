// A new member sends its join request to any member, which forwards it. The leader connects to the new member before
// adding it as a learner.
import { expect, it } from 'vitest'
import { MembershipManager } from '../../src/node/members/membership-manager.ts'
import { Roster } from '../../src/node/members/roster.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const member = (name) => ({ id: name.padEnd(16, '0'), name, peer: `${name}:7701` })
const [self, newcomer] = [member('a'), member('b')]
const confState = { voters: [self.id], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

it('the leader connects to a new member that has never contacted it', async () => {
  const clock = new VirtualClock()
  const roster = new Roster(self, { members: [self], confState }, [self], () => {})
  const membership = new MembershipManager({
    roster,
    clock,
    raft: { id: self.id },
    transport: { hello: () => undefined },
    limits: {},
  })
  const rejection = expect(membership.join({ ...newcomer, isRejoining: false }, 1_000)).rejects.toMatchObject({
    code: 'UNREACHABLE_ADDRESS',
  })
  expect(roster.contacts).toContainEqual(newcomer)
  clock.advance(5_000)
  await rejection
})

// A new member retries until it has joined. The log and the other members are fakes.
import { expect, it } from 'vitest'
import { MemberFinder } from '../../src/node/members/member-finder.ts'
import { Joiner } from '../../src/node/members/joiner.ts'
import { Roster } from '../../src/node/members/roster.ts'
import { VirtualClock } from '../support/virtual-clock.ts'

const [self, member] = ['n4', 'n1'].map((name) => ({ id: name.padEnd(16, '0'), name, peer: `${name}:7701` }))
const confStateOf = (learners) => ({
  voters: [member.id],
  votersOutgoing: [],
  learners,
  learnersNext: [],
  autoLeave: false,
})

it('keeps retrying while only an uncommitted entry lists it as a member', async () => {
  const clock = new VirtualClock()
  const questions = []
  // A leader wrote the entry and lost its quorum before committing it.
  const raft = { id: self.id, confState: confStateOf([self.id]) }
  const roster = { self, contacts: [self, member], configuration: { confState: confStateOf([]), members: [member] } }
  const transport = {
    hello: () => member,
    control: async (to, kind) => {
      questions.push([to, kind])
      return { ok: {} }
    },
  }
  const logger = { info() {}, warn() {} }
  const joining = new Joiner({ raft, roster, transport, clock, logger, isRejoining: false })
  const pass = async () => {
    clock.advance(500)
    await new Promise(setImmediate)
  }
  joining.start()
  for (let round = 0; round < 3; round++) await pass()
  expect([joining.isDone, questions.length]).toEqual([false, 3])
  expect(questions[0]).toEqual([member.id, 'join'])

  roster.configuration.confState = confStateOf([self.id])
  for (let round = 0; round < 3; round++) await pass()
  expect([joining.isDone, questions.length <= 4]).toEqual([true, true])
})

it('finds members that were unavailable at its first attempt', async () => {
  const clock = new VirtualClock()
  const nobody = { index: 0, confState: { ...confStateOf([]), voters: [] }, members: [], membership: undefined }
  const roster = new Roster(self, nobody, [member], () => {})
  const later = { id: 'b'.repeat(16), name: 'n2', peer: 'n2:7701' }
  const introduce = async (address) => {
    if (address !== later.peer) throw new Error('connection refused')
    const { id, name } = later
    return { clusterId: 'c', id, name, isFormed: true, members: [later], place: 'free', isPresent: false }
  }
  const transport = { hello: () => undefined, control: () => Promise.reject(new Error('gone')), introduce }
  const finder = new MemberFinder({
    clusterId: 'c',
    roster,
    transport,
    clock,
    seedAddresses: [member.peer, later.peer],
  })
  clock.advance(2_000)
  finder.sweep()
  await new Promise(setImmediate)
  expect(roster.contacts).toEqual([member, later])
})

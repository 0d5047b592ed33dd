// Who may join a cluster under a name that a member already has.
import { expect, it } from 'vitest'
import { planJoin } from '../../src/node/members/admission.ts'
import { managed, withReplacement } from '../../src/node/members/changes.ts'

const LOST_MS = 30_000
const member = (id, name) => ({ id: id.padEnd(16, '0'), name, peer: `${name}:7701` })
const [n1, lost, second, third] = [member('a', 'n1'), member('b', 'n2'), member('c', 'n2'), member('d', 'n2')]
const confState = { voters: [n1.id, lost.id], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const initial = managed({ members: [n1, lost], confState }, 'life')

function join(configuration, joiner, { isRejoining = true, silentMs = LOST_MS, alive = n1 } = {}) {
  const liveness = { isAlive: (id) => id === alive.id, silentMs: (id) => (id === lost.id ? silentMs : 0) }
  return planJoin(configuration, { ...joiner, isRejoining }, liveness, LOST_MS)
}

it.each([
  ['is already running', { alive: lost }],
  ['can be replaced after 30 s', { silentMs: LOST_MS - 1 }],
  ['If it is lost, run', { isRejoining: false }],
])('a namesake is rejected with "%s"', (message, facts) => {
  expect(() => join(initial, second, facts)).toThrow(message)
})

it('a lost voter stays until its replacement is promoted, and a retried join changes nothing', () => {
  const joined = join(initial, second)
  expect(joined.confState).toEqual({ ...confState, learners: [second.id] })
  expect(joined.membership.successions).toEqual([{ member: lost.id, successor: 'n2' }])
  expect(join(joined, second, { alive: second })).toBe(joined)
})

it('a replacement that an operator has announced need not wait', () => {
  const joined = join(withReplacement(initial, lost.id, 'n2'), second, { isRejoining: false, silentMs: 0 })
  expect(joined.confState.learners).toEqual([second.id])
})

it('a replacement that is lost as well is superseded, and cannot return', () => {
  const joined = join(initial, second)
  expect(() => join(joined, third, { alive: second })).toThrow('is already running')
  const again = join(joined, third)
  expect([again.members, again.membership.successions]).toEqual([[n1, lost, third], joined.membership.successions])
  expect(() => join(again, second)).toThrow('was removed')
})

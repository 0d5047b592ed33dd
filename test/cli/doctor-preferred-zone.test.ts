// What `doctor` says about a leader outside its preferred zone.
import { expect, it } from 'vitest'
import { preferredZone } from '../../src/cli/doctor/checks/preferred-zone.ts'

/** n1 leads in zone a. Zone b has the voters n2 and n3, and zone c only a learner. */
function check(list, leaderRank, zoneObstacles?) {
  const members = [
    { name: 'n1', zone: 'a', kind: 'voter', role: 'leader', leaderRank },
    { name: 'n2', zone: 'b', kind: 'voter' },
    { name: 'n3', zone: 'b', kind: 'voter' },
    { name: 'n4', zone: 'c', kind: 'learner' },
  ]
  const diagnostics = { members: [{ name: 'n1', settings: { 'leader-zones': list } }] }
  return preferredZone({ answering: [{ status: { name: 'n1' }, diagnostics, zoneObstacles }], cluster: { members } })
}

it.each([
  ['none', undefined],
  ['a,b', 0],
])('says nothing with the list %s', (list, rank) => {
  expect(check(list, rank)).toEqual([])
})

it('names a zone without a voter, and ignores worse zones', () => {
  expect(check('c,a,b', 1)).toMatchObject([
    {
      level: 'note',
      what: 'the leader n1 is not in the preferred zone c',
      why: 'zone c has no voter',
      remedy: expect.stringContaining('promote a member in zone c'),
    },
  ])
})

it('quotes the leader for each voter in a better zone', () => {
  expect(check('c,b', 100, { n2: 'is unreachable', n3: 'does not reach n2' })).toMatchObject([
    {
      why: 'zone c has no voter; n2 is unreachable; n3 does not reach n2',
      remedy: expect.stringContaining('automatically'),
    },
  ])
})

it('does not guess if the leader reports no reason', () => {
  expect(check('b,a', 1)[0].why).toContain('n2 has not taken over, and the leader reports no reason')
})

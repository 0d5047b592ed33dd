// What `doctor` says about voters that respond, but are behind.
import { expect, it } from 'vitest'
import { members } from '../../src/cli/doctor/checks/members.ts'
import { diagnose } from '../../src/cli/doctor/findings.ts'

const member = (name, facts) => ({ name, kind: 'voter', reachable: true, url: null, version: '1.0.0', ...facts })
const settings = (name) => ({ name, faults: [], expiringTokens: [], settings: { tls: name } })
const clusterWith = (facts) => ({
  tolerance: 0,
  difference: null,
  members: [member('n1'), member('n2'), member('n3', facts)],
})

it.each([
  [{ behind: true }, /bandwidth/],
  [{ behind: true, snapshotBytes: 0 }, /member list/],
])('a voter with %j is a problem', (facts, remedy) => {
  expect(members({ cluster: clusterWith(facts), answering: [] })).toEqual([
    {
      level: 'problem',
      what: expect.stringContaining('n3 is behind'),
      why: expect.stringContaining('if one more voter fails'),
      remedy: expect.stringMatching(remedy),
    },
  ])
})

it('a learner that is behind is no problem', () => {
  const findings = members({ cluster: clusterWith({ kind: 'learner', behind: true }), answering: [] })
  expect(findings.map(({ level }) => level)).toEqual(['note'])
})

it.each([
  [{ behind: true }, /^first wait until all voters are up and have caught up/],
  [{ reachable: false }, /^first bring back the failed voters/],
])('advice to restart a node has a caution while a voter has %j', (facts, caution) => {
  const status = { name: 'n1', leader: { name: 'n1' } }
  const node = {
    endpoint: 'http://n1',
    status,
    cluster: clusterWith(facts),
    diagnostics: { members: ['n1', 'n2'].map(settings) },
  }
  const finding = diagnose([node]).find(({ what }) => what.includes('differ in --tls'))
  expect(finding.remedy).toMatch(caution)
})

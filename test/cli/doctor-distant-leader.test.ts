// When `doctor` concludes from the round trips between the members that the leader is distant.
import { expect, test } from 'vitest'
import { distantLeader } from '../../src/cli/doctor/checks/distant-leader.ts'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'

/** The members lie on a line, at `positions` in milliseconds of round trip. n1 leads. */
function check(positions, { facts = {}, delaysMs = {}, syncsMs = {}, change = () => {} } = {}) {
  const names = positions.map((_, at) => `n${at + 1}`)
  const members = names.map((name) => ({
    name,
    kind: 'voter',
    role: name === 'n1' ? 'leader' : 'follower',
    ...facts[name],
  }))
  const answering = names.map((name, at) => {
    const links = names.map((other, to) => [other, Math.abs(positions[at] - positions[to])])
    const roundTripsMs = Object.fromEntries(links.filter(([other]) => other !== name))
    const metric = 'quorate_event_loop_delay_seconds'
    const syncs = `quorate_log_sync_seconds_sum ${syncsMs[name] ?? 0}\nquorate_log_sync_seconds_count 1000`
    const samples = new MetricSamples(`${metric}_sum ${delaysMs[name] ?? 0}\n${metric}_count 1000\n${syncs}`)
    return { status: { name }, samples, roundTripsMs }
  })
  change(answering)
  return distantLeader({ answering, cluster: { members } })
}

const linksOf = (node) => node.roundTripsMs

test('names the leader, both times, and the best voter', () => {
  expect(check([0, 150, 151, 210, 211])).toMatchObject([
    {
      level: 'note',
      what: 'the leader n1 is far from the other voters',
      why: expect.stringContaining('in 151 ms, and n3 would in 59 ms'),
      remedy: expect.stringMatching(/quorate transfer-leader n3; .* --zone, and set --leader-zones/),
    },
  ])
})

test('advises the zone of the best voter, also if the leader is in an equally ranked one', () => {
  const facts = { n1: { leaderRank: 100 }, n2: { zone: 'b', leaderRank: 100 } }
  expect(check([0, 40, 41], { facts })[0].remedy).toContain('list b first in --leader-zones')
})

test.each([
  ['a single node', [0], {}],
  [
    'equal links',
    [0, 0, 0],
    { change: (nodes) => nodes.map((node) => Object.assign(linksOf(node), { n1: 200, n2: 200, n3: 200 })) },
  ],
  ['an equally near majority', [0, 200, 400], {}],
  ['a small difference', [0, 19, 19], {}],
  ['a small ratio', [0, 140, 240], {}],
  ['a distant follower', [0, 1, 200], {}],
  ['a busy leader', [0, 60, 60], { delaysMs: { n1: 15 } }],
  ['a leader without metrics', [0, 60, 60], { change: ([n1]) => delete n1.samples }],
  ['one slow measurement', [0, 1, 2], { change: ([n1]) => Object.assign(linksOf(n1), { n2: 90, n3: 90 }) }],
  [
    'a leader in the preferred zone',
    [0, 60, 60],
    { facts: { n1: { leaderRank: 0 }, n2: { leaderRank: 1 }, n3: { leaderRank: 100 } } },
  ],
  ['nodes of an older release', [0, 60, 60], { change: (nodes) => nodes.map((node) => delete node.roundTripsMs) }],
  ['a near voter that is down', [0, 60, 60], { facts: { n3: { reachable: false } } }],
  ['a near standby', [0, 60, 120, 60], { facts: { n4: { kind: 'learner' } } }],
])('says nothing about %s', (_, positions, options) => {
  expect(check(positions, options)).toEqual([])
})

const cutLink = ([, , n3, , n5]) => delete linksOf(n3).n5 && delete linksOf(n5).n3

test('does not advise a voter that cannot reach another one', () => {
  expect(check([0, 150, 151, 210, 211], { change: cutLink })[0].remedy).toContain('transfer-leader n4')
})

test('does not advise a list that already prefers the best voter', () => {
  const facts = { n1: { leaderRank: 100 }, n2: { zone: 'b', leaderRank: 0 } }
  expect(check([0, 40, 41], { facts })[0].remedy).toMatch(/^--leader-zones hands over .* transfer-leader n2$/)
})

test('judges the member that leads, wherever it is in the list', () => {
  const facts = { n1: { role: 'follower' }, n3: { role: 'leader' } }
  expect(check([0, 1, 150], { facts })).toMatchObject([{ what: 'the leader n3 is far from the other voters' }])
})

test.each([
  [{ syncsMs: { n3: 10 } }, 'n3'],
  [{ syncsMs: { n3: 300 } }, 'n4'],
  [{ facts: { n3: { behind: true } } }, 'n4'],
  [{ facts: { n3: { lowSpace: true } } }, 'n4'],
  [
    { syncsMs: { n2: 300, n3: 300, n4: 500, n5: 500, n1: 1 }, facts: { n2: { behind: true }, n3: { behind: true } } },
    undefined,
  ],
])('advises only a transfer that makes writes faster: %j', (options, target) => {
  const [finding] = check([0, 149, 151, 209, 211], options)
  expect(/transfer-leader (\w+)/.exec(finding?.remedy)?.[1]).toBe(target)
})

// How the web UI describes the cluster, and which operator actions it offers.
import { describe, expect, it } from 'vitest'
import { finishUpgradeAction, actionsFor, cancelChangeAction } from '../../src/ui/model/cluster-actions.ts'
import { backupText, changeText, duration, holderOf, roleOf, size, stateOf } from '../../src/ui/model/format.ts'
import { headlineOf } from '../../src/ui/model/headline.ts'

const summarize = (cluster, { checks, stores, ...status } = {}) =>
  headlineOf(cluster, { status: { name: 'n1', ...status }, checks, stores })

const member = (name, more = {}) => ({
  name,
  kind: 'voter',
  role: 'follower',
  reachable: true,
  lagEntries: 0,
  supports: 4,
  waitsFor: null,
  standby: null,
  ...more,
})
const cluster = (tolerance, members = ['n1', 'n2', 'n3'].map((name) => member(name)), more = {}) => ({
  tolerance,
  members,
  difference: null,
  clusterVersion: 4,
  ...more,
})

const store = (health) => ({ stores: [{ name: 'orders', health, problems: [] }] })

describe('the cluster summary', () => {
  const low = { lowSpace: true }
  const down = { reachable: false }
  it.each([
    ['bad', 'Out of disk space', [low], {}],
    ['bad', 'Out of disk space', [{}, low], {}],
    ['bad', 'Out of disk space', [down, low, low], store('unavailable')],
    ['warning', 'n3 is low on disk space', [{}, {}, low, { ...low, kind: 'learner' }], {}],
    ['bad', 'n1 is stalled', [{}, {}, down], { stall: 'apply is behind' }],
    ['bad', 'The store orders is unavailable', [{}, {}, down], store('unavailable')],
    ['warning', 'The store orders is degraded', [{}], store('degraded')],
    ['warning', 'n1 is not ready', [{}], { checks: { leader: 'ok', http: 'shutting down' } }],
    ['warning', 'n1 is slow', [{}], { slow: [{ part: 'disk', detail: '' }] }],
    ['warning', 'n2 is behind', [{}, { behind: true }], {}],
    ['good', 'Both members are up', [{}, {}], { ...store('healthy'), slow: [{ part: 'link', member: 'n2' }] }],
  ])('shows the worst condition: %s, %s', (health, text, facts, node) => {
    const members = facts.map((more, at) => member(`n${at + 1}`, more))
    expect(summarize(cluster(0, members), node)).toMatchObject({ health, text })
  })

  it.each([0, null])('names the voters that a majority lacks, with the tolerance %s', (tolerance) => {
    const members = [member('n1'), member('n2', down), member('n3', { version: null })]
    expect(summarize(cluster(tolerance, members))).toMatchObject({
      text: 'No quorum',
      meaning: expect.stringContaining('n2, n3.'),
    })
    expect(stateOf(members[2], false)).toEqual({ health: 'bad', text: 'Unreachable from this node' })
  })

  it('includes the tolerance of main if a store is unavailable', () => {
    expect(summarize(cluster(1), store('unavailable')).meaning).toContain('tolerates the failure of 1 voter')
  })

  it('says what a voter that is behind means for the tolerance', () => {
    expect(summarize(cluster(0, [member('n1'), member('n2'), member('n3', { behind: true })]))).toMatchObject({
      text: 'n3 is behind',
      meaning: expect.stringContaining('If another voter fails'),
    })
  })

  it('names a stalled member', () => {
    const stalled = member('n3', { stalled: true })
    expect(summarize(cluster(0, [member('n1'), member('n2'), stalled]))).toEqual({
      health: 'warning',
      text: 'n3 is stalled',
      meaning: 'If another voter fails, writes are unavailable until it recovers.',
    })
    expect(stateOf(stalled, true).health).toBe('bad')
  })

  it.each([
    [3, 0, 'good', 'All 3 members are up', 'The cluster tolerates the failure of 1 voter.'],
    [5, 0, 'good', 'All 5 members are up', 'The cluster tolerates the failure of 2 voters.'],
    [2, 0, 'good', 'Both members are up', 'If a voter fails, writes are unavailable until it recovers.'],
    [
      1,
      0,
      'good',
      'The only member is up',
      'A single node has no redundancy. With three voters, the cluster tolerates one failure.',
    ],
    [3, 1, 'warning', 'n3 is unreachable', 'If another voter fails, writes are unavailable until it recovers.'],
    [5, 1, 'warning', 'n5 is unreachable', 'The cluster tolerates the failure of 1 more voter.'],
    [7, 1, 'warning', 'n7 is unreachable', 'The cluster tolerates the failure of 2 more voters.'],
    [
      5,
      2,
      'warning',
      '2 of 5 members are unreachable',
      'If another voter fails, writes are unavailable until it recovers.',
    ],
  ])('%i members, %i of them unreachable', (all, away, health, text, meaning) => {
    const members = Array.from({ length: all }, (_, at) => member(`n${at + 1}`, { reachable: at < all - away }))
    expect(summarize(cluster(Math.floor((all - 1) / 2) - away, members))).toEqual({ health, text, meaning })
  })

  it('counts a standby as a member that does not affect the quorum', () => {
    const standby = member('n4', { kind: 'learner', reachable: false })
    const members = [...cluster(1).members, standby]
    expect(summarize(cluster(1, members))).toEqual({
      health: 'warning',
      text: 'n4 is unreachable',
      meaning: 'The cluster tolerates the failure of 1 voter.',
    })
    expect(summarize(cluster(0, [member('n1'), standby])).meaning).toBe(
      'If a voter fails, writes are unavailable until it recovers.',
    )
  })

  it('reports a membership change unless there is a worse problem', () => {
    const change =
      'the voters are changing from n1 to n1, n2; writes wait, and n2 has not. To cancel it, run: quorate member cancel'
    expect(summarize(cluster(1, undefined, { change }))).toMatchObject({
      health: 'warning',
      text: 'Membership change in progress',
    })
    expect(summarize(cluster(null, undefined, { change })).text).toBe('No leader')
    expect(changeText(change)).toBe('The voters are changing from n1 to n1, n2; writes wait, and n2 has not.')
    expect(changeText('the voters are changing')).toBe('The voters are changing.')
  })

  it('names the problem', () => {
    expect(summarize(cluster(null))).toMatchObject({ health: 'bad', text: 'No leader' })
    expect(summarize(cluster(1, undefined, { difference: 'n3 differs' }))).toEqual({
      health: 'bad',
      text: 'Members have diverged',
      meaning: 'n3 differs',
    })
  })

  it.each([
    [{ role: 'leader' }, 'good', 'Leads the cluster'],
    [{}, 'good', 'Follows the leader'],
    [{ reachable: false }, 'bad', 'Unreachable'],
    [{ lagEntries: 12_345 }, 'good', 'Follows the leader'],
    [{ behind: true }, 'warning', 'Behind the leader'],
    [{ behind: true, snapshotBytes: 1 }, 'warning', 'Receiving a snapshot'],
    [{ kind: 'learner', role: 'learner', waitsFor: 'it receives the state' }, 'warning', 'it receives the state'],
    [{ kind: 'learner', standby: true, waitsFor: 'it is a standby' }, 'good', 'it is a standby'],
    [{ reachable: null }, 'warning', 'Status unknown'],
  ])('a member %j', (facts, health, text) => {
    expect(stateOf(member('n1', facts), true)).toEqual({ health, text })
    expect(stateOf(member('n1', facts), false).health).not.toBe('good')
  })
})

it.each([
  ['web-1 pid 4711/0f7e4195419c7927', 'web-1 pid 4711'],
  ['team/a', 'team/a'],
  ['', ''],
])('the owner %j is shown as %j', (owner, text) => {
  expect(holderOf(owner)).toBe(text)
})

const names = (facts, status = cluster(1)) => actionsFor(member('n2', facts), status).map(({ name }) => name)

describe('operator actions', () => {
  it('are those that apply to the member', () => {
    expect(names({})).toEqual(['Make leader', 'Demote to standby', 'Remove member'])
    expect(names({ role: 'leader' })).toEqual(['Demote to standby', 'Remove member'])
    expect(names({ kind: 'learner', role: 'learner' })).toEqual(['Promote to voter', 'Remove member'])
    expect(names({ reachable: false })).toEqual(['Demote to standby', 'Replace member', 'Remove member'])
    expect(names({ role: 'leader' }, cluster(0, [member('n2')]))).toEqual([])
  })

  it('can cancel a membership change while there is a leader', () => {
    expect(cancelChangeAction(cluster(1))).toBeUndefined()
    expect(cancelChangeAction(cluster(null, undefined, { change: 'x' }))).toBeUndefined()
    expect(cancelChangeAction(cluster(1, undefined, { change: 'x' }))).toMatchObject({
      method: 'DELETE',
      path: '/v1/cluster/change',
    })
  })

  it('can finish an upgrade once all members support it', () => {
    expect(finishUpgradeAction(cluster(1))).toBeUndefined()
    expect(finishUpgradeAction(cluster(1, undefined, { clusterVersion: 3, bootstrapping: true }))).toBeUndefined()
    expect(finishUpgradeAction(cluster(1, undefined, { clusterVersion: 3 }))?.path).toBe('/v1/cluster/version')
    expect(
      finishUpgradeAction(cluster(1, [member('n1'), member('n2', { supports: null })], { clusterVersion: 3 })),
    ).toBeUndefined()
  })
})

it.each([
  [0, '0 bytes'],
  [1, '1 byte'],
  [1_536, '1.5 KiB'],
  [1_048_515, '1 MiB'],
  [7_654_321, '7.3 MiB'],
])('%i bytes are %s', (bytes, text) => {
  expect(size(bytes)).toBe(text)
})

it.each([
  [12, '12ms'],
  [5_000, '5s'],
  [65_000, '1m 5s'],
  [7_200_000, '2h'],
  [90_000_000, '1d 1h'],
])('%i ms are %s', (ms, text) => {
  expect(duration(ms)).toBe(text)
})

it.each([
  [{ role: 'leader' }, 'Leader'],
  [{ role: 'leader', reachable: false }, 'Voter'],
  [{}, 'Voter'],
  [{ kind: 'learner', role: 'learner' }, 'Learner'],
  [{ kind: 'learner', role: 'learner', standby: true }, 'Standby'],
])('a member %j is labeled %s', (status, label) => {
  expect(roleOf(member('n1', status))).toBe(label)
})

it('describes scheduled backups of unknown age, and a gap', () => {
  expect(backupText({ baseAgeMs: null, logAgeMs: null })).toContain('not confirmed')
  expect(backupText({ baseAgeMs: 0, logAgeMs: 5_000, gapAgeMs: 120_000 })).toMatch(/up to 5s ago.* missing .* 2m/)
})

// What `doctor` says about failing requests and logged warnings, and that its advice does no harm.
import { describe, expect, it } from 'vitest'
import { callers } from '../../src/cli/doctor/checks/callers.ts'
import { disks } from '../../src/cli/doctor/checks/disks.ts'
import { incidents } from '../../src/cli/doctor/checks/incidents.ts'
import { members } from '../../src/cli/doctor/checks/members.ts'
import { withoutAnyNode } from '../../src/cli/doctor/checks/reachability.ts'
import { slowness } from '../../src/cli/doctor/checks/slowness.ts'
import { warnings } from '../../src/cli/doctor/checks/warnings.ts'
import { diagnose } from '../../src/cli/doctor/findings.ts'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'
import { shortDuration } from '../../src/cli/shared/units.ts'

/** Two nodes report the same members. */
function viewOf(reports, status = {}) {
  const diagnostics = { members: Object.entries(reports).map(([name, report]) => Object.assign({ name }, report)) }
  return { answering: ['n1', 'n2'].map((name) => ({ status: { name, ...status }, diagnostics })) }
}
const headlines = (findings) => findings.map(({ level, what }) => `${level}: ${what}`)

const series = (facts) => ({
  account: 'shop',
  address: '10.0.0.5',
  cause: 'cluster',
  code: 'TIMEOUT',
  count: 3,
  firstAgeMs: 3_000,
  lastAgeMs: 2_000,
  ongoing: true,
  ...facts,
})

describe('failures', () => {
  const rejected = { cause: 'request', code: 'PERMISSION_DENIED' }

  it.each([
    [[{}], ['problem: requests keep failing on n2 with TIMEOUT']],
    [[{ ongoing: false }], ['note: requests failed on n2 with TIMEOUT']],
    [[{ count: 2 }], []],
    [[{ firstAgeMs: 2_999 }], []],
    [[{ count: 2 }, { count: 1, ongoing: false }], ['note: requests failed on n2 with TIMEOUT']],
    [
      [{ count: 2 }, { count: 1, code: 'NO_LEADER', lastAgeMs: 0 }, { code: 'INTERNAL', ongoing: false }],
      ['problem: requests keep failing on n2 with NO_LEADER and TIMEOUT'],
    ],
    [[{ cause: 'short-timeout', count: 5 }], ['note: 5 requests of shop at 10.0.0.5 exceeded a very short timeout']],
    [[{ ...rejected, count: 5 }], ['note: 5 requests of shop at 10.0.0.5 were rejected']],
    [[{ ...rejected, count: 4 }], []],
    [[{ cause: 'lock', count: 2 }], ['note: shop at 10.0.0.5 gave up waiting for a lock 2 times']],
    [[{ cause: 'lock', count: 1 }], []],
    [[{ cause: 'of-a-later-release', count: 9 }], []],
  ])('%j', (all, expected) => {
    expect(headlines(callers(viewOf({ n1: {}, n2: { failures: all.map(series) } })))).toEqual(expected)
  })

  it('of one caller are added up over all members, with the latest error', () => {
    const own = { ...rejected, name: 'web\n', tokenId: 'abc' }
    const view = viewOf({
      n1: { failures: [series({ ...own, detail: 'newer', lastAgeMs: 1_000 })] },
      n2: { failures: [series({ ...own, detail: 'older' })] },
    })
    expect(callers(view)).toMatchObject([
      {
        what: '6 requests of shop at 10.0.0.5 ("web\\n", token abc) were rejected',
        why: 'the last one, 1s ago, ended with PERMISSION_DENIED: "newer"',
        remedy: expect.stringContaining('quorate auth list'),
      },
    ])
  })

  it('are reported for the five callers that have the most', () => {
    const failures = [5, 9, 7, 10, 6, 8].map((count) => series({ ...rejected, count, address: `${count}` }))
    const counts = callers(viewOf({ n1: { failures } })).map(({ what }) => Number.parseInt(what))
    expect(counts).toEqual([10, 9, 8, 7, 6])
  })
})

const warning = (text, facts) => ({ text, startup: false, count: 1, ageMs: 5_000, ...facts })

describe('warnings', () => {
  it('are quoted once for all members that logged them', () => {
    const view = viewOf({
      n2: { warnings: [warning('few\nfiles', { startup: true }), warning('no backup', { count: 3 }), warning('once')] },
      n1: { warnings: [warning('few\nfiles', { startup: true, ageMs: 180_000 })] },
      n3: {},
    })
    expect(warnings(view)).toMatchObject([
      { level: 'note', what: 'n1, n2 logged a warning at startup, 5s ago', why: 'few files' },
      { what: 'n2 logged a warning 3 times, last 5s ago', why: 'no backup' },
      { what: 'n2 logged a warning 5s ago', why: 'once' },
    ])
  })

  it('are only mentioned without the admin permission', () => {
    const view = viewOf({ n1: { warnings: [warning(), warning(undefined, { ageMs: 2_000 })] } })
    expect(headlines(warnings(view))).toEqual(['note: n1 logged warnings, the latest 2s ago'])
  })

  it('are left out while another check explains them', () => {
    const reports = { n1: { warnings: [warning('slow', { topic: 'slowness' }), warning('new', { topic: 'later' })] } }
    const textsOf = (status) => warnings(viewOf(reports, status)).map(({ why }) => why)
    expect([textsOf({}), textsOf({ slow: [{ part: 'disk', detail: '' }] })]).toEqual([['slow', 'new'], ['new']])
  })
})

const voter = (name, facts) => ({ name, kind: 'voter', reachable: true, url: `http://${name}:7700`, ...facts })

const causeOf = (seconds) => {
  const text = `quorate_recent_elections 3\nquorate_recent_pause_seconds ${seconds}\nquorate_election_timeout_seconds 2`
  return incidents({ answering: [{ status: { name: 'n1' }, samples: new MetricSamples(text) }] })[0].why
}

describe('advice', () => {
  it('names the members that advertise one URL', () => {
    const urls = ['http://lb', 'http://n2', 'http://lb', null, null]
    const cluster = { tolerance: 2, members: urls.map((url, at) => voter(`n${at + 1}`, { url })) }
    expect(headlines(members({ cluster }))).toEqual(['note: n1, n3 advertise the same URL, http://lb'])
  })

  it.each([
    [2, false],
    [4, true],
  ])('for %i voters includes a demotion: %s', (length, isAdvised) => {
    const cluster = { members: Array.from({ length }, (_, at) => voter(`n${at}`)) }
    expect(members({ cluster }).some(({ remedy }) => remedy.includes('demote'))).toBe(isAdvised)
  })

  it.each([
    ['10.0.0.2:7701', false],
    ['[::2]:7701', false],
    ['n2.example:7701', true],
  ])('for the peer %s mentions name servers: %s', (peer, isMentioned) => {
    const slow = [{ part: 'connection', member: 'n2', detail: '' }]
    const answering = [{ status: { name: 'n1', slow } }, { status: { name: 'n2' } }]
    const cluster = { members: [voter('n1', { peer: '10.0.0.1:7701' }), voter('n2', { peer })] }
    expect(slowness({ answering, cluster })[0].remedy.includes('name servers')).toBe(isMentioned)
  })

  it('blames only a pause that is as long as the election timeout', () => {
    expect([1.9, 2].map(causeOf)).toEqual(['no node has paused or restarted', 'n1 paused for 2.0 s'])
  })

  it.each([
    [['expired'], ['problem: the certificate of 0 has expired']],
    [
      ['refused', 'expired'],
      ['problem: the certificate of 1 has expired', 'problem: no other node responds'],
    ],
    [['refused'], ['problem: no node responds']],
  ])('starts with an expired certificate (%#)', (failures, expected) => {
    const nodes = failures.map((failure, at) => ({
      endpoint: `${at}`,
      failure,
      hasExpiredCertificate: failure === 'expired',
    }))
    expect(headlines(diagnose(nodes, 0))).toEqual(expected)
  })
})

it('a duration is rounded down', () => {
  const seconds = [0.9, 59.9, 60, 3_599, 3_600, 86_399, 400 * 86_400]
  expect(seconds.map((count) => shortDuration(count * 1_000)).join(' ')).toBe('0s 59s 1m 59m 1h 23h 400d')
})

const findingsOf = (facts) => callers(viewOf({ n1: { failures: [series(facts)] } }))

describe('causes that look like others', () => {
  it('a node without CPU time is not told to replace its disk first', () => {
    const slow = [{ part: 'disk', detail: 'a sync takes 800 ms' }]
    const remedyAt = (delay) =>
      slowness({ answering: [{ status: { name: 'n1', slow }, samples: { mean: () => delay } }] })[0].remedy
    expect([remedyAt(0.05), remedyAt(0.051)]).toEqual([
      expect.stringMatching(/^check the device/),
      expect.stringMatching(/^first give it more CPU time; if this remains: check the device/),
    ])
  })

  it('a partitioned member is not to be started or replaced', () => {
    const cluster = { tolerance: 0, members: [{ name: 'n2', kind: 'voter', reachable: false, url: null }] }
    expect(members({ ...viewOf({}), cluster })[0].remedy).toMatch(/^it is running/)
    expect(members({ answering: [], cluster })[0].remedy).toMatch(/^start it/)
  })

  it('two lost leases are a note, and the retries during a bootstrap are none', () => {
    const lost = { cause: 'request', code: 'LEASE_NOT_FOUND' }
    expect(findingsOf({ ...lost, count: 1 })).toEqual([])
    expect(findingsOf({ ...lost, count: 2 })).toMatchObject([
      { level: 'note', remedy: expect.stringContaining('loop') },
    ])
    const early = { code: 'NOT_READY', tokenId: 'a', account: undefined, ongoing: false }
    const counts = [{}, { ongoing: true }, { account: 'shop' }, { code: 'NO_LEADER' }, { tokenId: undefined }]
    expect(counts.map((facts) => findingsOf({ ...early, ...facts }).length)).toEqual([0, 1, 1, 1, 1])
  })
})

const remedyWith = (free) => {
  const samples = { one: (name) => (name.includes('free') ? free : 2 ** 38), mean: () => undefined }
  return disks({ answering: [{ status: { name: 'n1' }, samples }] })[0].remedy
}

it('suggests a lower reserve only if much space is free', () => {
  expect([remedyWith(2 ** 30), remedyWith(2 ** 30 - 1)].map((text) => text.includes('lower it'))).toEqual([true, false])
})

it.each([
  ['the voter with the fastest disk', [300, 10, 5], {}, 'n3'],
  ['no standby', [300, 10, 5, 1], { n4: { kind: 'learner' } }, 'n3'],
  ['nobody with two slow disks of three', [300, 200, 5], {}, undefined],
  ['a voter with two slow disks of five', [300, 300, 5, 4, 6], {}, 'n4'],
  ['nobody with two slow disks of four', [300, 300, 5, 4], {}, undefined],
  ['nobody if a disk of the majority is unknown', [300, undefined, 5], {}, undefined],
  ['nobody if a fast voter is behind', [300, 10, 5], { n2: { behind: true } }, undefined],
  ['nobody if a fast voter is stalled', [300, 10, 5], { n2: { stalled: true } }, undefined],
  ['nobody if a fast voter is unreachable', [300, 10, 5], { n2: { reachable: false } }, undefined],
  ['no voter with a full disk', [300, 10, 5], { n3: { lowSpace: true } }, 'n2'],
  ['no voter that would hand back', [300, 10, 5], { n1: { leaderRank: 0 }, n3: { leaderRank: 1 } }, 'n2'],
  ['nobody if the slow member cannot lead', [300, 10, 5, 5], { n1: { kind: 'learner' } }, undefined],
])('advises a transfer from the slow n1 to %s', (_, syncsMs, facts, target) => {
  const answering = syncsMs.map((ms, at) => ({
    status: { name: `n${at + 1}` },
    samples: { one: () => undefined, mean: (metric) => (metric.includes('sync') ? ms && ms / 1_000 : 0) },
  }))
  const cluster = { members: answering.map(({ status: { name } }) => voter(name, facts[name])) }
  const [{ what, remedy }] = disks({ answering, cluster })
  expect([what, /transfer-leader (\w+)/.exec(remedy)?.[1]]).toEqual([expect.stringContaining('n1 is slow'), target])
})

it.each([
  [900, undefined, 'the state takes 300 MiB, the log 20 MiB, and other files 580 MiB;'],
  [900, { stores: [] }, 'and other files, including those of other stores, 580 MiB;'],
  [undefined, undefined, 'the state takes 300 MiB, the log 20 MiB;'],
])('says what takes the space on a full disk (%#)', (usedMiB, catalog, text) => {
  const sizes = { free: 1, reserve: 64, used: usedMiB }
  const samples = { one: (name) => sizes[name.split('_')[2]] * 2 ** 20 || undefined, mean: () => undefined }
  const status = { name: 'n1', dbBytes: 300 * 2 ** 20, logBytes: 20 * 2 ** 20 }
  expect(disks({ answering: [{ status, samples }], catalog })[0].why).toContain(text)
})

it.each([
  [{ detail: 'no route', dns: true }, 1],
  [{ detail: 'DNS', dns: false }, 0],
  [{ detail: 'no route' }, 0],
])('reports a connection to a silent member only if its name is the cause: %j', (facts, count) => {
  const slow = [{ part: 'connection', member: 'n2', ...facts }]
  expect(slowness({ answering: [{ status: { name: 'n1', slow } }] })).toHaveLength(count)
})

it('an expired certificate of the command is the headline if no node responds', () => {
  const nodes = [{ endpoint: 'https://n1', failure: 'reset' }]
  const headlineAt = (nowMs) =>
    withoutAnyNode({ nodes, nowMs, ownCertificates: [{ name: '--cert', startsAtMs: 0, expiresAtMs: 1_000 }] })[0].what
  expect([headlineAt(999), headlineAt(1_000)].map((what) => /expired/.test(what))).toEqual([false, true])
})

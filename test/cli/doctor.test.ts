// Tests that `quorate doctor` identifies the cause in each simulated failure, and reports nothing for a healthy
// cluster.
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { diagnose } from '../../src/cli/doctor/findings.ts'
import { MetricSamples } from '../../src/cli/doctor/samples.ts'
import { countsOf, rowOf } from '../../src/cli/doctor/top.ts'
import { CertificateAuthority } from '../../src/server/tls/issue.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { ok, problem as problemStep, refusedEndpoint, ScriptedCluster } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

const NOW_MS = 1_800_000_000_000
const MiB = 1_048_576

const METRICS = {
  quorate_disk_free_bytes: 10_000 * MiB,
  quorate_disk_reserve_bytes: 64 * MiB,
  quorate_log_sync_seconds_sum: 10,
  quorate_log_sync_seconds_count: 10_000,
  quorate_event_loop_delay_seconds_sum: 1,
  quorate_event_loop_delay_seconds_count: 10_000,
  quorate_cache_bytes: 21 * MiB,
  quorate_cache_limit_bytes: 128 * MiB,
  quorate_cache_wanted_bytes: 100 * MiB,
  quorate_backup_interval_seconds: 86_400,
  quorate_backup_last_verified_timestamp_seconds: NOW_MS / 1_000 - 7_200,
  quorate_backup_last_success_timestamp_seconds: NOW_MS / 1_000 - 3_600,
}

const UNUSED = { used: 0, limit: 100, holders: [] }
const NO_DIAGNOSTICS = { leases: UNUSED, watches: UNUSED, expiringTokens: [] }

const member = (name, facts = {}) => {
  const steady = { kind: 'voter', role: 'follower', reachable: true, version: '0.13.0', supports: 9, waitsFor: null }
  return { name, url: `http://10.0.0.${name.slice(1)}:7700`, ...steady, ...facts }
}

/** Three healthy nodes, with the overrides of a scenario. */
function nodesWith({ cluster = {}, metrics = {}, node = {} } = {}) {
  const members = ['n1', 'n2', 'n3'].map((name) => member(name))
  const view = { clusterVersion: 9, tolerance: 1, difference: null, members, ...cluster }
  const nodeOf = (name) => {
    const lines = Object.entries({ ...METRICS, ...metrics[name] }).flatMap(([metric, value]) =>
      value === undefined ? [] : [`${metric} ${Number(value)}`],
    )
    const status = { name, leader: { name: 'n1', url: '' } }
    return {
      endpoint: `http://10.0.0.${name.slice(1)}:7700`,
      status,
      cluster: view,
      samples: new MetricSamples(lines.join('\n')),
      unready: {},
      ...node[name],
    }
  }
  return ['n1', 'n2', 'n3'].map(nodeOf)
}

const of = (situation) => diagnose(nodesWith(situation), NOW_MS).map(({ level, what }) => `${level}: ${what}`)

describe('space for a snapshot', () => {
  const NOTE = 'note: the disk of n3 has no space for a snapshot'
  const large = (name, sizeMiB) => ({ status: { name, leader: { name: 'n1', url: '' }, dbBytes: sizeMiB * MiB } })
  const withFree = (freeBytes, rest = {}) => ({
    metrics: { n3: { quorate_disk_free_bytes: freeBytes } },
    node: { n1: large('n1', 1_000), n3: large('n3', 1) },
    ...rest,
  })
  const receiving = { members: [member('n1'), member('n2'), member('n3', { snapshotBytes: 600 * MiB })] }

  it.each([
    ['is enough', withFree(1_032 * MiB), []],
    ['is missing for the largest state of any member', withFree(1_032 * MiB - 1), [NOTE]],
    ['includes the part that has arrived', withFree(432 * MiB, { cluster: receiving }), []],
    ['is missing for the rest', withFree(431 * MiB, { cluster: receiving }), [NOTE]],
    ['is unknown without the metric', withFree(undefined), []],
    [
      'is not needed by a single node',
      withFree(500 * MiB, { cluster: { members: [member('n3')] } }),
      ['note: there is only one voter'],
    ],
  ])('%s', (_, situation, expected) => {
    expect(of(situation)).toEqual(expected)
  })

  it.each([
    [['n1', 'n2', 'n3'], 3_000 * MiB, [expect.stringContaining('the state of the store big takes 3000 MiB')]],
    [['n1', 'n2', 'n3'], 1_500 * MiB, []],
    [['n1', 'n2', 'n3'], null, []],
    [['n1', 'n2'], 3_000 * MiB, []],
    [['n3'], 3_000 * MiB, []],
  ])('considers a store on %j with %s bytes', (machines, dbBytes, expected) => {
    const store = {
      name: 'big',
      health: 'healthy',
      problems: [],
      clusterVersion: null,
      leader: null,
      machines,
      dbBytes,
    }
    const findings = diagnose(nodesWith(withFree(2_000 * MiB)), NOW_MS, { stores: [store], isEnforced: false })
    expect(findings.map(({ why }) => why)).toEqual(expected)
  })

  it('does not hide a warning about slowness', () => {
    const warnings = [{ text: 'slow', topic: 'slowness', startup: false, count: 1, ageMs: 0 }]
    const diagnostics = { ...NO_DIAGNOSTICS, members: [{ name: 'n1', settings: {}, faults: [], warnings }] }
    const node = { n1: { ...large('n1', 1_000), diagnostics } }
    expect(of(withFree(500 * MiB, { node }))).toEqual([NOTE, expect.stringContaining('n1 logged a warning')])
  })
})

it('reports a snapshot that did not fit as a problem', () => {
  const faults = [{ kind: 'no-space-for-snapshot', reason: 'it does not fit' }]
  const diagnostics = { ...NO_DIAGNOSTICS, members: [{ name: 'n3', settings: {}, faults }] }
  expect(of({ node: { n1: { diagnostics } } })).toEqual([
    'problem: n3 cannot catch up, because its disk has no space for a snapshot',
  ])
})

it('finds nothing in a healthy cluster', () => {
  expect(of()).toEqual([])
})

it.each([
  [null, 'the cluster tolerates fewer failures while a voter is down'],
  [0, 'if one more voter fails, writes become unavailable'],
  [1, '1 more may fail'],
])('explains an unreachable voter if the reported tolerance is %s', (tolerance, why) => {
  const members = [member('n1'), member('n2'), member('n3', { reachable: false })]
  expect(diagnose(nodesWith({ cluster: { tolerance, members } }), NOW_MS)).toMatchObject([{ why }])
})

it.each([
  ['n3', 'it is running'],
  ['n4', 'start it'],
])('advises on the unreachable member %s by whether it responds to doctor', (name, advice) => {
  const members = [member('n1'), member('n2'), member(name, { reachable: false })]
  const [{ remedy }] = diagnose(nodesWith({ cluster: { members } }), NOW_MS)
  expect(remedy).toContain(advice)
})

const findingsWithRoom = (bytes) => {
  const room = { quorate_deletion_room_bytes: bytes }
  return diagnose(nodesWith({ metrics: { n1: room, n2: room } }), NOW_MS)
}

it('reports once that deletions are no longer retained', () => {
  expect(findingsWithRoom(MiB)).toEqual([])
  expect(findingsWithRoom(1_024)).toMatchObject([
    { what: 'deletions are no longer retained', remedy: expect.stringMatching('^quorate compact') },
  ])
})

it.each([1_024, 1_500_000])('names the space for retained versions if updates have left %i bytes', (room) => {
  const n1 = { quorate_retained_room_bytes: room, quorate_deletion_room_bytes: room }
  expect(diagnose(nodesWith({ metrics: { n1 } }), NOW_MS)).toMatchObject([
    { what: 'the space for retained versions is full' },
  ])
})

const leaderless = (name) => ({ status: { name, leader: null }, cluster: undefined })

const unseen = (code) => ({ what: 'metrics', code, reason: 'it says so' })

const seeing = (name, ...slow) => ({ status: { name, leader: { name: 'n1', url: '' }, slow } })
const slow = (part, member, detail = 'it says so') => ({ part, member, detail })

it.each([
  [
    'a slow disk once, although the leader and the metrics also show it',
    {
      node: { n1: seeing('n1', slow('replication', 'n2')), n2: seeing('n2', slow('disk')) },
      metrics: { n2: { quorate_log_sync_seconds_sum: 9_000 } },
    },
    ['problem: the disk of n2 is slow'],
  ],
  [
    'a member that stores nothing',
    { node: { n1: seeing('n1', slow('replication', 'n2')) } },
    ['problem: n2 does not keep up with n1'],
  ],
  ['slow apply', { node: { n3: seeing('n3', slow('apply')) } }, ['problem: n3 applies writes slowly']],
  [
    'a slow link once',
    { node: { n1: seeing('n1', slow('link', 'n3')), n3: seeing('n3', slow('link', 'n1')) } },
    ['note: the link between n1 and n3 is slow'],
  ],
  [
    'failed connections, except to members that are down',
    {
      node: {
        n1: seeing('n1', slow('connection', 'n2'), slow('connection', 'n4'), {
          ...slow('connection', 'n5'),
          dns: true,
        }),
      },
    },
    ['problem: n1 cannot connect to n2', 'problem: n1 cannot connect to n5'],
  ],
])('names %s', (_, situation, findings) => {
  expect(of(situation)).toEqual(findings)
})

it.each([
  [30, []],
  [900, Array(3).fill('use faster disks, preferably SSDs')],
])('blames no single one of three disks that all take %i ms per sync', (syncMs, remedies) => {
  const disk = { quorate_log_sync_seconds_sum: syncMs * 10 }
  const findings = diagnose(nodesWith({ metrics: { n1: disk, n2: disk, n3: disk } }), NOW_MS)
  expect(findings.map(({ remedy }) => remedy)).toEqual(remedies)
})

it('names an expired certificate of a node', async () => {
  const authority = await CertificateAuthority.create('CA')
  const validity = { from: new Date(0), to: new Date(1_000) }
  const server = createServer(await authority.issue({ name: 'n1', hosts: ['127.0.0.1'], ...validity }))
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => server.close())
  const url = `https://127.0.0.1:${server.address().port}`
  const ca = join(directoryWith({ 'ca.crt': authority.cert }), 'ca.crt')
  const { stdout, exitCode } = await run(['doctor', '--endpoints', url, '--ca', ca])
  expect([String(stdout), exitCode]).toEqual([expect.stringContaining(`the certificate of ${url} has expired`), 5])
})

describe('identifies the cause', () => {
  const away = [member('n1'), member('n2'), member('n3', { reachable: false })]
  const gone = { status: undefined, failure: 'connect ECONNREFUSED' }
  const forgotten = { process_start_time_seconds: 1, quorate_backup_last_verified_timestamp_seconds: 0 }
  const four = ['n1', 'n2', 'n3', 'n4'].map((name) => member(name))
  it.each([
    ['a full disk', { metrics: { n2: { quorate_disk_free_bytes: 10 * MiB } } }, ['problem: the disk of n2 is full']],
    [
      'two clusters behind one list of endpoints',
      { node: { n3: { status: { name: 'n3', clusterId: 'b', leader: { name: 'n3', url: '' } } } } },
      [expect.stringMatching(/^problem: the endpoints belong to 2 clusters: n1, n2 \(cluster .*\); n3 \(cluster b\)/)],
    ],
    [
      'a slow disk',
      { metrics: { n3: { quorate_log_sync_seconds_sum: 900 } } },
      ['problem: the disk of n3 is slow: 90 ms per sync'],
    ],
    [
      'a disk that does not sync',
      { metrics: { n1: { quorate_log_sync_seconds_sum: 0.1 } } },
      ['note: the disk of n1 syncs suspiciously fast'],
    ],
    [
      'a link that works one way',
      { node: { n3: { status: { name: 'n3', leader: null } } } },
      ['problem: n3 knows no leader, but other nodes do'],
    ],
    [
      'an unreachable member',
      { cluster: { tolerance: 0, members: away }, node: { n3: gone } },
      ['problem: n3 is unreachable'],
    ],
    [
      'an unreachable member, reported once if the endpoint says localhost',
      {
        cluster: {
          tolerance: 0,
          members: away.map((one) => ({ ...one, url: `http://127.0.0.1:77${one.name.slice(1)}0` })),
        },
        node: { n3: { ...gone, endpoint: 'http://localhost:7730' } },
      },
      ['problem: n3 is unreachable'],
    ],
    [
      'an unreachable member that wrote the backups',
      {
        cluster: { tolerance: 0, members: away },
        node: { n3: { ...gone, samples: undefined } },
        metrics: { n1: forgotten, n2: forgotten },
      },
      ['problem: n3 is unreachable', 'note: the age of the last backup is unknown'],
    ],
    [
      'a port that is closed',
      { node: { n2: gone } },
      ['problem: http://10.0.0.2:7700 does not respond', 'note: n2 was not examined'],
    ],
    [
      'a port that is closed, on a node whose report another node has collected',
      { node: { n2: { failure: gone.failure } }, metrics: { n2: { quorate_disk_free_bytes: 10 * MiB } } },
      ['problem: http://10.0.0.2:7700 does not respond', 'problem: the disk of n2 is full'],
    ],
    [
      'a node that requires a token',
      { node: { n2: { status: undefined, failure: 'a valid token is needed', refusal: 'UNAUTHENTICATED' } } },
      ['problem: http://10.0.0.2:7700 responds, but did not return its status', 'note: n2 was not examined'],
    ],
    [
      'a token that may not see the metrics',
      { node: { n2: { samples: undefined, unseen: [unseen('PERMISSION_DENIED')] } } },
      ['problem: n2 did not return its metrics, so its disk, certificate, load and backups were not checked'],
    ],
    [
      'an address of another network, as seen from a container',
      { node: { n2: { ...gone, isAdvertised: true } } },
      ['note: n2 is running, but http://10.0.0.2:7700 is unreachable from this machine', 'note: n2 was not examined'],
    ],
    [
      'a cache that is too small',
      { metrics: { n1: { quorate_cache_wanted_bytes: 300 * MiB } } },
      ['note: the cache of n1 is too small for its keys'],
    ],
    [
      'an even number of voters',
      { cluster: { members: four } },
      ['note: n4 was not examined', 'note: there are 4 voters'],
    ],
    [
      'an unreachable member during an upgrade',
      {
        cluster: {
          members: [
            ...['n1', 'n2'].map((name) => member(name, { supports: 10 })),
            { ...away[2], version: null, supports: null },
          ],
        },
      },
      ['problem: n3 is unreachable'],
    ],
    [
      'different releases',
      { cluster: { members: ['0.10.0', '0.9.0', '0.9.0'].map((version, at) => member(`n${at + 1}`, { version })) } },
      ['note: the members run 0.9.0 and 0.10.0'],
    ],
    [
      'an unfinished upgrade',
      { cluster: { members: ['n1', 'n2', 'n3'].map((name) => member(name, { supports: 10 })) } },
      ['note: the upgrade is not finished'],
    ],
    [
      'a certificate that expires',
      { metrics: { n2: { quorate_tls_certificate_expiry_timestamp_seconds: NOW_MS / 1_000 + 3 * 86_400 } } },
      ['problem: the certificate of n2 expires in 3 days'],
    ],
    [
      'states that differ',
      { cluster: { difference: 'The state of n3 is wrong.' } },
      ['problem: the states of the members have diverged'],
    ],
    [
      'a change of voters that waits',
      { cluster: { change: 'n2 has not stored it' } },
      ['note: the voters are changing'],
    ],
    [
      'a busy machine',
      { metrics: { n1: { quorate_event_loop_delay_seconds_sum: 2_000 } } },
      ['problem: n1 is overloaded: its event loop delay is 200 ms'],
    ],
    [
      'an address that clients cannot use',
      { cluster: { members: [member('n1', { url: 'http://127.0.0.1:7700' }), member('n2'), member('n3')] } },
      ['problem: n1 advertises http://127.0.0.1:7700'],
    ],
    [
      'a place for backups that has been away for two hours',
      {
        metrics: Object.fromEntries(
          ['n1', 'n2', 'n3'].map((name) => [
            name,
            { quorate_backup_last_success_timestamp_seconds: NOW_MS / 1_000 - 7_200 },
          ]),
        ),
      },
      ['problem: the latest writes are not in the backups'],
    ],
    [
      'old backups',
      {
        metrics: Object.fromEntries(
          ['n1', 'n2', 'n3'].map((name) => [name, { quorate_backup_last_verified_timestamp_seconds: 1 }]),
        ),
      },
      ['problem: the last backup is too old'],
    ],
  ])('of %s', (_name, situation, expected) => {
    expect(of(situation)).toEqual(expected)
  })

  it('and suggests a setting that the node accepts', () => {
    const [finding] = diagnose(nodesWith({ metrics: { n1: { quorate_cache_wanted_bytes: 3_000 * MiB } } }), NOW_MS)
    expect(finding.remedy).toBe('start it with --cache-size 1024MiB')
    const full = { quorate_cache_limit_bytes: 1_024 * MiB, quorate_cache_wanted_bytes: 3_000 * MiB }
    expect(of({ metrics: { n1: full } })).toEqual([])
  })

  it.each([
    [60, 'note: the age of the last backup is unknown'],
    [3_600, 'problem: the age of the last backup is unknown'],
  ])('of a missing backup, %i seconds after startup', (seconds, expected) => {
    const unknown = {
      process_start_time_seconds: NOW_MS / 1_000 - seconds,
      quorate_backup_last_verified_timestamp_seconds: 0,
    }
    expect(of({ metrics: { n1: unknown, n2: unknown, n3: unknown } })).toEqual([expected])
  })

  it('of a restart during an outage of the backup destination', () => {
    const restarted = {
      process_start_time_seconds: NOW_MS / 1_000 - 60,
      quorate_backup_last_verified_timestamp_seconds: undefined,
      quorate_backup_last_success_timestamp_seconds: undefined,
    }
    expect(of({ metrics: { n1: restarted, n2: { ...restarted, quorate_backup_failing: 1 }, n3: restarted } })).toEqual([
      'problem: the age of the last backup is unknown',
      'problem: the last scheduled backup failed on n2',
    ])
    expect(of({ metrics: { n2: { quorate_backup_failing: 1 } } })).toEqual([
      'note: the last scheduled backup failed on n2',
    ])
  })

  it.each([
    [60, ['problem: a part of the backups was missing or damaged']],
    [7_200, ['note: a part of the backups was missing or damaged']],
    [100_000, []],
  ])('of a gap in the backups that was found %i seconds ago', (seconds, expected) => {
    const n2 = { quorate_backup_last_gap_timestamp_seconds: NOW_MS / 1_000 - seconds }
    expect(of({ metrics: { n2 } })).toEqual(expected)
  })

  it('of a gap that leaves no usable backup', () => {
    const lost = { quorate_backup_last_verified_timestamp_seconds: 0, quorate_backup_last_success_timestamp_seconds: 0 }
    const n2 = { ...lost, quorate_backup_last_gap_timestamp_seconds: NOW_MS / 1_000 - 5 }
    expect(of({ metrics: { n1: lost, n2, n3: lost } })).toEqual([
      'problem: a part of the backups was missing or damaged',
    ])
  })

  it('of a cluster without a quorum', () => {
    expect(of({ node: { n1: leaderless('n1'), n2: leaderless('n2'), n3: gone } })).toEqual([
      'problem: http://10.0.0.3:7700 does not respond',
      'note: n3 was not examined',
      'problem: there is no leader',
    ])
  })

  it('of a cluster that is down, with the reason for each endpoint', () => {
    const [finding] = diagnose([{ endpoint: 'http://a', failure: 'connect ECONNREFUSED' }], NOW_MS)
    expect(finding).toMatchObject({ what: 'no node responds', why: 'http://a: connect ECONNREFUSED' })
  })
})

/** A node whose metrics change between two samples. */
async function scripted(...responses) {
  const cluster = await ScriptedCluster.start(['n1'])
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  const usual = ok()
  cluster.script((request, response, socket) => {
    if (request.url !== '/metrics') return usual(request, response, socket)
    const answer = responses.length > 1 ? responses.shift() : responses[0]
    if (typeof answer === 'string') response.writeHead(200, { 'content-type': 'text/plain' }).end(answer)
    else answer(request, response, socket)
  })
  return (...args) => run([...args, '--endpoints', cluster.endpoints[0]])
}

const late = (sum, count) =>
  `quorate_event_loop_delay_seconds_sum ${sum}\nquorate_event_loop_delay_seconds_count ${count}`

it('samples twice and judges only current behavior', async () => {
  const quorate = await scripted(late(1, 1_000_000), late(11, 1_000_100))
  const { stdout, exitCode } = await quorate('doctor')
  expect(stdout.toString()).toContain('n1 is overloaded: its event loop delay is 100 ms')
  expect(exitCode).toBe(1)
})

it('a support bundle lists what it is missing', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-doctor-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const quorate = await scripted(problemStep('PERMISSION_DENIED'))
  const { stdout } = await quorate('support', 'bundle', join(directory, 'a.gz'), '--json')
  expect(JSON.parse(stdout.toString())).toMatchObject({
    nodes: 2,
    answering: 1,
    missing: [expect.stringContaining('n1 did not return its metrics'), expect.stringContaining('n2 was not examined')],
  })
})

it('nodes that require a token are not reported as unreachable', async () => {
  const cluster = await ScriptedCluster.start(['n1'])
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  cluster.script(problemStep('UNAUTHENTICATED'))
  const doctor = await run(['doctor', '--endpoints', cluster.endpoints[0]])
  expect(doctor).toMatchObject({ exitCode: 1 })
  expect(doctor.stdout.toString()).toMatch(/responds, but did not return its status[^]*--token-file/)
  expect(await run(['top', '--endpoints', cluster.endpoints[0]])).toMatchObject({ exitCode: 1 })
})

it('a remedy for a denied token does not use that token', () => {
  const reason = 'An administrator can grant it with quorate auth role NAME.'
  const nodes = nodesWith({ node: { n1: { unseen: [{ what: 'metrics', code: 'PERMISSION_DENIED', reason }] } } })
  const [{ why }] = diagnose(nodes, NOW_MS, undefined, [], { tokenFile: import.meta.filename })
  expect(why).toContain('quorate auth role NAME --token-file FILE')
})

const delays = (sum, count, before) => new MetricSamples(`delay_sum ${sum}\ndelay_count ${count}`, before)

describe('the mean of a histogram', () => {
  it('covers the interval between two samples', () => {
    expect(delays(28_810, 1_100, delays(28_800, 1_000)).mean('delay')).toBe(0.1)
    expect(delays(50, 100, delays(28_800, 1_000)).mean('delay')).toBe(0.5)
  })

  it('does not mix two nodes behind one address', () => {
    const other = new MetricSamples('process_start_time_seconds 1\ndelay_sum 1\ndelay_count 900')
    expect(delays(500, 1_000, other).mean('delay')).toBe(0.5)
  })

  it('falls back to the lifetime mean, and is undefined with too few observations', () => {
    expect(delays(50, 100, delays(49, 99)).mean('delay')).toBe(0.5)
    expect(delays(1, 3).mean('delay')).toBeUndefined()
  })
})

const busyNode = (cpuSeconds, syncs) => ({
  endpoint: 'http://n1',
  status: { name: 'n1', role: 'leader' },
  samples: new MetricSamples(`process_cpu_seconds_total ${cpuSeconds}\nquorate_log_sync_seconds_count ${syncs}`),
})
const rowAfter = (before, now) => rowOf(now, countsOf(before, 0), countsOf(now, 2_000))

it('top counts the items of batches, and not the batches', () => {
  const batches = 'quorate_http_requests_total{route="/v1/batch",method="POST",code="OK"} 2'
  const items = 'quorate_batch_items_total{access="read"} 30\nquorate_batch_items_total{access="write"} 7'
  expect(countsOf({ samples: new MetricSamples(`${batches}\n${items}`) }, 0)).toMatchObject({ reads: 30, writes: 7 })
})

it('top counts the calls of etcd clients, but no health checks', () => {
  const routes = ['/v3/{call}', '/etcdserverpb.KV/Txn', '/v3lockpb.Lock/Lock', '/v3electionpb.Election/Resign']
  const lines = [...routes, '/grpc.health.v1.Health/Check', '/version'].map(
    (route) => `quorate_http_requests_total{route="${route}",method="POST",code="OK"} 1`,
  )
  expect(countsOf({ samples: new MetricSamples(lines.join('\n')) }, 0).writes).toBe(routes.length)
})

it('top shows no rates for a node that has just restarted', () => {
  expect(rowAfter(busyNode(100, 50), busyNode(101, 51)).slice(5, 7)).toEqual(['0.0 ms', '50 %'])
  expect(rowAfter(busyNode(100, 50), busyNode(1, 5)).slice(5, 7)).toEqual([null, null])
})

it('commands exit with 5 if no node responds, and with 1 if the bundle cannot be written', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-doctor-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const endpoints = ['--endpoints', await refusedEndpoint()]
  const bundle = (file) => run(['support', 'bundle', join(directory, file), ...endpoints])
  expect(await run(['doctor', ...endpoints])).toMatchObject({ exitCode: 5 })
  expect(await run(['top', ...endpoints])).toMatchObject({
    exitCode: 5,
    stderr: expect.stringMatching(/^error: no node responds: /),
  })
  expect(await bundle('bundle.gz')).toMatchObject({ exitCode: 5 })
  const { exitCode, stderr } = await bundle('none/bundle.gz')
  expect(exitCode).toBe(1)
  expect(stderr).toMatch(/^error: \S+ cannot be written: ENOENT/m)
})

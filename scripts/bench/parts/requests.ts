// Measures the throughput of common single-key requests, each against its counterpart on etcd, and optionally against
// another build of Quorate.
import { rangeCell, ratio, whole } from '../format.ts'
import type { GoLoadOptions } from '../load/go-load.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import type { WrkOptions } from '../load/wrk.ts'
import { mainThreadCpu, Results } from './comparison/results.ts'
import { Comparison, warmUpSeconds, type Sample, type WarmUp, type Workload } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import { storesOf, type BenchContext, type Part, type PartResult, type Table } from './part.ts'

const CALLERS = 256
const PROXY = { 'X-Forwarded-For': '203.0.113.7', 'X-Request-Id': '3f2b8c1e-6a4d-4e0b-9c57-d1a8e5f60b92' }
const METADATA = Object.entries(PROXY).flat()
/** Keys with a TTL are separate from the others, so that they do not change the cost of the other requests. */
const LEASED = 'lease/'

interface Request {
  readonly id: string
  readonly name: string
  /** Quorate's request. Without it, Quorate gets the same call as etcd. */
  readonly http?: Pick<WrkOptions, 'kind' | 'query' | 'headers' | 'prefix'>
  /** The call of the Go client. Requests that share this object share the measurement of etcd. */
  readonly call: Pick<GoLoadOptions, 'op' | 'headers' | 'prefix'>
}

const PUT = { op: 'put' } as const
const GET = { op: 'get' } as const

const REQUESTS: readonly Request[] = [
  { id: 'http-put', name: 'PUT', http: { kind: 'put' }, call: PUT },
  {
    id: 'proxied-put',
    name: 'PUT with proxy headers',
    http: { kind: 'put', headers: PROXY },
    call: { op: 'put', headers: METADATA },
  },
  {
    id: 'conditional-put',
    name: 'PUT with If-Match',
    http: { kind: 'put', headers: { 'If-Match': '*' } },
    call: { op: 'put-if-exists' },
  },
  {
    id: 'ttl-put',
    name: 'PUT with a TTL',
    http: { kind: 'put', query: '?ttl=1h', prefix: LEASED },
    call: { op: 'put-with-lease', prefix: LEASED },
  },
  { id: 'http-get', name: 'GET', http: { kind: 'get' }, call: GET },
  {
    id: 'proxied-get',
    name: 'GET with proxy headers',
    http: { kind: 'get', headers: PROXY },
    call: { op: 'get', headers: METADATA },
  },
  {
    id: 'stale-get',
    name: 'Stale GET',
    http: { kind: 'get', query: '?consistency=stale' },
    call: { op: 'get-serializable' },
  },
  { id: 'grpc-put', name: "Put through etcd's Go client", call: PUT },
  { id: 'grpc-get', name: "Get through etcd's Go client", call: GET },
]

export const REQUEST_IDS = REQUESTS.map(({ id }) => id)

/** The order of the measurements, which keeps those that are compared with each other close in time. */
const ORDER: readonly string[] = [
  'grpc-get',
  'http-get',
  'proxied-get',
  'stale-get',
  'grpc-put',
  'http-put',
  'proxied-put',
  'conditional-put',
  'ttl-put',
]

const NOTES = [
  `Proxy headers are ${Object.keys(PROXY).join(' and ')}. etcd receives them as gRPC metadata.`,
  'The conditional PUT sends "If-Match: *". etcd runs a transaction that puts the key if its create revision is above 0. Every condition holds.',
  'The PUT with a TTL gives each key its own expiry. etcd attaches the key to a lease that was granted beforehand, which is less work: a lease for each key would need a second call.',
  'The stale GET is compared with a serializable get. All requests go to the leader.',
  'A measurement counts only if no request failed, and if the revision advanced by at least the number of writes.',
]

/** The trials are those of Quorate, etcd and the baseline, in this order. */
type Row = Request & Workload

const WARM_UP: WarmUp = { operations: 50_000, perSecond: 8_000 }

export const requests: Part = {
  name: 'requests',
  runs: 'always',
  budgetSeconds: (context) =>
    storesOf(context) *
    (5 + context.requests.length * (warmUpSeconds(context, WARM_UP) + context.rounds * (context.seconds + 1.1))),
  summary: `PUT and GET with proxy headers, conditions, TTLs, stale reads and etcd's Go client, ${CALLERS} callers`,
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES })
  try {
    const rows = (await startRows(testbed)).filter(({ id }) => context.requests.includes(id))
    const comparison = new Comparison(context, 'requests', testbed)
    const ordered = rows.toSorted((a, b) => ORDER.indexOf(a.id) - ORDER.indexOf(b.id))
    await comparison.run(ordered, { warmUp: WARM_UP, hasLeadIn: true })
    const results = new Results(comparison.samples)
    const title = `${CALLERS} callers, ${whole(BENCH_KEYS)} keys, ${BENCH_VALUE_BYTES}-byte values`
    const caption =
      "PUT and GET favour Quorate, because wrk sends them over HTTP and needs less of the shared CPU than etcd's Go client."
    const tables = [{ ...results.rateTable(title, ['Quorate', 'etcd'], rows), caption }, cpuTable(results, rows)]
    tables.push(...results.baselineTables(context.baseline, rows))
    return {
      title: 'Requests',
      tables,
      ...comparison.summary([...NOTES, ...ttlNotes(results, rows)]),
    }
  } finally {
    await testbed.stop()
  }
}

async function startRows(testbed: Testbed): Promise<Row[]> {
  const { ours, etcd, baseline } = await testbed.startStores()
  const onEtcd = new Map(REQUESTS.map(({ call }) => [call, testbed.go(etcd, { ...call, clients: CALLERS })]))
  return REQUESTS.map((request) => {
    const { http, call } = request
    const [first, third] = [ours, baseline].map((subject) =>
      http === undefined
        ? testbed.go(subject, { ...call, clients: CALLERS })
        : testbed.wrk(subject, { ...http, connections: CALLERS }),
    )
    return Object.assign({ trials: [first, onEtcd.get(call), third] }, request)
  })
}

function ttlNotes(results: Results, rows: readonly Row[]): string[] {
  const [withTtl, bare] = ['ttl-put', 'http-put'].map((wanted) => rows.find(({ id }) => id === wanted)?.trials ?? [])
  return withTtl!.flatMap((trial, at) => {
    const share = rangeCell(results.ratio(trial, bare![at]), ratio)
    return share === '' ? [] : [`${trial!.subject.name}: a PUT with a TTL has ${share} of the rate of a bare PUT.`]
  })
}

const generator = ({ result }: Sample): number => result.generatorCpu / result.operations

const cpuTable = (results: Results, rows: readonly Row[]): Table => ({
  title: 'CPU µs per operation, in detail',
  isDetail: true,
  head: ['', "Main thread of Quorate's leader", "Quorate's load generator", "etcd's load generator"],
  rows: rows.map(({ name, trials: [ours, etcd] }) => [
    name,
    results.cpuCell(ours, mainThreadCpu),
    results.cpuCell(ours, generator),
    results.cpuCell(etcd, generator),
  ]),
})

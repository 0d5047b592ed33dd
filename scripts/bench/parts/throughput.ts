// Measures the two extremes of concurrency: the throughput of the TypeScript client, which batches the calls of many
// callers, and the latency of a single client that sends one request at a time.
import { rangeCell, ratio, twoPlaces, whole } from '../format.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { medianLatencyMs, Results } from './comparison/results.ts'
import { Comparison, warmUpSeconds, type RoundOptions, type Workload } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import { storesOf, type BenchContext, type Part, type PartResult, type Table } from './part.ts'

const CALLERS = 1_000
/** More concurrent transactions would only queue. */
const TXN_CALLERS = 16
const TXN_PUTS = 128

const BATCHED: RoundOptions = { warmUp: { operations: 100_000, perSecond: 15_000 }, hasLeadIn: true }
/** A median latency does not depend on the first moments of a run. */
const SINGLE: RoundOptions = { warmUp: { operations: 5_000, perSecond: 750 }, hasLeadIn: false }

export const throughput: Part = {
  name: 'throughput',
  runs: 'by name',
  budgetSeconds: (context) =>
    storesOf(context) *
    (5 +
      3 * warmUpSeconds(context, BATCHED.warmUp) +
      2 * warmUpSeconds(context, SINGLE.warmUp) +
      5 * context.rounds * (context.seconds + 1.5)),
  summary: `the TypeScript client with ${whole(CALLERS)} callers, and the latency of a single HTTP client`,
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES })
  try {
    const { ours, etcd, baseline } = await testbed.startStores()
    const batched = (name: string, kind: 'put' | 'get' | 'txn', callers: number): Workload => ({
      name: `${name}, ${whole(callers)} callers`,
      trials: [
        testbed.client(ours, { kind, callers, batch: TXN_PUTS }),
        testbed.go(etcd, { op: kind, clients: callers, batch: TXN_PUTS }),
        testbed.client(baseline, { kind, callers, batch: TXN_PUTS }),
      ],
    })
    const single = (kind: 'put' | 'get'): Workload => ({
      name: `${kind.toUpperCase()}, one caller`,
      trials: [testbed.wrk(ours, { kind, connections: 1 }), testbed.go(etcd, { op: kind, clients: 1 })],
    })
    const [put, get] = [batched('Put', 'put', CALLERS), batched('Get', 'get', CALLERS)]
    const txn = batched(`Puts in transactions of ${TXN_PUTS}`, 'txn', TXN_CALLERS)
    const [onePut, oneGet] = [single('put'), single('get')]
    const comparison = new Comparison(context, 'throughput', testbed)
    await comparison.run([put, txn, get], BATCHED)
    await comparison.run([onePut, oneGet], SINGLE)
    const results = new Results(comparison.samples)
    return {
      title: 'The TypeScript client, and a single client',
      tables: [
        results.rateTable("The TypeScript client, against etcd's Go client", ['Quorate', 'etcd'], [put, txn, get]),
        ...results.baselineTables(context.baseline, [put, txn, get]),
        latencyTable(results, [onePut, oneGet]),
      ],
      ...comparison.summary(),
    }
  } finally {
    await testbed.stop()
  }
}

const latencyTable = (results: Results, workloads: readonly Workload[]): Table => ({
  title: 'Median latency of one caller: Quorate over HTTP, etcd with its Go client',
  head: ['', 'Quorate, ms', 'CPU µs', 'etcd, ms', 'CPU µs', 'etcd / Quorate'],
  rows: workloads.map(({ name, trials }) => [
    name,
    ...trials.flatMap((trial) => [
      rangeCell(results.summary(trial, medianLatencyMs), twoPlaces),
      results.cpuCell(trial, ({ serverCpu }) => serverCpu),
    ]),
    rangeCell(results.ratio(trials[1], trials[0], medianLatencyMs), ratio),
  ]),
})

// Measures the two extremes of concurrency: the throughput of the TypeScript client, which batches the calls of many
// callers, and the latency of a single client that sends one request at a time.
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { medianLatencyMs, rangeCell, reached, Results, twoPlaces, whole } from './comparison/results.ts'
import { Comparison, secondsPerTrial } from './comparison/rounds.ts'
import type { RoundOptions, Workload } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import type { BenchContext, Part, PartResult, Table } from './part.ts'

const CALLERS = 1_000
/** More concurrent transactions would only queue. */
const TXN_CALLERS = 16
const TXN_PUTS = 128
/** Additional time to start the generator with the TypeScript client, and for its longer lead-in. */
const CLIENT_START_SECONDS = 2

const batchedOptions = ({ seconds }: BenchContext): RoundOptions => ({ warmUpSeconds: seconds, hasLeadIn: true })
/** A median latency does not depend on the first moments of a run. */
const singleOptions = ({ seconds }: BenchContext): RoundOptions => ({ warmUpSeconds: seconds, hasLeadIn: false })

export const throughput: Part = {
  name: 'throughput',
  runs: 'default',
  summary: `the TypeScript client with ${whole(CALLERS)} callers, and the latency of a single HTTP client`,
  estimateSeconds: (context) =>
    12 +
    (context.etcd ? 2 : 1) *
      (3 * secondsPerTrial(context, batchedOptions(context)) + 2 * secondsPerTrial(context, singleOptions(context))) +
    3 * (context.rounds + 1) * CLIENT_START_SECONDS,
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES })
  try {
    const ours = await testbed.start(context.quorate, 'quorate')
    const etcd = await testbed.start(context.etcd, 'etcd')
    const batched = (name: string, kind: 'put' | 'get' | 'txn', callers: number): Workload => ({
      name: `${name}, ${whole(callers)} callers`,
      trials: [
        testbed.client(ours, { kind, callers, batch: TXN_PUTS }),
        testbed.go(etcd, { op: kind, clients: callers, batch: TXN_PUTS }),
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
    await comparison.run([put, txn, get], batchedOptions(context))
    await comparison.run([onePut, oneGet], singleOptions(context))
    const results = new Results(comparison.samples)
    return {
      title: 'The TypeScript client, and a single client',
      tables: [
        results.rateTable("The TypeScript client, against etcd's Go client", ['Quorate', 'etcd'], [put, txn, get]),
        latencyTable(results, [onePut, oneGet]),
      ],
      charts: [],
      goals: [
        ...reached('client-put', results.ratio(put.trials[0], put.trials[1])),
        ...reached('client-put-txn', results.ratio(put.trials[0], txn.trials[1])),
        ...reached('client-get', results.ratio(get.trials[0], get.trials[1])),
        ...reached('one-client-put', results.ratio(onePut.trials[1], onePut.trials[0], medianLatencyMs)),
        ...reached('one-client-get', results.ratio(oneGet.trials[1], oneGet.trials[0], medianLatencyMs)),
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
    rangeCell(results.ratio(trials[1], trials[0], medianLatencyMs), twoPlaces),
  ]),
})

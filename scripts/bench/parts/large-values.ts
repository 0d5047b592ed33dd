// Measures GET and PUT throughput with values of 256 KiB.
import { Results } from './comparison/results.ts'
import { Comparison, warmUpSeconds, type WarmUp, type Workload } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import { storesOf, type BenchContext, type Part, type PartResult } from './part.ts'

const DATA = { keys: 256, valueBytes: 256 * 1024 }
/** Few callers saturate a store with values of this size. */
const CALLERS = 16

const GETS: WarmUp = { operations: 10_000, perSecond: 2_500 }
const PUTS: WarmUp = { operations: 500, perSecond: 150 }

export const largeValues: Part = {
  name: 'large-values',
  runs: 'default',
  budgetSeconds: (context) =>
    storesOf(context) *
    (8 + warmUpSeconds(context, GETS) + warmUpSeconds(context, PUTS) + context.rounds * (2 * context.seconds + 2)),
  summary: 'GET and PUT of 256 KiB values',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, DATA)
  try {
    const { ours, etcd, baseline } = await testbed.startStores()
    const workload = (kind: 'put' | 'get'): Workload => ({
      name: `${kind.toUpperCase()} of 256 KiB`,
      trials: [
        testbed.wrk(ours, { kind, connections: CALLERS }),
        testbed.go(etcd, { op: kind, clients: CALLERS, connections: CALLERS }),
        testbed.wrk(baseline, { kind, connections: CALLERS }),
      ],
    })
    const [get, put] = [workload('get'), workload('put')]
    const comparison = new Comparison(context, 'large-values', testbed)
    // All reads come first, because the puts leave compactions behind.
    await comparison.run([get], { warmUp: GETS, hasLeadIn: false })
    await comparison.run([put], { warmUp: PUTS, hasLeadIn: false, settles: true })
    const results = new Results(comparison.samples)
    const tables = [
      {
        ...results.rateTable(`${CALLERS} callers, ${DATA.keys} keys`, ['Quorate', 'etcd'], [get, put]),
        caption: 'Quorate is driven by wrk, and etcd by its Go client.',
      },
      ...results.baselineTables(context.baseline, [get, put]),
    ]
    return { title: 'Large values', tables, ...comparison.summary() }
  } finally {
    await testbed.stop()
  }
}

// Measures GET and PUT throughput with values of 256 KiB.
import { Results } from './comparison/results.ts'
import { Comparison, secondsPerTrial } from './comparison/rounds.ts'
import type { RoundOptions, Workload } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

const DATA = { keys: 256, valueBytes: 256 * 1024 }
/** Few callers saturate a store with values of this size. */
const CALLERS = 16
/** Estimated time for a store to finish its background work after a run of puts. */
const SETTLE_SECONDS = 2

const optionsOf = ({ seconds }: BenchContext): RoundOptions => ({ warmUpSeconds: seconds, hasLeadIn: false })

export const largeValues: Part = {
  name: 'large-values',
  runs: 'default',
  summary: 'GET and PUT of 256 KiB values',
  estimateSeconds: (context) =>
    (context.etcd ? 2 : 1) *
    (10 + 2 * secondsPerTrial(context, optionsOf(context)) + (context.rounds + 1) * SETTLE_SECONDS),
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, DATA)
  try {
    const ours = await testbed.start(context.quorate, 'quorate')
    const etcd = await testbed.start(context.etcd, 'etcd')
    const workload = (kind: 'put' | 'get'): Workload => ({
      name: `${kind.toUpperCase()} of 256 KiB`,
      trials: [
        testbed.wrk(ours, { kind, connections: CALLERS }),
        testbed.go(etcd, { op: kind, clients: CALLERS, connections: CALLERS }),
      ],
    })
    const [get, put] = [workload('get'), workload('put')]
    const comparison = new Comparison(context, 'large-values', testbed)
    // All reads come first, because the puts leave compactions behind.
    await comparison.run([get], optionsOf(context))
    await comparison.run([put], { ...optionsOf(context), settles: true })
    const table = new Results(comparison.samples).rateTable('Throughput', ['Quorate', 'etcd'], [get, put])
    const notes = [`${DATA.keys} keys and ${CALLERS} callers. Quorate is driven by wrk, etcd by its Go client.`]
    return { title: 'Large values', tables: [table], charts: [], goals: [], ...comparison.summary(notes) }
  } finally {
    await testbed.stop()
  }
}

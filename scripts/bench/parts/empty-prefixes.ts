// Measures deletions of empty prefixes on one node. They do almost no work, so they show the cost of admitting a range.
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { Results } from './comparison/results.ts'
import { Comparison, warmUpSeconds, type WarmUp } from './comparison/rounds.ts'
import { Testbed } from './comparison/testbed.ts'
import { storesOf, type BenchContext, type Part, type PartResult } from './part.ts'

const CALLERS = 64
const WARM_UP: WarmUp = { operations: 50_000, perSecond: 5_000 }

export const emptyPrefixes: Part = {
  name: 'empty-prefixes',
  runs: 'by name',
  budgetSeconds: (context) =>
    storesOf(context) * (5 + warmUpSeconds(context, WARM_UP) + context.rounds * (context.seconds + 3)),
  summary: `deletions of empty prefixes on one node, ${CALLERS} callers`,
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES })
  try {
    const builds = [
      await testbed.start(context.quorate, 'quorate', 1),
      await testbed.start(context.baseline, 'quorate', 1),
    ]
    const trials = builds.map((build) => testbed.client(build, { kind: 'delete-empty-prefix', callers: CALLERS }))
    const rows = [{ name: `Delete an empty prefix, ${CALLERS} callers`, trials }]
    const comparison = new Comparison(context, 'empty-prefixes', testbed)
    await comparison.run(rows, { warmUp: WARM_UP, hasLeadIn: true })
    const columns = ['Quorate', context.baseline?.name ?? 'Baseline'] as const
    const results = new Results(comparison.samples)
    const tables = [
      results.rateTable('The TypeScript client and one node', columns, rows),
      ...results.baselineTables(context.baseline, [{ name: rows[0]!.name, trials: [trials[0], undefined, trials[1]] }]),
    ]
    return { title: 'Empty prefixes', tables, ...comparison.summary() }
  } finally {
    await testbed.stop()
  }
}

// Measures the fixed costs of a cluster with almost no data: CPU time and memory while it is idle, and the start of a
// node.
import { setTimeout as pause } from 'node:timers/promises'
import { request } from 'undici'
import { mebibytes, onePlace, rangeCell } from '../format.ts'
import { anonymousBytes, cpuMicros } from '../measure.ts'
import { summarize } from '../statistics.ts'
import type { System } from '../systems/system.ts'
import { Testbed, type Subject } from './comparison/testbed.ts'
import { restartRows } from './listings.ts'
import { storesOf, type BenchContext, type Part, type PartResult } from './part.ts'
import { withRatioColumn } from './ratio-column.ts'

/** V8 shrinks its heap some seconds after a start. That is not part of the idle cost. */
const SETTLE_MS = 12_000
/** A measurement lasts this multiple of `--seconds`, because the kernel counts CPU time in ticks of 10 ms. */
const DURATION_FACTOR = 4
const SLOW_HEARTBEAT = ['--heartbeat-ms', '100', '--election-timeout-ms', '400']

export const idle: Part = {
  name: 'idle',
  runs: 'default',
  budgetSeconds: (context) =>
    SETTLE_MS / 1_000 +
    DURATION_FACTOR * context.rounds * context.seconds +
    (storesOf(context) + 1) * (2 + 0.5 * context.rounds),
  summary: 'CPU time and memory of an idle cluster; the start of a node',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const testbed = new Testbed(context, { keys: 100, valueBytes: 128 })
  const stores = testbed.subjects
  try {
    await testbed.startStores()
    const start: System['start'] = (dir, options) => context.quorate.start(dir, { ...options, flags: SLOW_HEARTBEAT })
    await testbed.start({ ...context.quorate, name: 'Quorate, slower heartbeat', start }, 'quorate')
    for (const url of stores.flatMap(({ system }) => system.urls)) await (await request(`${url}/metrics`)).body.text()
    context.progress('idle: measuring')
    await pause(SETTLE_MS)
    const cells = await Promise.all(stores.map((store) => idleCells(context, store)))
    const rows = [
      ['Idle CPU of three nodes, % of a core', ...cells.map(({ cpu }) => cpu)],
      ['Private memory of an idle node, MiB', ...cells.map(({ memory }) => memory)],
      ...(await restartRows(context, stores)),
    ]
    return {
      title: 'Idle cost',
      tables: [
        withRatioColumn({
          title: 'Three nodes with 100 keys',
          head: ['', ...stores.map(({ name }) => name)],
          rows,
          caption: `The slower heartbeat is \`${SLOW_HEARTBEAT.join(' ')}\`.`,
        }),
      ],
      notes: ['The metrics of each node were scraped once beforehand. Starts use the code cache of an earlier run.'],
      raw: rows,
    }
  } finally {
    await testbed.stop()
  }
}

async function idleCells(
  { rounds, seconds }: BenchContext,
  { system }: Subject,
): Promise<Record<'cpu' | 'memory', string>> {
  const used = (): number => system.pids.reduce((sum, pid) => sum + cpuMicros(pid), 0)
  const percentages: number[] = []
  const bytes: number[] = []
  while (percentages.length < rounds) {
    const [before, startMs] = [used(), performance.now()]
    await pause(DURATION_FACTOR * seconds * 1_000)
    percentages.push((used() - before) / (10 * (performance.now() - startMs)))
    bytes.push(...system.pids.map(anonymousBytes))
  }
  return { cpu: rangeCell(summarize(percentages), onePlace), memory: rangeCell(summarize(bytes), mebibytes) }
}

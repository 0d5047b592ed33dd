// Measures the fixed costs of a cluster with almost no data: CPU time and memory while it is idle, the start of a node,
// and one run of the CLI.
import { execPath } from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import { request } from 'undici'
import { mebibytes, onePlace, rangeCell, whole } from '../format.ts'
import { runProgram } from '../load/run-program.ts'
import { anonymousBytes, cpuMicros, exitedChildrenMicros } from '../measure.ts'
import { summarize } from '../statistics.ts'
import type { System } from '../systems/system.ts'
import { Testbed, type Subject } from './comparison/testbed.ts'
import { restartRows } from './listings.ts'
import { storesOf, type BenchContext, type Part, type PartResult } from './part.ts'
import { withRatioColumn } from './ratio-column.ts'

/** V8 shrinks its heap some seconds after a start. That is not part of the idle cost. */
const SETTLE_MS = 12_000
const COMMANDS_PER_ROUND = 2
const SLOW_HEARTBEAT = ['--heartbeat-ms', '100', '--election-timeout-ms', '400']

export const idle: Part = {
  name: 'idle',
  runs: 'default',
  budgetSeconds: (context) =>
    SETTLE_MS / 1_000 + 2 * context.rounds * context.seconds + (storesOf(context) + 1) * (4 + 1.5 * context.rounds),
  summary: 'CPU time and memory of an idle cluster; the start of a node and of the CLI',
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
      ['CPU time of `quorate get`, ms', ...(await commandCells(context, stores))],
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
    await pause(2_000 * seconds)
    percentages.push((used() - before) / (10 * (performance.now() - startMs)))
    bytes.push(...system.pids.map(anonymousBytes))
  }
  return { cpu: rangeCell(summarize(percentages), onePlace), memory: rangeCell(summarize(bytes), mebibytes) }
}

/** The first run of each build is not counted, because it fills the code cache. */
async function commandCells(
  { quorate, baseline, rounds }: BenchContext,
  stores: readonly Subject[],
): Promise<string[]> {
  const samples = stores.map((): number[] => [])
  for (let turn = 0; turn <= COMMANDS_PER_ROUND * rounds; turn++)
    for (const [at, { name, system }] of stores.entries()) {
      const cli = [quorate, baseline].find((build) => build?.name === name)?.cli
      if (cli === undefined) continue
      const command = (...args: string[]) => runProgram(execPath, [cli, ...args, '--endpoints', system.urls[0]!])
      if (turn === 0) await command('put', 'key', 'value')
      const before = exitedChildrenMicros()
      await command('get', 'key')
      if (turn > 0) samples[at]!.push((exitedChildrenMicros() - before) / 1_000)
    }
  return samples.map((times) => (times.length === 0 ? '' : rangeCell(summarize(times), whole)))
}

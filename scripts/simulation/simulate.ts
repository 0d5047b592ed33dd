// npm run simulate: runs whole clusters with injected faults in simulated time (test/system/simulation).
import { availableParallelism } from 'node:os'
import process, { exit, stdout } from 'node:process'
import { runCampaign, type SeedReport, type Totals } from '../../test/system/simulation/campaign.ts'
import { runSeedTwice } from '../../test/system/simulation/determinism.ts'
import { runSeed, type SeedResult } from '../../test/system/simulation/run-seed.ts'
import { SITUATIONS, type Situation } from '../../test/system/simulation/situations.ts'
import { MEASURES, type Measure } from '../../test/system/simulation/slow/worst-times.ts'
import { parseCommandLine } from '../command-line.ts'

const HELP = `npm run simulate -- [options]

Simulates one cluster per seed, with injected faults, until a seed fails. Exits with 1 unless all pass. The last line
reports how many seeds passed, which ones failed, and how to reproduce a failure.
  --seeds 200             number of seeds (default: 200)
  --from 5000             first seed (default: 1)
  --minutes 10            run seeds for this many minutes
  --seed 17 [--trace]     run one seed; --trace prints all of its events
  --changes               focus on membership changes during faults
  --etcd                  run short simulations with etcd API clients
  --slow                  keep disks, links and apply slow, and check that the cluster still works
  --unequal               five distant members, some of which respond but fall behind
  --zones                 five members in three zones, which fail, flap and lose links
  --idle                  no clients and one long lease, so that the nodes save the cluster time
  --bursts                start hundreds of calls at a time, which fills batches, queues and caches
  --nodes 5               number of nodes (default: chosen by the seed)
  --workers 2             number of seeds to run in parallel (default: one per core)
  --check-determinism     run each seed twice and compare the events (default: every 20th seed)
`

const values = parseCommandLine(HELP, {
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string' },
    minutes: { type: 'string' },
    from: { type: 'string', default: '1' },
    nodes: { type: 'string' },
    changes: { type: 'boolean', default: false },
    etcd: { type: 'boolean', default: false },
    slow: { type: 'boolean', default: false },
    unequal: { type: 'boolean', default: false },
    zones: { type: 'boolean', default: false },
    idle: { type: 'boolean', default: false },
    bursts: { type: 'boolean', default: false },
    workers: { type: 'string' },
    trace: { type: 'boolean', default: false },
    'check-determinism': { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

/** Without --check-determinism, a campaign runs every 20th seed twice. */
const CHECK_EVERY = 20
const SEEDS_DEFAULT = 200
/** Number of seeds between progress lines when the output is not a terminal. */
const LINE_EVERY = 100

function number(name: 'seed' | 'seeds' | 'minutes' | 'from' | 'nodes' | 'workers'): number | undefined {
  const text = values[name]
  if (text === undefined) return undefined
  const value = Number(text)
  if (!(value > 0)) {
    stdout.write(`--${name} must be a positive number, not ${text}\n`)
    exit(2)
  }
  return value
}

const nodes = number('nodes')
const seed = number('seed')
const choice = {
  nodes,
  isAboutChanges: values.changes,
  isAboutEtcd: values.etcd,
  isSlow: values.slow,
  isUnequal: values.unequal,
  hasZones: values.zones,
  isIdle: values.idle,
  hasBursts: values.bursts,
}

function repeat({ seed, isNondeterministic }: SeedResult): string {
  const options = [
    `--seed ${seed}`,
    nodes === undefined ? '' : `--nodes ${nodes}`,
    values.changes ? '--changes' : '',
    values.etcd ? '--etcd' : '',
    values.slow ? '--slow' : '',
    values.unequal ? '--unequal' : '',
    values.zones ? '--zones' : '',
    values.idle ? '--idle' : '',
    values.bursts ? '--bursts' : '',
    isNondeterministic ? '--check-determinism' : '--trace',
  ]
  return `npm run simulate -- ${options.filter((option) => option !== '').join(' ')}`
}

function showFailure(result: SeedResult): void {
  stdout.write(`\nLast events of seed ${result.seed}:\n${result.lastEvents.join('\n')}\n`)
  stdout.write(`\nOptions: ${JSON.stringify(result.swarm)}\n`)
  stdout.write(`\nSeed ${result.seed} FAILED: ${result.failure}\n`)
}

/** Prints the summary line of a multi-seed run or of a failed seed. */
function showVerdict(passed: number, failed: readonly SeedResult[]): void {
  const [first] = failed
  const which = first === undefined ? '' : `: ${failed.map((result) => result.seed).join(', ')}`
  const how = first === undefined ? '' : ` To reproduce ${failed.length === 1 ? 'it' : 'the first'}: ${repeat(first)}`
  stdout.write(`\n${passed} ${passed === 1 ? 'seed' : 'seeds'} passed, ${failed.length} failed${which}.${how}\n`)
}

async function one(only: number): Promise<number> {
  const onLine = values.trace ? (line: string): void => void stdout.write(`${line}\n`) : undefined
  const run = values['check-determinism'] ? runSeedTwice : runSeed
  const result = await run(only, { ...choice, onLine })
  if (result.failure !== undefined) {
    showFailure(result)
    showVerdict(0, [result])
  } else {
    const seconds = (result.simulatedMs / 1_000).toFixed(1)
    stdout.write(`Options: ${JSON.stringify(result.swarm)}\n`)
    stdout.write(
      `Seed ${only} ${result.isUndecided ? 'is inconclusive' : 'passed'}: ${seconds} simulated seconds, ` +
        `${result.events} events, ${result.operations} operations, ${result.entries} entries, trace ${result.traceHash}\n`,
    )
  }
  return result.failure === undefined && !result.isUndecided ? 0 : 1
}

async function many(): Promise<number> {
  const minutes = number('minutes')
  const seeds = number('seeds') ?? (minutes === undefined ? SEEDS_DEFAULT : undefined)
  const from = number('from') ?? 1
  const startMs = performance.now()
  const interrupted = new AbortController()
  process.once('SIGINT', () => {
    stdout.write('\nWaiting for the running seeds to finish. Press Ctrl+C again to stop immediately.\n')
    interrupted.abort()
  })
  const totals = await runCampaign({
    signal: interrupted.signal,
    from,
    seeds,
    minutes,
    choice,
    workers: number('workers') ?? availableParallelism(),
    checkEvery: values['check-determinism'] ? 1 : CHECK_EVERY,
    onReport: (_report: SeedReport, so: Totals) => showProgress(so, seeds),
  })
  if (stdout.isTTY) stdout.write('\r\u001b[K')
  summarise(totals, from, (performance.now() - startMs) / 1_000)
  for (const failure of totals.failed) showFailure(failure)
  const passed = totals.seeds - totals.failed.length - totals.undecided.length
  if (totals.undecided.length > 0) stdout.write(`\nInconclusive seeds: ${totals.undecided.join(', ')}\n`)
  showVerdict(passed, totals.failed)
  return passed === totals.seeds ? 0 : 1
}

function showProgress({ seeds: done, simulatedMs, failed }: Totals, wanted: number | undefined): void {
  if (!stdout.isTTY) {
    const hours = (simulatedMs / 3_600_000).toFixed(2)
    if (done % LINE_EVERY === 0) stdout.write(`${done} seeds, ${hours} simulated h, ${failed.length} failed\n`)
    return
  }
  const width = 30
  const filled = wanted === undefined ? 0 : Math.floor((width * done) / wanted)
  const bar = wanted === undefined ? '' : `[${'#'.repeat(filled)}${'.'.repeat(width - filled)}] `
  const hours = (simulatedMs / 3_600_000).toFixed(2)
  stdout.write(
    `\r${bar}${done}${wanted === undefined ? '' : `/${wanted}`} seeds, ${hours} simulated h, ${failed.length} failed`,
  )
}

function summarise(totals: Totals, from: number, seconds: number): void {
  const { seeds, simulatedMs, events, operations, answered, entries, cpuSeconds, cpuSecondsMax, undecided, searched } =
    totals
  const rows: [string, string][] = [
    ['seeds', `${seeds} (${from} to ${totals.next - 1})`],
    ['failed', String(totals.failed.length)],
    ['simulated hours', `${(simulatedMs / 3_600_000).toFixed(2)}, in ${(cpuSeconds / 60).toFixed(2)} CPU minutes`],
    ['events', String(events)],
    ['operations', `${operations}, ${answered} with a response`],
    ['entries committed', String(entries)],
    ['histories searched', String(searched)],
    [
      'histories inconclusive',
      undecided.length === 0 ? '0' : `${undecided.length}: ${undecided.slice(0, 10).join(', ')}`,
    ],
    [
      'CPU seconds',
      `${cpuSeconds.toFixed(1)}, mean per seed ${(cpuSeconds / Math.max(1, seeds)).toFixed(2)}, maximum ${cpuSecondsMax.toFixed(2)}`,
    ],
    ['elapsed seconds', seconds.toFixed(1)],
  ]
  for (const [name, value] of rows) stdout.write(`${name.padEnd(24)}${value}\n`)
  stdout.write('\nHow often each situation occurred:\n')
  for (const [name, what] of Object.entries(SITUATIONS)) {
    const count = totals.situations[name as Situation] ?? 0
    stdout.write(`${String(count).padStart(10)}  ${name.padEnd(24)}${what}\n`)
  }
  if (!values.slow && !values.unequal && !values.zones) return
  stdout.write('\nThe longest times, in simulated milliseconds:\n')
  for (const [name, what] of Object.entries(MEASURES)) {
    const worst = totals.worst[name as Measure]
    if (worst !== undefined) stdout.write(`${String(worst.ms).padStart(10)}  ${what} (seed ${worst.seed})\n`)
  }
}

exit(seed === undefined ? await many() : await one(seed))

// npm run bench: parses the command line, runs the parts one after another, and writes the report.
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { cpus, tmpdir, totalmem } from 'node:os'
import { join, resolve } from 'node:path'
import process, { stderr, stdout } from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseCommandLine } from '../command-line.ts'
import { cleanUpAtExit, killChildren, temporaryFolder } from './cleanup.ts'
import { buildGoLoad } from './load/go-load.ts'
import type { GoStore } from './load/go-load.ts'
import { isWrkInstalled } from './load/wrk.ts'
import type { BenchContext, AdditionalStore, Part, PartResult } from './parts/part.ts'
import { PARTS } from './parts/index.ts'
import { otherStores } from './parts/other-stores.ts'
import { requests } from './parts/requests.ts'
import { goalsTable, failuresOf, writeReport } from './report.ts'
import type { NamedResult, RunDescription } from './report.ts'
import { Schedule, minutes, stagesOf } from './schedule.ts'
import { findEtcd } from './systems/etcd.ts'
import { findNats } from './systems/nats.ts'
import { baselineIn, quorate } from './systems/quorate.ts'
import type { System } from './systems/system.ts'
import { findZookeeper } from './systems/zookeeper.ts'

/** The settings of the published results. */
const DEFAULT = { rounds: 3, seconds: 2, minutes: 10, share: 0.2, faults: 5, keys: 1_000_000 }
const ALL = { ...DEFAULT, faults: 50 }
const SHORT = { rounds: 1, seconds: 1, minutes: 0.2, share: 0.2, faults: 3, keys: 100_000 }

/**
 * A part that exceeds three times its estimate plus three minutes is considered stuck. Its processes are killed, which
 * fails it.
 */
const LATE_FACTOR = 3
const LATE_SECONDS = 180

/** The largest multiple of three within a cluster's limit of 32 members. */
const MACHINES_MAX = 30

/** The default output directory, which git ignores. */
const RESULTS = fileURLToPath(new URL('../../bench-results', import.meta.url))

const RUNS = {
  always: '',
  default: ' (not with --short)',
  all: ' (only with --all or --only)',
  'by name': ' (only with --only)',
} as const

const HELP = `npm run bench -- [options]

Measures a cluster of Quorate on this machine, and one of etcd if it is installed, in turns and with fresh data. Prints a table of goals and
results, and writes results.md, results.json and charts to a folder. Without options it measures what docs/benchmarks.md publishes, in about
15 minutes.

  --short          a first impression in about two minutes: fewer parts, one round of one second
  --all            all parts, and ${ALL.faults} kills of the leader, in about an hour
  --baseline DIR   also measure the Quorate that is built in this checkout, in the requests part
  --only A,B       only these parts
  --profile        the same as --only profile
  --rounds N       repetitions of each measurement (${DEFAULT.rounds})
  --seconds N      duration of each measurement (${DEFAULT.seconds})
  --minutes N      duration of the long run in the latency part (${DEFAULT.minutes})
  --share N        rate of the long run, as a share of the saturation (${DEFAULT.share})
  --faults N       repetitions of each fault in the failover part (${DEFAULT.faults}); with --all, faults other than kills are less frequent
  --keys N         the highest number of keys in the keys part, a power of ten (${DEFAULT.keys}; 10000000 takes half an hour more)
  --machines A,B   cluster sizes in the scaling part, multiples of 3 up to ${MACHINES_MAX} (3,6,9)
  --out DIR        folder for the results (a new folder in bench-results/)

Parts:
${PARTS.map(({ name, summary, runs }) => `  ${name.padEnd(16)} ${summary}${RUNS[runs]}`).join('\n')}

Packages for the comparison, on Debian: wrk etcd-server etcd-client golang-go golang-etcd-server-dev. For NATS: nats-server
golang-github-nats-io-go-nats-dev. For ZooKeeper: zookeeper golang-github-samuel-go-zookeeper-dev. Missing ones are left out and reported.
Nothing else should run on the machine.
`

const values = parseCommandLine(HELP, {
  options: {
    short: { type: 'boolean', default: false },
    all: { type: 'boolean', default: false },
    baseline: { type: 'string' },
    only: { type: 'string' },
    profile: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
    minutes: { type: 'string' },
    share: { type: 'string' },
    faults: { type: 'string' },
    keys: { type: 'string' },
    machines: { type: 'string', default: '3,6,9' },
    out: { type: 'string' },
    help: { type: 'boolean', short: 'h', default: false },
  },
})

cleanUpAtExit()
const startedMs = performance.now()
let schedule: Schedule | undefined
const parts = chosenParts()
const context = await prepare()
const folder = outputFolder()
stdout.write(`${machine()}\n${systems(context).join('\n')}\n\nThe results will be in ${folder}\n\n`)
schedule = new Schedule(stagesOf(parts, context))
stdout.write(`${schedule.describe()}\n\n`)
const results: NamedResult[] = []
for (const part of parts) {
  schedule.advance()
  context.progress(`== ${part.name}: ${part.summary}`)
  results.push({ part: part.name, result: await attempt(part) })
  writeReport(folder, description(), results)
}
const notes = results.flatMap(({ result }) => result.notes)
const failures = failuresOf(results)
stdout.write(`\n${goalsTable(results.flatMap(({ result }) => result.goals))}\n\n`)
for (const note of notes) stdout.write(`- ${note}\n`)
for (const failure of failures) stdout.write(`FAILED: ${failure}\n`)
stdout.write(`\nresults.md, results.json and the charts are in ${folder}\n`)
// Exit explicitly, because keep-alive connections would keep the process running.
process.exit(failures.length > 0 ? 1 : 0)

/** Runs a part. If it throws, the error becomes a failure in the result, so that the next part can run. */
async function attempt(part: Part): Promise<PartResult> {
  const limit = setTimeout(killChildren, 1_000 * (LATE_SECONDS + LATE_FACTOR * part.estimateSeconds(context)))
  try {
    return await part.run(context)
  } catch (error) {
    killChildren()
    const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
    context.progress(`${part.name} FAILED: ${reason}`)
    const failure = `aborted: ${String(error)}`
    return {
      title: part.name,
      tables: [],
      charts: [],
      goals: [],
      notes: [],
      failures: [failure],
      raw: { failure: reason },
    }
  } finally {
    clearTimeout(limit)
  }
}

async function prepare(): Promise<BenchContext> {
  if (values.short && values.all) usage('--short and --all cannot be combined')
  const defaults = values.short ? SHORT : values.all ? ALL : DEFAULT
  const number = (name: keyof typeof DEFAULT): number => {
    const text = values[name]
    const value = text === undefined ? defaults[name] : Number(text)
    if (!(value > 0)) usage(`--${name} must be a positive number, not ${text}`)
    return value
  }
  const baseline = values.baseline === undefined ? undefined : baselineIn(values.baseline)
  if (baseline !== undefined && 'absent' in baseline) usage(`--baseline: ${baseline.absent}`)
  if (baseline !== undefined && !parts.includes(requests))
    usage('--baseline applies to the requests part; add it to --only')
  const machineCounts = values.machines.split(',').map(Number)
  if (!machineCounts.every((count) => count > 0 && count <= MACHINES_MAX && count % 3 === 0))
    usage(`--machines must list multiples of 3 up to ${MACHINES_MAX}, such as 3,6,9, not ${values.machines}`)
  const etcd = await findEtcd()
  const hasOthers = parts.includes(otherStores)
  return {
    quorate,
    baseline,
    etcd,
    etcdLoad: etcd === undefined ? undefined : await goLoad('etcd'),
    nats: hasOthers ? await withLoad('nats', await findNats()) : undefined,
    zookeeper: hasOthers ? await withLoad('zookeeper', await findZookeeper()) : undefined,
    hasWrk: await isWrkInstalled(),
    rounds: Math.round(number('rounds')),
    seconds: number('seconds'),
    minutes: number('minutes'),
    share: number('share'),
    faults: Math.round(number('faults')),
    keysMax: Math.round(number('keys')),
    machineCounts,
    isShort: values.short,
    isExhaustive: values.all,
    progress,
  }
}

function progress(line: string): void {
  const seconds = Math.round((performance.now() - startedMs) / 1_000)
  const left = schedule === undefined ? '' : `, ${minutes(schedule.minutesLeft())} min left`
  stdout.write(`${String(seconds).padStart(5)} s${left.padEnd(14)}  ${line}\n`)
}

async function goLoad(store: GoStore): Promise<string | undefined> {
  progress(`building the load generator with the Go client of ${store}; the first time takes a minute`)
  const built = await buildGoLoad(store, temporaryFolder('generator'))
  if ('path' in built) return built.path
  progress(`no load generator with the Go client of ${store}: ${built.absent}`)
  return undefined
}

async function withLoad(store: GoStore, system: System | undefined): Promise<AdditionalStore | undefined> {
  const load = system === undefined ? undefined : await goLoad(store)
  return system === undefined || load === undefined ? undefined : { system, load }
}

function chosenParts(): readonly Part[] {
  if (values.profile) return PARTS.filter(({ name }) => name === 'profile')
  if (values.only === undefined) {
    const runs = values.short ? ['always'] : values.all ? ['always', 'default', 'all'] : ['always', 'default']
    return PARTS.filter((part) => runs.includes(part.runs))
  }
  return values.only.split(',').map((name) => {
    const part = PARTS.find((part) => part.name === name)
    return part ?? usage(`unknown part ${name}; the parts are ${PARTS.map(({ name }) => name).join(', ')}`)
  })
}

function outputFolder(): string {
  const folder =
    values.out === undefined
      ? join(RESULTS, new Date().toISOString().slice(0, 19).replaceAll(':', '-'))
      : resolve(values.out)
  mkdirSync(folder, { recursive: true })
  return folder
}

function machine(): string {
  const kernel = execFileSync('uname', ['-sr'], { encoding: 'utf8' }).trim()
  const memory = (totalmem() / 1024 ** 3).toFixed(0)
  return `${cpus().length} x ${cpus()[0]?.model.trim() ?? 'CPU'}, ${memory} GiB, ${kernel}; all servers and load generators run on it, with data in ${tmpdir()}.`
}

function systems({ baseline, etcd, nats, zookeeper }: BenchContext): string[] {
  return [quorate, baseline, etcd, nats?.system, zookeeper?.system]
    .filter((system) => system !== undefined)
    .map(({ name, version, promises }) => `${name} ${version}: ${promises}.`)
}

function description(): RunDescription {
  return {
    machine: machine(),
    systems: systems(context),
    settings: `${values.short ? 'Short form: ' : ''}${context.rounds} rounds of ${context.seconds} s`,
    tookMinutes: (performance.now() - startedMs) / 60_000,
  }
}

function usage(complaint: string): never {
  stderr.write(`${complaint}\n`)
  process.exit(2)
}

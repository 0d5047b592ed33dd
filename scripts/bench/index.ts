// npm run bench: parses the command line, runs the parts one after another, and writes the report.
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { availableParallelism, cpus, totalmem } from 'node:os'
import { join, resolve } from 'node:path'
import process, { stderr, stdout } from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseCommandLine } from '../command-line.ts'
import { cleanUpAtExit, temporaryFolder } from './cleanup.ts'
import { coresOf } from './format.ts'
import { buildGoLoad } from './load/go-load.ts'
import { ETCD3_VERSION, installEtcd3 } from './load/npm-clients.ts'
import { isWrkInstalled } from './load/wrk.ts'
import { FLEET_FAULTS } from './parts/fleet/faults.ts'
import type { BenchContext, Part } from './parts/part.ts'
import { PARTS } from './parts/index.ts'
import { JOB_PREFIX_KEYS, JOBS } from './parts/isolation/jobs.ts'
import { CHURN_MIN } from './parts/old-store.ts'
import { REQUEST_IDS } from './parts/requests.ts'
import { WORKLOADS } from './parts/workloads.ts'
import { publish } from './publish/files.ts'
import { failuresOf, markdown, writeReport, type NamedResult, type RunDescription } from './report.ts'
import { runPart } from './run-part.ts'
import { findEtcd } from './systems/etcd.ts'
import { findNats } from './systems/nats.ts'
import { baselineIn, quorate } from './systems/quorate.ts'
import type { BasicStore } from './systems/system.ts'
import { findZooKeeper } from './systems/zookeeper.ts'

/** Published results need at least these rounds, faults and warm-up. */
const DEFAULT = { rounds: 5, seconds: 1, faults: 5, 'warm-up': 100, churn: 5_000, minutes: 40 }
const SHORT = { ...DEFAULT, rounds: 1, faults: 3, 'warm-up': 10 }

/** The share of `--minutes` that is kept for the build before the run, and for the cleanup after it. */
const RESERVE_MS = 25_000

/** The largest multiple of three within a cluster's limit of 32 members. */
const MACHINES_MAX = 30

const FLEET = { clients: '3000,5000,8000', tlsClients: '1000,2000,4000', pauses: '20' }
const ISOLATION_KEYS = 100_000
const DEFAULT_REQUESTS = 'http-put,http-get,grpc-put,grpc-get'
const ALL_JOBS = JOBS.map(({ name }) => name).join(',')
const ALL_REQUESTS = REQUEST_IDS.join(',')
const ALL_WORKLOADS = [...WORKLOADS.keys()].join(',')
const ALL_FLEET_FAULTS = [...FLEET_FAULTS.keys()].join(',')

/** The default output directory, which git ignores. */
const RESULTS = fileURLToPath(new URL('../../bench-results', import.meta.url))

const RUNS = {
  always: '',
  default: ' (not with --short)',
  'by name': ' (only with --only)',
} as const

const HELP = `npm run bench -- [options]

Measures a cluster of Quorate on this machine, and those of etcd, NATS KV and ZooKeeper if they are installed, in turns
and with fresh data. Prints the results, and writes results.md and results.json to a folder. Without options it runs
the parts that docs/internals/benchmarks.md publishes.

  --publish        also write docs/internals/benchmarks.json, and generate the page, its chart and the README's table
  --minutes N      time limit of the whole run (${DEFAULT.minutes})
  --short          a first impression in about two minutes: fewer parts, and one round
  --baseline DIR   also measure the Quorate that is built in this checkout, in all parts except scaling and profile
  --quorate-only   leave out the other stores and their clients
  --only A,B       only these parts
  --profile        the same as --only profile
  --rounds N       repetitions of each measurement (${DEFAULT.rounds})
  --seconds N      duration of each measurement (${DEFAULT.seconds})
  --warm-up N      operations in each warm-up, as a percentage of the usual number (${DEFAULT['warm-up']})
  --faults N       repetitions of each fault in the failover part (${DEFAULT.faults})
  --machines A,B   cluster sizes in the scaling part, multiples of 3 up to ${MACHINES_MAX} (3,6,9)
  --requests A,B   rows of the requests part (${DEFAULT_REQUESTS}), from ${ALL_REQUESTS}
  --workloads A,B  rows of the workloads part (${ALL_WORKLOADS})
  --clients A,B    numbers of clients in the fleet part (${FLEET.clients}), or "none"
  --tls-clients A,B
                   the same with TLS (${FLEET.tlsClients}), or "none"
  --pauses A,B     seconds between restarts, for a fleet that fails without a pause (${FLEET.pauses}), or "none"
  --fleet-faults A,B
                   faults in the fleet part (restart), from ${ALL_FLEET_FAULTS}
  --jobs A,B       bulk jobs in the isolation part (${ALL_JOBS})
  --keys N         keys in the isolation part, a multiple of ${JOB_PREFIX_KEYS} (${ISOLATION_KEYS})
  --churn N        writes in the old-store and sparse-writes parts, at least ${CHURN_MIN} (${DEFAULT.churn})
  --out DIR        folder for the results (a new folder in bench-results/)

Parts:
${PARTS.map(({ name, summary, runs }) => `  ${name.padEnd(16)} ${summary}${RUNS[runs]}`).join('\n')}

Packages for the comparison, on Debian: wrk etcd-server golang-go golang-etcd-server-dev libzookeeper-java
default-jre-headless nats-server (2.11 or later). Missing ones are left out and reported.
Nothing else should run on the machine.
`

const values = parseCommandLine(HELP, {
  options: {
    publish: { type: 'boolean', default: false },
    minutes: { type: 'string' },
    short: { type: 'boolean', default: false },
    baseline: { type: 'string' },
    'quorate-only': { type: 'boolean', default: false },
    only: { type: 'string' },
    profile: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
    'warm-up': { type: 'string' },
    faults: { type: 'string' },
    churn: { type: 'string' },
    machines: { type: 'string', default: '3,6,9' },
    requests: { type: 'string', default: DEFAULT_REQUESTS },
    workloads: { type: 'string', default: ALL_WORKLOADS },
    clients: { type: 'string', default: FLEET.clients },
    'tls-clients': { type: 'string', default: FLEET.tlsClients },
    pauses: { type: 'string', default: FLEET.pauses },
    'fleet-faults': { type: 'string', default: 'restart' },
    jobs: { type: 'string', default: ALL_JOBS },
    keys: { type: 'string', default: String(ISOLATION_KEYS) },
    out: { type: 'string' },
    help: { type: 'boolean', short: 'h', default: false },
  },
})

cleanUpAtExit()
const startedMs = performance.now()
const parts = chosenParts()
/** The stores that were left out, each with the reason. */
const omissions: string[] = []
const context = await prepare()
if (values.publish) checkPublishable()
checkBudget()
const folder = outputFolder()
stdout.write(`${machine()}\n${systems(context).join('\n')}\n\nThe results will be in ${folder}\n\n`)
const results: NamedResult[] = []
for (const part of parts) {
  context.progress(`== ${part.name}: ${part.summary}`)
  const partStartedMs = performance.now()
  const result = await runPart(part, context)
  const tookSeconds = Math.round((performance.now() - partStartedMs) / 1_000)
  context.progress(`== ${part.name} took ${tookSeconds} s; its budget is ${budgetOf(part)} s`)
  results.push({ part: part.name, tookSeconds, result })
  writeReport(folder, description(), results)
}
const failures = failuresOf(results)
stdout.write(`\n${markdown(description(), results)}\n`)
for (const failure of failures) stdout.write(`FAILED: ${failure}\n`)
stdout.write(`\nresults.md and results.json are in ${folder}\n`)
if (values.publish) stdout.write(`Wrote ${publish({ run: description(), results }).join(', ')}\n`)
// Exit explicitly, because keep-alive connections would keep the process running.
process.exit(failures.length > 0 ? 1 : 0)

function budgetOf(part: Part): number {
  return Math.round(part.budgetSeconds(context))
}

function checkBudget(): void {
  const totalMs = parts.reduce((sum, part) => sum + budgetOf(part), 0) * 1_000
  progress(`budget: ${parts.map((part) => `${part.name} ${budgetOf(part)} s`).join(', ')}; ${totalMs / 1_000} s in all`)
  if (values.minutes === undefined && startedMs + totalMs > context.deadlineMs)
    usage(
      `these options need about ${Math.ceil((totalMs + RESERVE_MS) / 60_000)} minutes; set the limit with --minutes`,
    )
}

function checkPublishable(): void {
  if (values.baseline !== undefined || values.only !== undefined || values.short || values.profile)
    usage('--publish needs all default parts and one build; omit --baseline, --only, --short and --profile')
  if (context.rounds < DEFAULT.rounds || context.faults < DEFAULT.faults || context.warmUpFactor < 1)
    usage(`--publish needs at least ${DEFAULT.rounds} rounds, ${DEFAULT.faults} faults and the full warm-up`)
  const { etcd3, nats, zooKeeper, hasWrk } = context
  if (etcd3 === undefined || nats === undefined || zooKeeper === undefined || !hasWrk)
    usage("--publish needs wrk, NATS, ZooKeeper, etcd and both of etcd's clients; --help lists the packages")
}

async function prepare(): Promise<BenchContext> {
  const defaults = values.short ? SHORT : DEFAULT
  const number = (name: keyof typeof DEFAULT): number => {
    const text = values[name]
    const value = text === undefined ? defaults[name] : Number(text)
    if (!(value > 0)) usage(`--${name} must be a positive number, not ${text}`)
    return value
  }
  const baseline = values.baseline === undefined ? undefined : baselineIn(values.baseline)
  if (baseline !== undefined && 'absent' in baseline) usage(`--baseline: ${baseline.absent}`)
  const machineCounts = values.machines.split(',').map(Number)
  if (!machineCounts.every((count) => count > 0 && count <= MACHINES_MAX && count % 3 === 0))
    usage(`--machines must list multiples of 3 up to ${MACHINES_MAX}, such as 3,6,9, not ${values.machines}`)
  const workloads = selection('workloads', ALL_WORKLOADS)
  const requests = selection('requests', ALL_REQUESTS)
  const isolationJobs = selection('jobs', ALL_JOBS)
  const isolationKeys = Number(values.keys)
  if (!(isolationKeys > 0 && isolationKeys % JOB_PREFIX_KEYS === 0))
    usage(`--keys must be a positive multiple of ${JOB_PREFIX_KEYS}, not ${values.keys}`)
  const churn = number('churn')
  if (!(Number.isInteger(churn) && churn >= CHURN_MIN))
    usage(`--churn must be an integer of at least ${CHURN_MIN}, not ${values.churn}`)
  const fleet = {
    fleetSizes: integers('clients'),
    fleetTlsSizes: integers('tls-clients'),
    fleetPauses: integers('pauses'),
    fleetFaults: selection('fleet-faults', ALL_FLEET_FAULTS),
  }
  const etcd = values['quorate-only'] ? undefined : await findEtcd()
  const etcdLoad = etcd === undefined ? undefined : await goLoad()
  return {
    quorate,
    baseline,
    etcd: etcdLoad === undefined ? undefined : etcd,
    etcdLoad,
    etcd3: etcdLoad === undefined ? undefined : await npmClient(),
    nats: await basicStore('NATS KV', findNats),
    zooKeeper: await basicStore('ZooKeeper', findZooKeeper),
    deadlineMs: startedMs + number('minutes') * 60_000 - RESERVE_MS,
    hasWrk: await isWrkInstalled(),
    rounds: Math.round(number('rounds')),
    seconds: number('seconds'),
    warmUpFactor: number('warm-up') / 100,
    faults: Math.round(number('faults')),
    churn,
    machineCounts,
    requests,
    workloads,
    isolationJobs,
    isolationKeys,
    ...fleet,
    isShort: values.short,
    progress,
  }
}

function selection(option: 'workloads' | 'requests' | 'jobs' | 'fleet-faults', all: string): string[] {
  const names = values[option].split(',')
  if (!names.every((name) => all.split(',').includes(name)))
    usage(`--${option} must list some of ${all}, not ${values[option]}`)
  return names
}

function integers(option: 'clients' | 'tls-clients' | 'pauses'): number[] {
  const numbers = values[option] === 'none' ? [] : values[option].split(',').map(Number)
  if (!numbers.every((number) => Number.isInteger(number) && number > 0))
    usage(`--${option} must be "none" or list positive integers, not ${values[option]}`)
  return numbers
}

function progress(line: string): void {
  const seconds = Math.round((performance.now() - startedMs) / 1_000)
  stdout.write(`${String(seconds).padStart(5)} s  ${line}\n`)
}

async function goLoad(): Promise<string | undefined> {
  progress("building the load generator with etcd's Go client; the first time takes a minute")
  const built = await buildGoLoad(temporaryFolder('generator'))
  if ('path' in built) return built.path
  progress(`no load generator with etcd's Go client: ${built.absent}`)
  return undefined
}

async function npmClient(): Promise<string | undefined> {
  if (!parts.some(({ name }) => ['workloads', 'sparse-writes', 'old-store', 'fleet'].includes(name))) return undefined
  const installed = await installEtcd3(temporaryFolder('etcd3'))
  if ('path' in installed) return installed.path
  progress(installed.absent)
  return undefined
}

async function basicStore(name: string, find: typeof findNats): Promise<BasicStore | undefined> {
  if (values['quorate-only'] || !parts.some((part) => part.name === 'workloads')) return undefined
  const found = await find()
  if (!('absent' in found)) return found
  omissions.push(`${name} was not measured: ${found.absent}.`)
  progress(omissions.at(-1)!)
  return undefined
}

function chosenParts(): readonly Part[] {
  if (values.profile) return PARTS.filter(({ name }) => name === 'profile')
  if (values.only === undefined) {
    const runs = values.short ? ['always'] : ['always', 'default']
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
  const kernel = execFileSync('uname', ['-sr'], { encoding: 'utf8' }).trim().split('-')[0]!
  const memory = (totalmem() / 1024 ** 3).toFixed(0)
  return `${coresOf(availableParallelism(), cpus()[0]?.model)}, ${memory} GiB, ${kernel}`
}

function systems({ baseline, etcd, nats, zooKeeper }: BenchContext): string[] {
  const measured = [quorate, baseline, etcd, nats, zooKeeper].filter((system) => system !== undefined)
  return [...measured.map(({ name, version, promises }) => `${name} ${version}: ${promises}.`), ...omissions]
}

function description(): RunDescription {
  return {
    command: ['npm run bench --', ...process.argv.slice(2)].join(' ').replace(/ --out[ =]\S+/, ''),
    machine: machine(),
    software: {
      quorate: `Quorate ${quorate.version}`,
      etcd: context.etcd && `etcd ${context.etcd.version}`,
      etcd3: context.etcd3 && `etcd3 ${ETCD3_VERSION}`,
      nats: context.nats && `nats-server ${context.nats.version}; ${context.nats.client}`,
      zooKeeper: context.zooKeeper && `ZooKeeper ${context.zooKeeper.version}; ${context.zooKeeper.client}`,
    },
    systems: systems(context),
    settings: `${values.short ? 'Short form: ' : ''}${context.rounds} rounds of ${context.seconds} s`,
    tookMinutes: (performance.now() - startedMs) / 60_000,
  }
}

function usage(complaint: string): never {
  stderr.write(`${complaint}\n`)
  process.exit(2)
}

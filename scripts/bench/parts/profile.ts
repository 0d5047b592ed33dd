// Breaks down the CPU time of an operation by function and by area of the code, for the leader, a follower and the
// client. Time outside the main thread (LevelDB compactions, disk writes, V8 helper threads) is reported in a separate
// row.
import { setTimeout as pause } from 'node:timers/promises'
import { removeFolder, temporaryFolder } from '../cleanup.ts'
import { runClientLoad } from '../load/client-run.ts'
import { fillQuorate } from '../load/fill.ts'
import { assertClean, type LoadResult } from '../load/load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import { runWrk } from '../load/wrk.ts'
import { breakdownOf, type Breakdown } from '../profile/areas.ts'
import { sampleCpu } from '../profile/inspector.ts'
import { freePorts } from '../systems/server-process.ts'
import type { RunningSystem } from '../systems/system.ts'
import type { BenchContext, Part, PartResult, Table } from './part.ts'

interface Load {
  readonly name: string
  readonly way: 'http' | 'client'
  readonly kind: 'put' | 'get'
  readonly clients: number
  readonly shape?: { readonly keys: number; readonly keyBytes: number; readonly valueBytes: number }
}

const DATA = { keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES }
/** With so many keys, almost every put creates one. */
const NEW_KEYS = { keys: 1_000_000_000, keyBytes: 256, valueBytes: 1_024 }

const LOADS: readonly Load[] = [
  { name: 'PUT over HTTP, 256 clients', way: 'http', kind: 'put', clients: 256 },
  { name: 'GET over HTTP, 256 clients', way: 'http', kind: 'get', clients: 256 },
  { name: 'PUT over HTTP, one client', way: 'http', kind: 'put', clients: 1 },
  { name: 'PUT by the TypeScript client, 1,000 callers', way: 'client', kind: 'put', clients: 1_000 },
  { name: 'GET by the TypeScript client, 1,000 callers', way: 'client', kind: 'get', clients: 1_000 },
  // This load runs last, because it leaves many keys behind.
  {
    name: 'PUT of new keys with 1 KiB values, 1,000 callers',
    way: 'client',
    kind: 'put',
    clients: 1_000,
    shape: NEW_KEYS,
  },
]
/** Seconds sampled in the middle of a load. */
const SAMPLED_SECONDS = 5
const MARGIN_SECONDS = 1
const WARM_UP_SECONDS = 3
const FUNCTIONS = { leader: 20, 'follower 1': 10, client: 12 }
const OTHER_THREADS = 'other threads'

interface Subject {
  readonly role: keyof typeof FUNCTIONS
  readonly inspector: number
}

interface Profiled {
  readonly role: keyof typeof FUNCTIONS
  readonly breakdown: Breakdown
  /** CPU time of all threads except the main one. */
  readonly otherMicros: number
}

interface Workload {
  readonly name: string
  readonly perSecond: number
  /** Operations completed while sampling. */
  readonly operations: number
  readonly profiled: readonly Profiled[]
}

export const profile: Part = {
  name: 'profile',
  runs: 'by name',
  budgetSeconds: (context) => 120 + 30 * context.seconds,
  summary: 'CPU time of an operation by function and by area, for leader, follower and client',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const [first, ...more] = await freePorts(4)
  const inspectors = [first!, ...more]
  const requests = temporaryFolder('requests')
  const system = await context.quorate.start(temporaryFolder('profile'), {
    nodes: 3,
    nodeArguments: (node) => [`--inspect=127.0.0.1:${inspectors[node]}`],
  })
  try {
    await fillQuorate(system.urls, DATA)
    const workloads: Workload[] = []
    for (const load of loadsOf(context)) {
      context.progress(`profile: ${load.name}`)
      if (load.way === 'http') workloads.push(await overHttp(system, load, requests))
      else workloads.push(await throughClient(system, load, inspectors.at(-1)!))
    }
    return {
      title: 'Profile',
      tables: workloads.flatMap((workload) => [areasTable(workload), ...functionTables(workload)]),
      notes: ['Sampling costs a few per cent of the throughput. A native function counts for the area of its caller.'],
      raw: workloads.map(rawOf),
    }
  } finally {
    await system.stop()
    removeFolder(requests)
  }
}

const loadsOf = ({ hasWrk }: BenchContext): readonly Load[] => LOADS.filter(({ way }) => way === 'client' || hasWrk)

/** Returns a workload's data for results.json, including the 100 most expensive functions. */
const rawOf = ({ name, perSecond, profiled }: Workload): unknown => ({
  name,
  perSecond,
  profiled: profiled.map(({ role, otherMicros, breakdown: { areas, functions, busyMicros, idleShare } }) => {
    return {
      role,
      otherMicros,
      busyMicros,
      idleShare,
      areas: Object.fromEntries(areas),
      functions: functions.slice(0, 100),
    }
  }),
})

async function overHttp(system: RunningSystem, { name, kind, clients }: Load, folder: string): Promise<Workload> {
  const asked = { ...DATA, folder, url: system.urls[0]!, kind, connections: clients }
  await runWrk({ ...asked, seconds: WARM_UP_SECONDS, seed: 0 })
  const seconds = SAMPLED_SECONDS + 2 * MARGIN_SECONDS
  return await sampled(name, serversOf(system), (onStart) => {
    onStart()
    return runWrk({ ...asked, seconds, seed: 1 })
  })
}

async function throughClient(system: RunningSystem, load: Load, inspector: number): Promise<Workload> {
  const { name, kind, clients, shape } = load
  const subjects: Subject[] = [...serversOf(system), { role: 'client', inspector }]
  const seconds = SAMPLED_SECONDS + 2 * MARGIN_SECONDS
  return await sampled(name, subjects, (onStart) =>
    runClientLoad({ endpoints: system.urls, kind, callers: clients, seconds, ...shape }, onStart, [
      `--inspect=127.0.0.1:${inspector}`,
    ]),
  )
}

/** One follower is enough: the other does the same work. */
const serversOf = ({ nodes }: RunningSystem): Subject[] =>
  (['leader', 'follower 1'] as const).map((role, at) => ({
    role,
    inspector: inspectorOf(nodes[at]!.process.args),
  }))

function inspectorOf(args: readonly string[]): number {
  const port = args.map((arg) => /^--inspect=127\.0\.0\.1:(\d+)$/.exec(arg)?.[1]).find((found) => found !== undefined)
  if (port === undefined) throw new Error(`a server was started without an inspector: ${args.join(' ')}`)
  return Number(port)
}

/** Samples all processes in the middle of a load. */
async function sampled(
  name: string,
  subjects: readonly Subject[],
  drive: (onStart: () => void) => Promise<LoadResult>,
): Promise<Workload> {
  const deferred: { resolve?: () => void } = {}
  const started = new Promise<void>((resolve) => {
    deferred.resolve = resolve
  })
  const sample = async (): Promise<Profiled[]> => {
    await started
    await pause(MARGIN_SECONDS * 1_000)
    return await Promise.all(subjects.map((subject) => profiledOf(subject)))
  }
  const [profiled, load] = await Promise.all([sample(), drive(() => deferred.resolve?.())])
  const { perSecond } = assertClean(name, load)
  return { name, perSecond, operations: perSecond * SAMPLED_SECONDS, profiled }
}

async function profiledOf({ role, inspector }: Subject): Promise<Profiled> {
  const { profile: samples, mainMicros, otherMicros } = await sampleCpu(inspector, SAMPLED_SECONDS * 1_000)
  return { role, breakdown: breakdownOf(samples, mainMicros), otherMicros }
}

const sum = (column: ReadonlyMap<string, number>): number => [...column.values()].reduce((a, b) => a + b, 0)

function areasTable({ name, perSecond, operations, profiled }: Workload): Table {
  const columns = profiled.map(({ breakdown, otherMicros }) => {
    return new Map([...breakdown.areas, [OTHER_THREADS, otherMicros]])
  })
  const areas = [...new Set(columns.flatMap((column) => [...column.keys()]))]
  const total = (area: string): number => columns.reduce((sum, column) => sum + (column.get(area) ?? 0), 0)
  const row = (title: string, of: (column: ReadonlyMap<string, number>) => number): string[] =>
    [title].concat(columns.map((column) => (of(column) / operations).toFixed(2)))
  return {
    title: `${name}: CPU µs an operation by area, at ${Math.round(perSecond).toLocaleString('en-US')} operations a second`,
    head: ['area', ...profiled.map(({ role }) => role)],
    rows: [
      ...areas.toSorted((a, b) => total(b) - total(a)).map((area) => row(area, (column) => column.get(area) ?? 0)),
      row('all', sum),
      ['idle share of the main thread', ...profiled.map(({ breakdown }) => percent(breakdown.idleShare))],
    ],
  }
}

const percent = (share: number): string => `${(100 * share).toFixed(1)} %`

const functionTables = ({ name, operations, profiled }: Workload): Table[] =>
  profiled.map(({ role, breakdown }) => ({
    title: `${name}: functions of the ${role} by self time`,
    head: ['function', 'area', 'µs an operation', 'share of the main thread'],
    rows: breakdown.functions
      .slice(0, FUNCTIONS[role])
      .map((each) => [
        each.name,
        each.area,
        (each.micros / operations).toFixed(2),
        percent(each.micros / breakdown.busyMicros),
      ]),
  }))

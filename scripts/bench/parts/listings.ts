// Measures how long one client takes to read a large range: all entries, keys only, the count, and through the CLI.
// Both clusters run and are measured alternately. The filled clusters also provide figures for memory and restart time.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { execPath } from 'node:process'
import { request } from 'undici'
import { temporaryFolder } from '../cleanup.ts'
import { spread } from '../goals.ts'
import { checkBeside } from '../history.ts'
import { GO_LOAD_INSTALL, runGoLoad } from '../load/go-load.ts'
import { BENCH_VALUE_BYTES } from '../load/requests.ts'
import type { Dialect } from '../load/requests.ts'
import { cpuMicros } from '../measure.ts'
import { summarize } from '../statistics.ts'
import type { Summary } from '../statistics.ts'
import { BIN } from '../systems/quorate.ts'
import { waitUntilIdle } from '../systems/system.ts'
import type { RunningSystem } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { rangeCell, reached, whole } from './comparison/results.ts'
import { assertClean, fillKeys } from './drivers.ts'
import type { BenchContext, Part, PartResult, Table } from './part.ts'
import { mebibytes, residentOf, restart } from './restarts.ts'

const KEYS = 100_000
const PREFIX = 'bench/'
const IDLE_MS_MAX = 10_000
const HISTORY_PAUSE_MS = 50
const WHAT = ['list', 'list-keys', 'count', 'list-command'] as const
type What = (typeof WHAT)[number]

/** The CLIs take longer than all other readers together, so only `--all` measures them. */
const readsOf = ({ isExhaustive }: BenchContext): readonly What[] => (isExhaustive ? WHAT : WHAT.slice(0, -1))

const NAMES: Readonly<Record<What, string>> = {
  list: 'All entries',
  'list-keys': 'Keys only',
  count: 'Count',
  'list-command': '`quorate get --prefix`, `etcdctl get --prefix`',
}

const HEAD = ['', 'Quorate, ms', 'CPU ms', 'etcd, ms', 'CPU ms']

export const listings: Part = {
  name: 'listings',
  runs: 'default',
  summary: `time to read a range of ${KEYS.toLocaleString('en-US')} keys; memory and restart time with them`,
  estimateSeconds: ({ rounds, isExhaustive }) => 30 + (rounds + 1) * (isExhaustive ? 15 : 9),
  run,
}

interface Reading {
  /** Time to read the whole range once. */
  readonly ms: number
  /** Number of reads. The etcd client repeats the read for half a second. */
  readonly times: number
}

/** Resolves with undefined if no available tool supports this kind of read. */
type Reader = (what: What) => Promise<Reading | undefined>

interface Measurement {
  readonly store: string
  readonly what: What
  readonly ms: number
  /** CPU time of the node that served the read. */
  readonly cpuMs: number
}

/** A running store with all keys. */
interface Filled {
  readonly store: string
  readonly dialect: Dialect
  readonly system: RunningSystem
  readonly read: Reader
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'listings')
  const stores: Filled[] = []
  const found: Measurement[] = []
  const notes: string[] = []
  let footprints: Table | undefined
  try {
    for (const [store, dialect] of [[context.quorate, 'quorate'] as const, [context.etcd, 'etcd'] as const]) {
      if (store === undefined) continue
      const system = await store.start(temporaryFolder('listings'), { nodes: 3 })
      const read = dialect === 'quorate' ? ours(system.urls[0]!) : theirs(context, system.urls[0]!)
      stores.push({ store: store.name, dialect, system, read })
      context.progress(`listings: filling ${store.name}`)
      await fillKeys(context, system, dialect, { keys: KEYS, valueBytes: BENCH_VALUE_BYTES })
    }
    await Promise.all(stores.map(({ system }) => waitUntilIdle(system, IDLE_MS_MAX)))
    const resident = stores.map(({ system }) => residentOf(system))
    for (const store of stores) {
      const note = await attempts.make(`warm-up of ${store.store}`, () => warmUp(context, store))
      if (note !== undefined) notes.push(note)
    }
    for (let round = 1; round <= context.rounds; round++)
      for (const what of readsOf(context))
        for (const store of round % 2 === 1 ? stores : stores.toReversed()) {
          const label = `round ${round}: ${NAMES[what]}, ${store.store}`
          const measured = await attempts.make(label, () => measure(store, what))
          if (measured === undefined) continue
          found.push(measured)
          context.progress(`${label}: ${measured.ms.toFixed(0)} ms, ${measured.cpuMs.toFixed(0)} of CPU`)
        }
    footprints = await attempts.make('restarts', () => footprintTable(context, stores, resident))
  } finally {
    await Promise.all(stores.map(({ system }) => system.stop()))
  }
  if (context.etcd !== undefined && context.etcdLoad === undefined)
    notes.push(`Listings of etcd are measured with etcdctl alone; for its Go client: ${GO_LOAD_INSTALL.etcd}.`)
  const summaryOf = (what: What, store: string, unit: 'ms' | 'cpuMs'): Summary | undefined => {
    const times = found.filter((one) => one.what === what && one.store === store).map((one) => one[unit])
    return times.length === 0 ? undefined : summarize(times)
  }
  const cellsOf = (what: What, store: string): string[] => {
    const cpu = summaryOf(what, store, 'cpuMs')?.median
    // The kernel counts CPU time in ticks of 10 ms.
    return [
      rangeCell(summaryOf(what, store, 'ms'), whole),
      cpu === undefined ? '' : cpu <= 10 ? 'up to 10' : whole(cpu),
    ]
  }
  const rows = readsOf(context).map((what) => [NAMES[what]].concat(cellsOf(what, 'Quorate'), cellsOf(what, 'etcd')))
  const goals = WHAT.flatMap((id) => reached(id, summaryOf(id, 'Quorate', 'ms'), (ms) => `${whole(ms)} ms`))
  const times = { title: 'Time until all has been read, and CPU time of the node that was asked', head: HEAD, rows }
  return {
    title: `${whole(KEYS)} keys: listings, memory and restarts`,
    tables: footprints === undefined ? [times] : [times, footprints],
    charts: [],
    goals,
    notes,
    failures: attempts.failures,
    raw: found,
  }
}

/** Reads the range once in each way, while other clients record a history. Returns a note about that history. */
async function warmUp(context: BenchContext, { store, dialect, system, read }: Filled): Promise<string> {
  const readAll = async (): Promise<void> => {
    for (const what of readsOf(context)) await read(what)
  }
  const { operations } = await checkBeside(system.urls, 'listings', readAll(), { dialect, pauseMs: HISTORY_PAUSE_MS })
  await waitUntilIdle(system, IDLE_MS_MAX)
  return `Linearizable history during listings: ${operations} operations on ${store}.`
}

async function measure({ store, system, read }: Filled, what: What): Promise<Measurement | undefined> {
  // Exclude the other nodes, which receive no requests but do background work.
  const { pid } = system.processes[0]!
  const before = cpuMicros(pid)
  const reading = await read(what)
  return reading && { store, what, ms: reading.ms, cpuMs: (cpuMicros(pid) - before) / 1_000 / reading.times }
}

/** Kills and restarts a follower of each store in each round. `resident` has the memory of each store's nodes. */
async function footprintTable(
  { rounds }: BenchContext,
  stores: readonly Filled[],
  resident: readonly (readonly number[])[],
): Promise<Table> {
  const readyMs = stores.map((): number[] => [])
  for (let round = 0; round < rounds; round++)
    for (const [at, { system }] of stores.entries())
      readyMs[at]!.push(await restart((await system.leaderFirst()).nodes.slice(1, 2)))
  return {
    title: 'Memory and restarts',
    head: ['', ...stores.map(({ store }) => store)],
    rows: [
      ['Resident memory of a node after filling, MiB', ...resident.map((bytes) => spread(summarize(bytes), mebibytes))],
      ['Restart of a killed follower until it is ready, ms', ...readyMs.map((ms) => spread(summarize(ms), whole))],
    ],
  }
}

const ours =
  (url: string): Reader =>
  async (what) => {
    if (what === 'list-command')
      return await timeOf(execPath, [BIN, 'get', '--prefix', PREFIX, '--endpoints', url], process.env)
    const startMs = performance.now()
    if (what === 'count') {
      const { body } = await request(`${url}/v1/kv?prefix=${PREFIX}&countOnly`)
      assertAll(((await body.json()) as { readonly count: number }).count)
    } else {
      const address = `${url}/v1/kv?prefix=${PREFIX}${what === 'list-keys' ? '&keysOnly' : ''}`
      const { body } = await request(address, { headers: { accept: 'application/x-ndjson' } })
      let lines = 0
      for await (const chunk of body as AsyncIterable<Buffer>)
        for (let at = chunk.indexOf(10); at !== -1; at = chunk.indexOf(10, at + 1)) lines++
      assertAll(lines)
    }
    return { ms: performance.now() - startMs, times: 1 }
  }

const theirs =
  ({ etcdLoad }: BenchContext, url: string): Reader =>
  async (what) => {
    if (what === 'list-command')
      return await timeOf('etcdctl', ['get', '--prefix', PREFIX, '--endpoints', url], {
        ...process.env,
        ETCDCTL_API: '3',
      })
    if (etcdLoad === undefined) return undefined
    const load = { endpoints: [url], op: what, clients: 1, seconds: 0.5, keys: KEYS }
    const { latency, operations } = assertClean(what, await runGoLoad(etcdLoad, load))
    return { ms: latency.p50 / 1_000, times: operations }
  }

function assertAll(count: number): void {
  if (count !== KEYS) throw new Error(`${count} keys were read instead of ${KEYS}`)
}

/** Measures the program's total run time. Its output is discarded. */
async function timeOf(program: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<Reading> {
  const startMs = performance.now()
  const [code] = (await once(spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit'], env }), 'exit')) as [number]
  if (code !== 0) throw new Error(`${program} ended with exit code ${code}`)
  return { ms: performance.now() - startMs, times: 1 }
}

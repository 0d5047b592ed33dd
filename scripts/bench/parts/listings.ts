// Measures how long one client takes to read a large range: all entries, keys only, the count, and through the CLI.
// Both clusters run and are measured alternately.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { execPath } from 'node:process'
import { request } from 'undici'
import { temporaryFolder } from '../cleanup.ts'
import { spread } from '../goals.ts'
import type { Reached } from '../goals.ts'
import { GO_LOAD_INSTALL, runGoLoad } from '../load/go-load.ts'
import { BENCH_VALUE_BYTES } from '../load/requests.ts'
import { CpuMeter } from '../measure.ts'
import { summarize } from '../statistics.ts'
import { BIN } from '../systems/quorate.ts'
import { waitUntilIdle } from '../systems/system.ts'
import type { RunningSystem } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { assertClean, fillKeys } from './drivers.ts'
import type { BenchContext, Part, PartResult } from './part.ts'

const KEYS = 100_000
const PREFIX = 'bench/'
const WHAT = ['list', 'list-keys', 'count', 'list-command'] as const
type What = (typeof WHAT)[number]

const NAMES: Readonly<Record<What, string>> = {
  list: 'whole range',
  'list-keys': 'names of all keys',
  count: 'number of keys',
  'list-command': '`quorate get --prefix`, `etcdctl get --prefix`',
}

const HEAD = ['', 'Quorate', 'etcd', 'Quorate, CPU', 'etcd, CPU']

export const listings: Part = {
  name: 'listings',
  runs: 'matrix',
  summary: `time to read a range of ${KEYS.toLocaleString('en-US')} keys`,
  estimateSeconds: ({ rounds }) => 40 + rounds * 12,
  run,
}

interface Reading {
  /** Time to read the whole range once. */
  readonly ms: number
  /** Number of reads. The etcd client repeats the read for one second. */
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
  readonly system: RunningSystem
  readonly read: Reader
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'listings')
  const stores: Filled[] = []
  const found: Measurement[] = []
  try {
    for (const store of [context.quorate, context.etcd]) {
      if (store === undefined) continue
      const system = await store.start(temporaryFolder('listings'), { nodes: 3 })
      const isOurs = store === context.quorate
      stores.push({
        store: store.name,
        system,
        read: isOurs ? ours(system.urls[0]!) : theirs(context, system.urls[0]!),
      })
      context.progress(`listings: filling ${store.name}`)
      await fillKeys(context, system, isOurs ? 'quorate' : 'etcd', { keys: KEYS, valueBytes: BENCH_VALUE_BYTES })
    }
    for (const { system } of stores) await waitUntilIdle(system)
    // The first round is a JIT warm-up and is not counted.
    for (let round = 0; round <= context.rounds; round++)
      for (const what of WHAT)
        for (const { store, system, read } of stores) {
          // Exclude the other nodes, which receive no requests but do background work.
          const meter = new CpuMeter(system.processes.slice(0, 1))
          const reading = await attempts.make(`${store}, ${NAMES[what]}`, () => read(what))
          if (reading === undefined || round === 0) continue
          const { ms, times } = reading
          const cpuMs = Object.values(meter.spent()).reduce((sum, micros) => sum + micros / 1_000 / times, 0)
          found.push({ store, what, ms, cpuMs })
          context.progress(`${store}, ${NAMES[what]}, round ${round}: ${ms.toFixed(0)} ms, ${cpuMs.toFixed(0)} of CPU`)
        }
  } finally {
    await Promise.all(stores.map(({ system }) => system.stop()))
  }
  const textOf = (what: What, store: string, unit: 'ms' | 'cpuMs' = 'ms'): string => {
    const times = found.filter((one) => one.what === what && one.store === store).map((one) => one[unit])
    return times.length === 0 ? '' : spread(summarize(times), (ms) => ms.toFixed(ms < 10 ? 1 : 0))
  }
  const columns = [
    ['Quorate', 'ms'],
    ['etcd', 'ms'],
    ['Quorate', 'cpuMs'],
    ['etcd', 'cpuMs'],
  ] as const
  const rows = WHAT.map((what) => [NAMES[what], ...columns.map(([store, unit]) => textOf(what, store, unit))])
  const goals = WHAT.flatMap((id): Reached[] => {
    const times = found.filter((one) => one.what === id && one.store === 'Quorate').map(({ ms }) => ms)
    return times.length === 0 ? [] : [{ id, value: summarize(times).median, text: `${textOf(id, 'Quorate')} ms` }]
  })
  return {
    title: `Ranges of ${KEYS.toLocaleString('en-US')} keys`,
    tables: [{ title: 'Time until all has been read, and CPU time of the node that was asked, ms', head: HEAD, rows }],
    charts: [],
    goals,
    notes:
      context.etcd === undefined || context.etcdLoad !== undefined
        ? []
        : [`Listings of etcd are measured with etcdctl alone; for its Go client: ${GO_LOAD_INSTALL.etcd}.`],
    failures: attempts.failures,
    raw: found,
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
    const load = { endpoints: [url], op: what, clients: 1, seconds: 1, keys: KEYS }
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

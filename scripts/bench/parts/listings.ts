// Measures how long one client takes to read a large range: all entries, keys only, and the count. All clusters run and
// are measured alternately. The filled clusters also provide the results for memory and restart time.
import { request } from 'undici'
import { mebibytes, rangeCell, whole } from '../format.ts'
import { checkBeside } from '../history.ts'
import { runGoLoad } from '../load/go-load.ts'
import { assertClean } from '../load/load-result.ts'
import { BENCH_VALUE_BYTES } from '../load/requests.ts'
import { anonymousBytes, cpuMicros, residentBytes } from '../measure.ts'
import { median, summarize } from '../statistics.ts'
import { waitUntilIdle } from '../systems/system.ts'
import { Attempts } from './attempt.ts'
import { absences, Testbed, type Subject } from './comparison/testbed.ts'
import { storesOf, type BenchContext, type Part, type PartResult, type Table } from './part.ts'

const KEYS = 100_000
const PREFIX = 'bench/'
const IDLE_MS_MAX = 10_000
const HISTORY_PAUSE_MS = 50

const NAMES = { list: 'All entries', 'list-keys': 'Keys only', count: 'Count' } as const
type Listing = keyof typeof NAMES
const LISTINGS = Object.keys(NAMES) as Listing[]

export const listings: Part = {
  name: 'listings',
  runs: 'default',
  budgetSeconds: (context) => storesOf(context) * (15 + 4 * context.rounds),
  summary: `time to read a range of ${whole(KEYS)} keys; memory and restart time with them`,
  run,
}

interface Timing {
  readonly ms: number
  /** CPU time of the node that served the read, or that was restarted. */
  readonly cpuMs: number
}

interface Measurement extends Timing {
  readonly store: string
  readonly listing: Listing
}

async function run(context: BenchContext): Promise<PartResult> {
  const attempts = new Attempts(context, 'listings')
  const testbed = new Testbed(context, { keys: KEYS, valueBytes: BENCH_VALUE_BYTES })
  const stores = testbed.subjects
  const found: Measurement[] = []
  const notes = absences(context)
  try {
    await testbed.startStores()
    await Promise.all(stores.map(({ system }) => waitUntilIdle(system, IDLE_MS_MAX)))
    const memory = memoryRows(stores)
    for (const store of stores) {
      await attempts.make(`warm-up of ${store.name}`, async () => notes.push(await warmUp(context, store)))
    }
    for (let round = 1; round <= context.rounds; round++)
      for (const listing of LISTINGS)
        for (const store of round % 2 === 1 ? stores : stores.toReversed()) {
          const label = `round ${round}: ${NAMES[listing]}, ${store.name}`
          const timing = await attempts.make(label, () => measure(context, store, listing))
          if (timing === undefined) continue
          found.push({ ...timing, store: store.name, listing })
          context.progress(`${label}: ${whole(timing.ms)} ms, ${whole(timing.cpuMs)} of CPU`)
        }
    const restarts = (await attempts.make('restarts', () => restartRows(context, stores))) ?? []
    const head = ['', ...stores.map(({ name }) => name)]
    return {
      title: 'Listings, memory and restarts',
      tables: [
        listingTable(stores, found),
        { title: `Three nodes with ${whole(KEYS)} keys`, head, rows: [...memory, ...restarts] },
      ],
      notes,
      failures: attempts.failures,
      raw: found,
    }
  } finally {
    await testbed.stop()
  }
}

function listingTable(stores: readonly Subject[], found: readonly Measurement[]): Table {
  const cellsOf = (listing: Listing, store: string): string[] => {
    const timings = found.filter((one) => one.listing === listing && one.store === store)
    if (timings.length === 0) return ['', '']
    const cpu = median(timings.map(({ cpuMs }) => cpuMs))
    // The kernel counts CPU time in ticks of 10 ms.
    return [rangeCell(summarize(timings.map(({ ms }) => ms)), whole), cpu <= 10 ? 'up to 10' : whole(cpu)]
  }
  return {
    title: `Time to read ${whole(KEYS)} keys, and CPU time of the serving node`,
    caption:
      "Quorate's reader counts lines of JSON without parsing them, whereas etcd's Go client decodes the response.",
    head: ['', ...stores.flatMap(({ name }) => [`${name}, ms`, 'CPU ms'])],
    rows: LISTINGS.map((listing) => [NAMES[listing], ...stores.flatMap(({ name }) => cellsOf(listing, name))]),
  }
}

/** Reads the range once in each way, while other clients record a history. Returns a note about that history. */
async function warmUp(context: BenchContext, store: Subject): Promise<string> {
  const readAll = async (): Promise<void> => {
    for (const listing of LISTINGS) await measure(context, store, listing)
  }
  const options = { dialect: store.dialect!, pauseMs: HISTORY_PAUSE_MS }
  const { operations } = await checkBeside(store.system.urls, 'listings', readAll(), options)
  await waitUntilIdle(store.system, IDLE_MS_MAX)
  return `Linearizable history during listings: ${operations} operations on ${store.name}.`
}

async function measure({ etcdLoad }: BenchContext, { system, dialect }: Subject, listing: Listing): Promise<Timing> {
  // Exclude the other nodes, which receive no requests but do background work.
  const [url, pid] = [system.urls[0]!, system.pids[0]!]
  const before = cpuMicros(pid)
  const { ms, times } = await (dialect === 'etcd' ? readEtcd(etcdLoad!, url, listing) : readQuorate(url, listing))
  return { ms, cpuMs: (cpuMicros(pid) - before) / 1_000 / times }
}

interface Reading {
  /** Time to read the whole range once. */
  readonly ms: number
  /** Number of reads. The etcd client repeats the read for half a second. */
  readonly times: number
}

async function readQuorate(url: string, listing: Listing): Promise<Reading> {
  const startMs = performance.now()
  let count = 0
  if (listing === 'count') {
    const { body, statusCode } = await request(`${url}/v1/kv?prefix=${PREFIX}&countOnly`)
    if (statusCode !== 200) throw new Error(`the count failed with ${statusCode}: ${await body.text()}`)
    count = ((await body.json()) as { readonly count: number }).count
  } else {
    const address = `${url}/v1/kv?prefix=${PREFIX}${listing === 'list-keys' ? '&keysOnly' : ''}`
    const { body } = await request(address, { headers: { accept: 'application/x-ndjson' } })
    for await (const chunk of body as AsyncIterable<Buffer>)
      for (let at = chunk.indexOf(10); at !== -1; at = chunk.indexOf(10, at + 1)) count++
  }
  if (count !== KEYS) throw new Error(`${count} keys were read instead of ${KEYS}`)
  return { ms: performance.now() - startMs, times: 1 }
}

async function readEtcd(program: string, endpoint: string, op: Listing): Promise<Reading> {
  const result = assertClean(op, await runGoLoad(program, { endpoint, op, clients: 1, seconds: 0.5, keys: KEYS }))
  return { ms: result.medianMicros! / 1_000, times: result.operations }
}

function memoryRows(stores: readonly Subject[]): string[][] {
  const cells = (bytesOf: (pid: number) => number): string[] =>
    stores.map(({ system }) => rangeCell(summarize(system.pids.map((pid) => bytesOf(pid))), mebibytes))
  return [
    ['Resident memory of a node after filling, MiB', ...cells(residentBytes)],
    ['Private memory (without mapped files), MiB', ...cells(anonymousBytes)],
  ]
}

/** Kills and restarts a follower of each store in each round. */
export async function restartRows({ rounds, progress }: BenchContext, stores: readonly Subject[]): Promise<string[][]> {
  const restarts = stores.map((): Timing[] => [])
  for (let round = 1; round <= rounds; round++)
    for (const [at, { name, system }] of stores.entries()) {
      progress(`round ${round}: restart, ${name}`)
      const follower = (await system.leaderFirst()).nodes[1]!
      await follower.process.stop()
      const startMs = performance.now()
      follower.process.start()
      await follower.ready()
      restarts[at]!.push({ ms: performance.now() - startMs, cpuMs: cpuMicros(follower.process.pid) / 1_000 })
    }
  const cells = (unit: keyof Timing): string[] =>
    restarts.map((timings) => rangeCell(summarize(timings.map((timing) => timing[unit])), whole))
  return [
    ['Restart of a killed follower until it is ready, ms', ...cells('ms')],
    ['Its CPU time until then, ms', ...cells('cpuMs')],
  ]
}

// Ages each store with the same churn, and then measures its size on disk and the reads that pass over deleted keys.
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { request } from 'undici'
import { temporaryFolder } from '../cleanup.ts'
import { mebibytes, onePlace, rangeCell, whole } from '../format.ts'
import { folderBytes } from '../measure.ts'
import { summarize } from '../statistics.ts'
import { waitUntilIdle, type RunningNode, type RunningSystem } from '../systems/system.ts'
import {
  DOCUMENTS,
  firstJobAfter,
  LIVE_KEYS,
  PER_TRANSACTION,
  QUEUE,
  SESSIONS,
  sessionsAfter,
  wavesOf,
} from './old-store/churn.ts'
import { agingEtcd, agingQuorate, type AgingClient, type AgingStore } from './old-store/stores.ts'
import { storesOf, type BenchContext, type Part, type PartResult, type Table } from './part.ts'
import { withRatioColumn } from './ratio-column.ts'

/** Fewer transactions would not create all live sessions. */
export const CHURN_MIN = LIVE_KEYS / PER_TRANSACTION.sessions
/** The typical rate on two cores. */
const TRANSACTIONS_PER_SECOND = 100
const IDLE_MS_MAX = 60_000

const ROWS = {
  history: ['Revisions in the history', whole],
  directory: ['Data directory of a node, MiB', mebibytes],
  state: ['Its keys and history, without the Raft log, MiB', mebibytes],
  defragmented: ['The same after a manual defragmentation, MiB', mebibytes],
  firstJob: ['First job of the queue, first read at each node, ms', onePlace],
  jobAgain: ['First job of the queue, read again, ms', onePlace],
  restart: ['Restart of a killed follower until it is ready, ms', whole],
  jobAfterRestart: ['First job of the queue after that restart, ms', onePlace],
  listingAfterRestart: [`Listing of ${whole(LIVE_KEYS)} sessions after that restart, ms`, onePlace],
} as const

type Samples = Partial<Record<keyof typeof ROWS, number[]>>

/** Both stores keep a tenth of the transactions as history. */
const revisionsKept = ({ churn }: BenchContext): number => Math.floor(churn / 10)

export const oldStore: Part = {
  name: 'old-store',
  runs: 'default',
  budgetSeconds: (context) => storesOf(context) * (20 + context.churn / TRANSACTIONS_PER_SECOND + 4 * context.rounds),
  summary: 'disk size, the first job of a queue and a listing after a restart, after much churn',
  run,
}

async function run(context: BenchContext): Promise<PartResult> {
  const aged: AgedCluster[] = []
  try {
    for (const store of await storesToAge(context)) {
      const system = await store.system.start(temporaryFolder('old'), { nodes: 3, flags: store.flags })
      const cluster = new AgedCluster(context, store, system)
      aged.push(cluster)
      await cluster.churn()
    }
    for (const cluster of aged) await cluster.measureAtRest()
    for (let round = 1; round <= context.rounds; round++)
      for (const cluster of round % 2 === 1 ? aged : aged.toReversed()) {
        context.progress(`round ${round}: restart, ${cluster.name}`)
        await cluster.measureRestart()
      }
    for (const cluster of aged) await cluster.measureDefragmented()
    const raw = Object.fromEntries(aged.map(({ name, samples }) => [name, samples]))
    const notes = context.etcd3 === undefined ? ['etcd was not measured.'] : []
    return { title: 'An old store', tables: [tableOf(context, raw)], notes, raw }
  } finally {
    await Promise.all(aged.map(({ system }) => system.stop()))
  }
}

async function storesToAge(context: BenchContext): Promise<AgingStore[]> {
  const { quorate, etcd, etcd3, baseline } = context
  const revisions = revisionsKept(context)
  const stores = [await agingQuorate(quorate, revisions)]
  if (etcd !== undefined && etcd3 !== undefined) stores.push(agingEtcd(etcd, etcd3, revisions))
  if (baseline !== undefined) stores.push(await agingQuorate(baseline, revisions))
  return stores
}

function tableOf(context: BenchContext, stores: Readonly<Record<string, Samples>>): Table {
  const { churn } = context
  const rows = Object.entries(ROWS).map(([id, [name, format]]) => {
    const found = Object.values(stores).map((samples) => samples[id as keyof Samples])
    return [name as string].concat(found.map((values) => rangeCell(values && summarize(values), format)))
  })
  const caption = [
    `The jobs and sessions pass through ${whole(churn)} transactions, which also write ${mebibytes(churn * DOCUMENTS.bytes)} MiB to ${DOCUMENTS.count} documents, and leave ${whole(LIVE_KEYS)} jobs and ${whole(LIVE_KEYS)} sessions.`,
    `Both stores are set to keep ${whole(revisionsKept(context))} revisions, which is not the default of either.`,
    'Quorate has `--history-revisions`, and also keeps retained versions of deleted keys.',
    'etcd is compacted by its client, and has the same number as its `--snapshot-count`.',
    'Reads use the npm clients, and the files stay in the page cache.',
  ]
  return withRatioColumn({
    title: `After ${whole(churn * PER_TRANSACTION.jobs)} jobs and ${whole(churn * PER_TRANSACTION.sessions)} login sessions`,
    head: ['', ...Object.keys(stores)],
    rows,
    caption: caption.join(' '),
  })
}

class AgedCluster {
  readonly name: string
  readonly system: RunningSystem
  readonly samples: Samples = {}
  readonly #context: BenchContext
  readonly #store: AgingStore

  constructor(context: BenchContext, store: AgingStore, system: RunningSystem) {
    this.name = store.system.name
    this.system = system
    this.#context = context
    this.#store = store
  }

  /** A store that needs it is compacted whenever its history has grown by a quarter, and at the end. */
  async churn(): Promise<void> {
    const { churn, progress } = this.#context
    const kept = revisionsKept(this.#context)
    await this.#withClient(this.system.nodes[0]!, async (client) => {
      let [done, compacted] = [0, 0]
      for (const wave of wavesOf(churn)) {
        const revision = Math.max(...(await Promise.all(wave.map((changes) => client.commit(changes)))))
        done += wave.length
        if (revision - kept < compacted + kept / 4 && done < churn) continue
        compacted = revision - kept
        await client.compact?.(compacted)
        progress(`${this.name}: ${whole(done)} of ${whole(churn)} transactions`)
      }
    })
    await waitUntilIdle(this.system, IDLE_MS_MAX)
  }

  async measureAtRest(): Promise<void> {
    for (const node of this.system.nodes) {
      this.#record('history', await this.#historyLength(node))
      this.#record('directory', folderBytes(node.dataDir))
      this.#record('state', this.#stateBytes(node))
      await this.#withClient(node, async (client) => {
        this.#record('firstJob', await this.#timeFirstJob(client))
        for (let round = 0; round < this.#context.rounds; round++)
          this.#record('jobAgain', await this.#timeFirstJob(client))
      })
    }
  }

  async measureRestart(): Promise<void> {
    const follower = (await this.system.leaderFirst()).nodes[1]!
    await follower.process.stop()
    const startMs = performance.now()
    follower.process.start()
    await follower.ready()
    this.#record('restart', performance.now() - startMs)
    await this.#withClient(follower, async (client) => {
      this.#record('jobAfterRestart', await this.#timeFirstJob(client))
      this.#record('listingAfterRestart', await timeListing(client, SESSIONS, sessionsAfter(this.#context.churn)))
    })
    await waitUntilIdle(this.system, IDLE_MS_MAX)
  }

  async measureDefragmented(): Promise<void> {
    for (const node of this.system.nodes)
      await this.#withClient(node, async (client) => {
        if (client.defragment === undefined) return
        await client.defragment()
        this.#record('defragmented', this.#stateBytes(node))
      })
  }

  /** A listing of an empty prefix comes first, so that no measurement includes the time to connect. */
  async #withClient({ url }: RunningNode, use: (client: AgingClient) => Promise<void>): Promise<void> {
    const client = this.#store.connect(url)
    try {
      await client.list('unused/', 1)
      await use(client)
    } finally {
      await client.close()
    }
  }

  #timeFirstJob(client: AgingClient): Promise<number> {
    return timeListing(client, QUEUE, [firstJobAfter(this.#context.churn)])
  }

  /** Shows whether the stores have really kept the same history. */
  async #historyLength({ url }: RunningNode): Promise<number> {
    const metrics = await (await request(`${url}/metrics`)).body.text()
    const [current, oldest] = this.#store.revisionMetrics.map((name) => {
      const line = new RegExp(`^${name}(?:\\{.*\\})? (.+)$`, 'm').exec(metrics)
      if (line === null) throw new Error(`${this.name} has no metric ${name}`)
      return Number(line[1])
    })
    return current! - oldest!
  }

  #stateBytes({ dataDir }: RunningNode): number {
    return folderBytes(join(dataDir, this.#store.stateFolder))
  }

  #record(row: keyof Samples, value: number): void {
    this.samples[row] = [...(this.samples[row] ?? []), value]
  }
}

/** Returns the time of the read in milliseconds. Throws unless the prefix starts with the expected keys. */
async function timeListing(client: AgingClient, prefix: string, expected: readonly string[]): Promise<number> {
  const startMs = performance.now()
  const keys = await client.list(prefix, expected.length)
  const tookMs = performance.now() - startMs
  if (isDeepStrictEqual(keys, expected)) return tookMs
  throw new Error(
    `${prefix} has the wrong keys: ${keys.length} from ${keys[0]}, instead of ${expected.length} from ${expected[0]}`,
  )
}

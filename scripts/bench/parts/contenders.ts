// The configurations compared in the throughput part: each store and protocol, with its load generator.
import { removeFolder, temporaryFolder } from '../cleanup.ts'
import { runClientLoad } from '../load/client-run.ts'
import { GO_LOAD_INSTALL, runGoLoad } from '../load/go-load.ts'
import type { LoadResult } from '../load/load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES } from '../load/requests.ts'
import type { Dialect } from '../load/requests.ts'
import { assertFilled } from '../load/run-load.ts'
import { runWrk, WRK_INSTALL } from '../load/wrk.ts'
import { ceiling } from '../systems/ceiling.ts'
import { ETCD_INSTALL } from '../systems/etcd.ts'
import { NATS_INSTALL } from '../systems/nats.ts'
import type { RunningSystem, System } from '../systems/system.ts'
import { ZOOKEEPER_INSTALL } from '../systems/zookeeper.ts'
import { DEFAULTS, LEAD_IN_SECONDS, fillKeys } from './drivers.ts'
import type { BenchContext, AdditionalStore } from './part.ts'

export type Kind = 'put' | 'get'

export interface Drive {
  readonly kind: Kind
  readonly clients: number
  readonly seconds: number
  readonly seed: number
  /** Called when the measurement starts, after the generator's preparations. */
  readonly onStart?: () => void
}

/** The protocol or client used to reach a store. */
export type DriveMode = 'http' | 'client' | 'client-txn' | 'grpc' | 'txn' | 'json' | 'nats' | 'zookeeper' | 'ceiling'

export interface Contender {
  readonly way: DriveMode
  readonly name: string
  readonly system: RunningSystem
  readonly kinds: readonly Kind[]
  readonly clients: readonly number[]
  drive(this: void, drive: Drive): Promise<LoadResult>
}

export interface Contenders {
  readonly contenders: readonly Contender[]
  readonly systems: readonly RunningSystem[]
  /** Missing packages and how to install them. */
  readonly notes: readonly string[]
  stop(): Promise<void>
}

const BOTH: readonly Kind[] = ['put', 'get']
const SHORT_CLIENTS = [1, 256]
const FULL_CLIENTS = [1, 64, 256, 1_000]
/**
 * Caller counts for the TypeScript client, whose batches grow with the number of callers. Intermediate counts add no
 * information.
 */
const CALLERS = [1, 256, 1_000]
/** Client counts for configurations that are measured only for comparison. */
const COLUMN_CLIENTS = [256]
/** Client counts for transactions; the goal uses the better result. More concurrent transactions would only queue. */
const TXN_CLIENTS = [16, 64]
const TXN_PUTS = 128
/**
 * Number of concurrent clients that fill NATS and ZooKeeper. NATS has no transactions, so its keys are written one by
 * one.
 */
const FILLERS = 64

const txnClients = ({ isShort }: BenchContext): readonly number[] => (isShort ? TXN_CLIENTS.slice(0, 1) : TXN_CLIENTS)

/** Starts all stores with fresh data in separate directories, and fills them. */
export async function startContenders(context: BenchContext): Promise<Contenders> {
  const systems: RunningSystem[] = []
  const requests = temporaryFolder('requests')
  const stop = async (): Promise<void> => {
    await Promise.all(systems.map((system) => system.stop()))
    removeFolder(requests)
  }
  const start = async (system: System, nodes: 1 | 3): Promise<RunningSystem> => {
    const running = await system.start(temporaryFolder(system.name.toLowerCase()), { nodes })
    systems.push(running)
    return running
  }
  try {
    const contenders = [...ours(context, await start(context.quorate, 3), requests)]
    if (context.etcd !== undefined) contenders.push(...theirs(context, await start(context.etcd, 3), requests))
    for (const { system, way } of contenders.filter(({ way }) => way === 'client' || way === 'json')) {
      context.progress(`filling ${BENCH_KEYS} keys of ${way === 'json' ? 'etcd' : 'Quorate'}`)
      await fillKeys(context, system, way === 'json' ? 'etcd' : 'quorate', DEFAULTS)
    }
    for (const way of ['nats', 'zookeeper'] as const) {
      const store = context[way]
      if (store !== undefined) contenders.push(await further(way, store, await start(store.system, 3)))
    }
    if (context.hasWrk) contenders.push(...overHttp('ceiling', await start(ceiling, 1), requests, context))
    const wanted = contenders.filter(({ clients }) => clients.length > 0)
    return { contenders: wanted, systems, notes: absences(context), stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/**
 * Runs the load for one unmeasured second, and then measures it. The TypeScript client's generator does its own
 * warm-up.
 */
async function afterLeadIn(drive: Drive, load: (drive: Drive) => Promise<LoadResult>): Promise<LoadResult> {
  await load({ ...drive, seconds: LEAD_IN_SECONDS })
  drive.onStart?.()
  return load(drive)
}

function ours(context: BenchContext, system: RunningSystem, folder: string): Contender[] {
  const client: Contender = {
    way: 'client',
    name: 'Quorate, TypeScript client',
    system,
    kinds: BOTH,
    clients: context.isShort ? SHORT_CLIENTS.slice(1) : CALLERS,
    drive: ({ kind, clients, seconds, seed, onStart }) =>
      runClientLoad({ endpoints: system.urls, kind, callers: clients, seconds, seed }, onStart),
  }
  const transactions: Contender = {
    way: 'client-txn',
    name: `Quorate, TypeScript client, transactions of ${TXN_PUTS} puts`,
    system,
    kinds: ['put'],
    clients: txnClients(context),
    drive: ({ clients, seconds, seed, onStart }) =>
      runClientLoad({ endpoints: system.urls, kind: 'txn', batch: TXN_PUTS, callers: clients, seconds, seed }, onStart),
  }
  return [...overHttp('http', system, folder, context), client, transactions]
}

function theirs(context: BenchContext, system: RunningSystem, folder: string): Contender[] {
  const { etcdLoad } = context
  const json = overHttp('json', system, folder, context)
  if (etcdLoad === undefined) return json
  const endpoints = [system.urls[0]!]
  const common = { endpoints, keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES }
  return [
    {
      way: 'grpc',
      name: 'etcd, Go client',
      system,
      kinds: BOTH,
      clients: context.isShort ? SHORT_CLIENTS : FULL_CLIENTS,
      drive: (drive) =>
        afterLeadIn(drive, ({ kind, clients, seconds, seed }) =>
          runGoLoad(etcdLoad, { ...common, op: kind, clients, seconds, seed }),
        ),
    },
    {
      way: 'txn',
      name: `etcd, Go client, transactions of ${TXN_PUTS} puts`,
      system,
      kinds: ['put'],
      clients: txnClients(context),
      drive: (drive) =>
        afterLeadIn(drive, ({ clients, seconds, seed }) =>
          runGoLoad(etcdLoad, { ...common, op: 'txn', batch: TXN_PUTS, clients, seconds, seed }),
        ),
    },
    ...json,
  ]
}

/**
 * Fills NATS or ZooKeeper and returns its contender. The first write also creates the bucket or the parent nodes that
 * the generator needs.
 */
async function further(
  way: 'nats' | 'zookeeper',
  { system: store, load }: AdditionalStore,
  system: RunningSystem,
): Promise<Contender> {
  const common = { endpoints: system.urls, keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES }
  assertFilled(await runGoLoad(load, { ...common, op: 'fill', clients: FILLERS }))
  return {
    way,
    name: `${store.name}, Go client`,
    system,
    kinds: BOTH,
    clients: COLUMN_CLIENTS,
    drive: (drive) =>
      afterLeadIn(drive, ({ kind, clients, seconds, seed }) =>
        runGoLoad(load, { ...common, op: kind, clients, seconds, seed }),
      ),
  }
}

const HTTP_NAMES = { http: 'Quorate, HTTP', json: 'etcd, JSON over HTTP', ceiling: 'ceiling, HTTP' } as const

function overHttp(
  way: keyof typeof HTTP_NAMES,
  system: RunningSystem,
  folder: string,
  context: BenchContext,
): Contender[] {
  const dialect: Dialect = way === 'json' ? 'etcd' : 'quorate'
  const common = { folder, url: system.urls[0]!, dialect, keys: BENCH_KEYS, valueBytes: BENCH_VALUE_BYTES }
  const short = way === 'http' ? SHORT_CLIENTS : way === 'ceiling' ? SHORT_CLIENTS.slice(1) : []
  const full = way === 'http' ? FULL_CLIENTS : COLUMN_CLIENTS
  return [
    {
      way,
      name: HTTP_NAMES[way],
      system,
      kinds: BOTH,
      clients: context.hasWrk ? (context.isShort ? short : full) : [],
      drive: (drive) =>
        afterLeadIn(drive, ({ kind, clients, seconds, seed }) =>
          runWrk({ ...common, kind, connections: clients, seconds, seed }),
        ),
    },
  ]
}

function absences(context: BenchContext): string[] {
  const notes: string[] = []
  if (!context.hasWrk) notes.push(`wrk is not installed (Debian: ${WRK_INSTALL}): HTTP was not measured.`)
  if (context.etcd === undefined)
    notes.push(`etcd is not installed (Debian: ${ETCD_INSTALL}): only Quorate was measured.`)
  else if (context.etcdLoad === undefined) {
    notes.push(
      `the Go client of etcd could not be built (Debian: ${GO_LOAD_INSTALL.etcd}): etcd was measured over JSON only.`,
    )
  }
  if (context.nats === undefined && !context.isShort) {
    notes.push(`NATS is not measured: not installed (Debian: ${NATS_INSTALL}; ${GO_LOAD_INSTALL.nats}).`)
  }
  if (context.zookeeper === undefined && !context.isShort) {
    notes.push(`ZooKeeper is not measured: not installed (Debian: ${ZOOKEEPER_INSTALL}; ${GO_LOAD_INSTALL.zookeeper}).`)
  }
  return notes
}

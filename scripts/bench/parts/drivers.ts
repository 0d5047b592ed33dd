// Load drivers for the latency and growth parts: HTTP for Quorate, and the Go client for etcd, or JSON if that client
// cannot be built.
import { runClientLoad } from '../load/client-run.ts'
import { runGoLoad } from '../load/go-load.ts'
import type { LoadResult } from '../load/load-result.ts'
import { BENCH_KEYS, BENCH_VALUE_BYTES, fillKeysOf } from '../load/requests.ts'
import type { Dialect } from '../load/requests.ts'
import { assertFilled, fill, runLoad, targetOf } from '../load/run-load.ts'
import type { RunningSystem, System } from '../systems/system.ts'
import type { BenchContext } from './part.ts'

/** Default workload parameters. The growth part varies one parameter at a time. */
export const DEFAULTS = {
  keys: BENCH_KEYS,
  valueBytes: BENCH_VALUE_BYTES,
  clients: 256,
  rate: 0,
  seconds: 3,
  seed: 1,
} as const

/**
 * Unmeasured load before each measurement. An idle server starts slowly, because the machine may have reclaimed its
 * memory.
 */
export const LEAD_IN_SECONDS = 1

export interface DriveRequest {
  readonly kind: 'put' | 'get'
  readonly keys: number
  readonly valueBytes: number
  readonly clients: number
  /** Operations per second in an open loop; 0 for a closed loop. */
  readonly rate: number
  readonly seconds: number
  readonly seed: number
}

export interface Driver {
  readonly name: string
  readonly system: System
  readonly dialect: Dialect
  /** Calls `onStart` when the measurement starts, if the generator reports it. */
  drive(this: void, running: RunningSystem, request: DriveRequest, onStart?: () => void): Promise<LoadResult>
}

export function driversOf(context: BenchContext): readonly Driver[] {
  const ours = overHttp('Quorate, HTTP', context.quorate, 'quorate')
  if (context.etcd === undefined) return [ours]
  const { etcd, etcdLoad } = context
  if (etcdLoad === undefined) return [ours, overHttp('etcd, JSON over HTTP', etcd, 'etcd')]
  const theirs: Driver = {
    name: 'etcd, Go client',
    system: etcd,
    dialect: 'etcd',
    drive: ({ urls }, { kind, ...request }) =>
      runGoLoad(etcdLoad, { ...request, op: kind, endpoints: [urls[0]!], timeoutMs: 10_000 }),
  }
  return [ours, theirs]
}

const overHttp = (name: string, system: System, dialect: Dialect): Driver => ({
  name,
  system,
  dialect,
  drive: ({ urls }, { clients, ...request }, onStart) =>
    runLoad({ ...request, targets: [targetOf(urls[0]!)], dialect, connections: clients }, onStart),
})

/** Concurrent transactions while filling. */
const FILLERS = 8

export interface Fill {
  readonly keys: number
  readonly valueBytes: number
  /** Keys below this number already exist. */
  readonly from?: number
}

/** Writes the same keys to either store, in transactions. Uses the store's own client if it is available. */
export async function fillKeys(
  { etcdLoad }: Pick<BenchContext, 'etcdLoad'>,
  running: RunningSystem,
  dialect: Dialect,
  { keys, valueBytes, from = 0 }: Fill,
): Promise<LoadResult> {
  const common = { keys, valueBytes, from }
  if (dialect === 'quorate') {
    return assertFilled(await runClientLoad({ ...common, endpoints: running.urls, kind: 'fill', callers: FILLERS }))
  }
  if (etcdLoad === undefined) return await fill({ ...common, targets: [targetOf(running.urls[0]!)], dialect })
  const own = { endpoints: [running.urls[0]!], op: 'fill', clients: FILLERS, batch: fillKeysOf(valueBytes) } as const
  return assertFilled(await runGoLoad(etcdLoad, { ...common, ...own }))
}

/** Throws if the load had errors. */
export function assertClean(what: string, result: LoadResult): LoadResult {
  if (result.errors > 0) throw new Error(`${what}: ${result.errors} errors, the first: ${result.firstError}`)
  return result
}

export const milliseconds = (micros: number): string => (micros / 1_000).toFixed(micros < 100_000 ? 2 : 0)

// Joins a process to a pool: it mirrors the pool's state, runs tasks, and campaigns to be master.
import { hostname } from 'node:os'
import { ClientError } from '../client/index.ts'
import { ChangeNotifier } from './notifier.ts'
import { LocalOutputs, prepareLocalDirectory } from './local-outputs.ts'
import { campaign } from './master.ts'
import type { OutputListenAddress } from './output-server.ts'
import { namesOf, type WorkerPool } from './pool.ts'
import { mayRecover } from './retry.ts'
import { PoolState } from './pool-state.ts'
import { work } from './worker.ts'
import { hostAndPort } from '../lib/dual-stack.ts'

export interface PoolMember {
  readonly state: PoolState
  /** Notified on each state change. */
  readonly changes: ChangeNotifier
  /** The URL at which this member serves its map outputs. Undefined unless it stores them locally. */
  readonly url: string | undefined
  /** Resolves after the signal is aborted and all resources are released. Rejects on a fatal error. */
  readonly ended: Promise<void>
}

export interface PoolMemberOptions {
  /** Number of concurrent tasks. With 0 the member runs no tasks but can still be master. */
  readonly slots: number
  /**
   * If set, map outputs are stored on this machine and served to other workers, instead of being written to the shared
   * directory.
   */
  readonly local?: LocalOutputOptions | undefined
}

export interface LocalOutputOptions {
  readonly folder: string
  /** Defaults to a free port on the first externally reachable address. */
  readonly listen?: OutputListenAddress | undefined
  /** Defaults to the URL of `listen`. */
  readonly url?: string | undefined
}

/** The error page of a proxy during an outage, and a compaction, after which the mirror lists the pool again. */
const RECOVERED: ReadonlySet<string> = new Set(['UNEXPECTED_ANSWER', 'COMPACTED'])

export async function joinPool(
  pool: WorkerPool,
  { slots, local }: PoolMemberOptions,
  signal: AbortSignal,
): Promise<PoolMember> {
  // A member that cannot follow the pool must fail, unless the mirror recovers without help.
  const broken = Promise.withResolvers<never>()
  broken.promise.catch(() => {})
  const onProblem = ({ cause }: Error): void => {
    const recovers = cause instanceof ClientError && (mayRecover(cause) || RECOVERED.has(cause.code))
    if (!recovers) broken.reject(cause)
  }
  const mirror = pool.client.mirror(namesOf(pool).prefix, { onProblem })
  const state = new PoolState(pool)
  const changes = new ChangeNotifier()
  await mirror.ready
  state.follow(mirror, () => changes.notify())
  const served = local === undefined || slots === 0 ? undefined : await startOutputServer(pool, state, local)
  const view = { mirror, state, changes, local: served?.outputs }
  const failed = new AbortController()
  const until = AbortSignal.any([signal, failed.signal])
  const record = { host: hostname(), pid: process.pid, slots, url: served?.outputs.url }
  const parts = [campaign(pool, view, until), ...(slots > 0 ? [work(pool, view, record, until)] : [])]
  const ended = (async () => {
    try {
      await Promise.race([Promise.all(parts), mirror.ended, broken.promise])
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      failed.abort()
      await Promise.allSettled(parts)
      await served?.close()
      await mirror.close()
    }
  })()
  // Avoid an unhandled rejection if `ended` rejects before the caller awaits it.
  ended.catch(() => {})
  return { state, changes, url: served?.outputs.url, ended }
}

interface ServedOutputs {
  readonly outputs: LocalOutputs
  readonly close: () => Promise<void>
}

async function startOutputServer(
  pool: WorkerPool,
  state: PoolState,
  { folder, listen, url }: LocalOutputOptions,
): Promise<ServedOutputs> {
  const prefix = await prepareLocalDirectory(pool, folder)
  // Imported lazily, because only workers with local outputs need an HTTP server.
  const { ownAddress, serveOutputs } = await import('./output-server.ts')
  const { host, port } = listen ?? { host: ownAddress(), port: 0 }
  const server = await serveOutputs(state, { host, port })
  const outputs = new LocalOutputs(prefix, url ?? `http://${hostAndPort(host, server.port)}`)
  server.offer(outputs)
  return {
    outputs,
    close: async () => {
      await server.close()
      await outputs.close()
    },
  }
}

// Joins a process to a pool: it mirrors the pool's state, runs tasks, and campaigns to be master.
import { hostname } from 'node:os'
import { Bell } from './bell.ts'
import { LocalOutputs, prepareLocalFolder } from './local-outputs.ts'
import { stand } from './master.ts'
import type { Listen } from './output-server.ts'
import { namesOf } from './pool.ts'
import type { Pool } from './pool.ts'
import { PoolState } from './pool-state.ts'
import { work } from './worker.ts'

export interface Member {
  readonly state: PoolState
  /** Notified on each state change. */
  readonly changes: Bell
  /** The URL that serves its map outputs, if it stores them locally. */
  readonly url: string | undefined
  /** Resolves after the signal is aborted and all resources are released. Rejects on a fatal error. */
  readonly ended: Promise<void>
}

export interface MemberOptions {
  /** Number of concurrent tasks. With 0 the member runs no tasks but can still be master. */
  readonly slots: number
  /**
   * If set, map outputs are stored on this machine and served to other workers, instead of being written to the shared
   * directory.
   */
  readonly local?: LocalOptions | undefined
}

export interface LocalOptions {
  readonly folder: string
  /** Defaults to a free port on the first externally reachable address. */
  readonly listen?: Listen | undefined
  /** Defaults to the URL of `listen`. */
  readonly url?: string | undefined
}

export async function joinPool(pool: Pool, { slots, local }: MemberOptions, signal: AbortSignal): Promise<Member> {
  const mirror = pool.client.mirror(namesOf(pool).prefix)
  const state = new PoolState(pool)
  const changes = new Bell()
  await mirror.ready
  state.follow(mirror, () => changes.ring())
  const offer = local === undefined || slots === 0 ? undefined : await offerOutputs(pool, state, local)
  const view = { mirror, state, changes, local: offer?.outputs }
  const failed = new AbortController()
  const until = AbortSignal.any([signal, failed.signal])
  const record = { host: hostname(), pid: process.pid, slots, url: offer?.outputs.url }
  const parts = [stand(pool, view, until), ...(slots > 0 ? [work(pool, view, record, until)] : [])]
  const ended = (async () => {
    try {
      await Promise.race([Promise.all(parts), mirror.ended])
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      failed.abort()
      await Promise.allSettled(parts)
      await offer?.close()
      await mirror.close()
    }
  })()
  // Avoid an unhandled rejection if this fails before the caller awaits it.
  ended.catch(() => {})
  return { state, changes, url: offer?.outputs.url, ended }
}

interface Offer {
  readonly outputs: LocalOutputs
  readonly close: () => Promise<void>
}

async function offerOutputs(pool: Pool, state: PoolState, { folder, listen, url }: LocalOptions): Promise<Offer> {
  const prefix = await prepareLocalFolder(pool, folder)
  // Imported lazily, because only workers with local outputs need an HTTP server.
  const { ownAddress, serveOutputs } = await import('./output-server.ts')
  const { host, port } = listen ?? { host: ownAddress(), port: 0 }
  const server = await serveOutputs(state, { host, port })
  const outputs = new LocalOutputs(prefix, url ?? `http://${host.includes(':') ? `[${host}]` : host}:${server.port}`)
  server.offer(outputs)
  return {
    outputs,
    close: async () => {
      await server.close()
      await outputs.close()
    },
  }
}

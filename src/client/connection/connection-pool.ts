// Keeps the connections to one node, and closes those that a client no longer needs. A node accepts a limited number of
// connections, so the number that an idle client keeps determines how many clients a cluster can serve.
import { Client } from 'undici'
import { clearTimeout, now, queueMicrotask, setTimeout } from './real-timers.ts'
import type { Connect } from './tls.ts'

const IDLE = {
  /** A client keeps its most recently used connection for as long as the node does. */
  kept: 1,
  /** That time, if a proxy omits the node's Keep-Alive header. */
  keptMs: 70_000,
  /** Its other connections are closed after being idle for this long, which exceeds the default renewal interval. */
  surplusMs: 6_000,
} as const

/** Carries one request at a time. undici reconnects it if the node has closed its socket. */
export interface Connection {
  readonly client: Client
  /** If it has had no socket since it was taken from the pool, its request was not sent. */
  hasConnected: boolean
  /** The connection is closed after its current request. */
  isRetired: boolean
  idleSinceMs: number
}

export class ConnectionPool {
  /** Ordered by `idleSinceMs`. The last one is reused first, so that surplus connections stay idle. */
  readonly idle: Connection[] = []
  readonly #all = new Set<Connection>()
  readonly #origin: string
  readonly #options: Client.Options
  readonly #idleConnections: IdleConnections
  #isClosed = false

  constructor(origin: string, connect: Connect, idleConnections: IdleConnections) {
    this.#origin = origin
    // The client sets the deadlines.
    this.#options = { connect, pipelining: 1, headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: IDLE.keptMs }
    this.#idleConnections = idleConnections
    idleConnections.add(this)
  }

  /** Returns undefined if the pool is closed. Call `release` exactly once, when the request has ended. */
  take(): Connection | undefined {
    if (this.#isClosed) return undefined
    const connection = this.idle.pop() ?? this.#open()
    connection.hasConnected = connection.client.stats.connected
    return connection
  }

  release(connection: Connection, isReusable: boolean): void {
    if (!isReusable || connection.isRetired) return this.#close(connection)
    connection.idleSinceMs = now()
    this.idle.push(connection)
    this.#idleConnections.trimSoon()
  }

  /** Closes the connections that have been idle since `timeMs` or longer. */
  closeIdleSince(timeMs: number): void {
    while (this.idle.length > 0 && this.idle[0]!.idleSinceMs <= timeMs) this.#close(this.idle.shift()!)
  }

  /** Closes the idle connections, and each of the others when it is released. */
  retireAll(): void {
    for (const connection of this.#all) connection.isRetired = true
    this.closeIdleSince(Infinity)
  }

  /** Aborts the requests in flight. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.retireAll()
    await Promise.all([...this.#all].map(({ client }) => client.destroy()))
  }

  #open(): Connection {
    const client = new Client(this.#origin, this.#options)
    const connection = { client, hasConnected: false, isRetired: false, idleSinceMs: 0 }
    client.on('connect', () => (connection.hasConnected = true))
    client.on('disconnect', () => {
      const at = this.idle.indexOf(connection)
      if (at !== -1) this.#close(this.idle.splice(at, 1)[0]!)
    })
    this.#all.add(connection)
    return connection
  }

  #close(connection: Connection): void {
    this.#all.delete(connection)
    // undici is still in the middle of the request when it reports its end.
    queueMicrotask(() => void connection.client.destroy())
  }
}

/** Limits the idle connections of one client, across all of its pools. */
export class IdleConnections {
  #pools: ConnectionPool[] = []
  #timer: NodeJS.Timeout | undefined

  add(pool: ConnectionPool): void {
    this.#pools.push(pool)
  }

  clear(): void {
    this.#pools = []
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  /** Sets a timer only while there is a surplus, so that a client that is never closed can be garbage collected. */
  trimSoon(): void {
    if (this.#timer !== undefined) return
    let count = 0
    let oldestMs = Infinity
    for (const { idle } of this.#pools) {
      count += idle.length
      oldestMs = Math.min(oldestMs, idle[0]?.idleSinceMs ?? Infinity)
    }
    if (count <= IDLE.kept) return
    this.#timer = setTimeout(() => this.#trim(), Math.max(1, oldestMs + IDLE.surplusMs - now())).unref()
  }

  #trim(): void {
    this.#timer = undefined
    const times = this.#pools.flatMap(({ idle }) => idle.map(({ idleSinceMs }) => idleSinceMs))
    const surplusSinceMs = times.sort((a, b) => b - a)[IDLE.kept] ?? -Infinity
    for (const pool of this.#pools) pool.closeIdleSince(Math.min(surplusSinceMs, now() - IDLE.surplusMs))
    this.trimSoon()
  }
}

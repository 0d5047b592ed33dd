// Sends puts over HTTP at a fixed rate, however slowly the store responds. Latency counts from the time at which a
// request was due, so a stall counts for every request that it delays.
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import { HttpConnection, type ConnectionEvents } from './http-connection.ts'
import { BENCH_VALUE_BYTES, keyName, randomFrom, Requests, type Dialect } from './requests.ts'

export interface SteadyLoadOptions {
  /** The connections are spread evenly over these nodes, and are used in turn. */
  readonly urls: readonly string[]
  readonly dialect: Dialect
  /** Puts per second. */
  readonly rate: number
  readonly connections: number
  /** Without it, the load runs until it is stopped. */
  readonly seconds?: number
  readonly seed: number
  /** A put that takes longer is an error, and its connection is replaced. */
  readonly timeoutMs: number
  /** Called with the `performance.now()` of a successful response and of its request. */
  readonly onSuccess?: (atMs: number, sentMs: number) => void
}

export interface SteadyLoadResult {
  readonly successes: number
  readonly errors: number
  readonly firstError: string
  readonly p99Ms: number
}

interface Put {
  readonly dueMs: number
  readonly sentMs: number
}

const KEYS = 1_000
const OPEN_TIMEOUT_MS = 30_000
const REOPEN_MS = 200

export class SteadyLoad {
  readonly #options: SteadyLoadOptions
  readonly #random: () => number
  readonly #requests: Requests
  readonly #connections: readonly HttpConnection[]
  /** Open connections without a request, the least recently used first. */
  readonly #idle = new Set<HttpConnection>()
  /** The oldest request comes first. */
  readonly #inFlight = new Map<HttpConnection, Put>()
  readonly #latencyMs = createHistogram()
  #sent = 0
  #errors = 0
  #firstError = ''
  #isStopped = false
  #isClosed = false

  constructor(options: SteadyLoadOptions) {
    this.#options = options
    this.#random = randomFrom(options.seed)
    this.#requests = new Requests(options.dialect, BENCH_VALUE_BYTES, this.#random)
    const events: ConnectionEvents = {
      onIdle: (connection) => void this.#idle.add(connection),
      onResponse: (connection, status, sample) => this.#settle(connection, status, sample),
      onLost: (connection, reason) => this.#replace(connection, reason),
    }
    this.#connections = Array.from(
      { length: options.connections },
      (_, at) => new HttpConnection(options.urls[at % options.urls.length]!, events),
    )
  }

  async run(): Promise<SteadyLoadResult> {
    try {
      await this.#openAll()
      await this.#sendAll()
    } finally {
      this.#isClosed = true
      for (const connection of this.#connections) connection.abandon('closed')
    }
    return {
      successes: this.#latencyMs.count,
      errors: this.#errors,
      firstError: this.#firstError,
      p99Ms: this.#latencyMs.percentile(99),
    }
  }

  /** Sends no more requests. `run` returns when those in flight have ended. */
  stop(): void {
    this.#isStopped = true
  }

  async #openAll(): Promise<void> {
    for (const connection of this.#connections) connection.open()
    const endMs = performance.now() + OPEN_TIMEOUT_MS
    while (this.#idle.size < this.#connections.length) {
      if (performance.now() > endMs) throw new Error(`only ${this.#idle.size} connections could be opened`)
      await pause(5)
    }
  }

  async #sendAll(): Promise<void> {
    const { rate, seconds = Infinity, timeoutMs } = this.#options
    const total = Math.round(rate * seconds)
    const startMs = performance.now()
    const hasMore = (): boolean => this.#sent < total && !this.#isStopped
    while (hasMore() || this.#inFlight.size > 0) {
      const nowMs = performance.now()
      for (const connection of this.#idle) {
        const dueMs = startMs + (this.#sent * 1_000) / rate
        if (!hasMore() || dueMs > nowMs) break
        this.#send(connection, { dueMs, sentMs: nowMs })
      }
      for (const [connection, { sentMs }] of this.#inFlight) {
        if (nowMs - sentMs <= timeoutMs) break
        connection.abandon('timeout')
      }
      // If all connections are lost, nothing else would end the run.
      if (nowMs > startMs + seconds * 1_000 + timeoutMs) {
        for (; hasMore(); this.#sent++) this.#fail('never sent')
      }
      await pause(1)
    }
  }

  #send(connection: HttpConnection, put: Put): void {
    this.#sent++
    this.#idle.delete(connection)
    this.#inFlight.set(connection, put)
    connection.send(this.#requests.put(keyName(Math.floor(this.#random() * KEYS))))
  }

  #settle(connection: HttpConnection, status: number, sample: string): void {
    // A node sends 408 before it closes a connection that has never carried a request.
    if (status === 408 && !this.#inFlight.has(connection)) return
    const { dueMs, sentMs } = this.#inFlight.get(connection)!
    this.#inFlight.delete(connection)
    if (status >= 300) return this.#fail(`${status} ${sample}`)
    const nowMs = performance.now()
    this.#latencyMs.record(Math.max(1, Math.round(nowMs - dueMs)))
    this.#options.onSuccess?.(nowMs, sentMs)
  }

  #replace(connection: HttpConnection, reason: string): void {
    if (this.#isClosed) return
    this.#idle.delete(connection)
    if (this.#inFlight.delete(connection)) this.#fail(reason)
    // Replace a timed-out connection immediately, but wait after a refused one.
    if (reason === 'timeout') connection.open()
    else setTimeout(() => this.#isClosed || connection.open(), REOPEN_MS)
  }

  #fail(reason: string): void {
    this.#errors++
    this.#firstError ||= reason
  }
}

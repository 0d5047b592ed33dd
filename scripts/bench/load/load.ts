// Sends HTTP requests to one store and measures latency. In an open loop, requests are sent at a fixed rate and latency
// is measured from their due time, which avoids coordinated omission. In a closed loop, each connection sends its next
// request after the previous response; this finds the saturation throughput, but its latencies are of little value.
import { performance } from 'node:perf_hooks'
import { Fifo } from './fifo.ts'
import { HttpConnection } from './http-connection.ts'
import type { ConnectionEvents, Target } from './http-connection.ts'
import { latenciesOf, newHistogram, record, SecondsOfLoad } from './latencies.ts'
import type { LoadResult } from './load-result.ts'
import { Requests, fillKeysOf, keyName, randomFrom } from './requests.ts'
import type { Dialect } from './requests.ts'

export interface LoadOptions {
  readonly targets: readonly Target[]
  readonly dialect: Dialect
  /** `fill` writes every key once, in order and in transactions, and then ends. */
  readonly kind: 'put' | 'get' | 'fill'
  /** Operations per second in an open loop; 0 for a closed loop. */
  readonly rate: number
  readonly connections: number
  readonly seconds: number
  /** Number of keys. Each request picks one uniformly at random. */
  readonly keys: number
  /** For `fill`: the number of the first key. Default 0. */
  readonly from?: number
  /** Keys of puts and gets are padded to this length. */
  readonly keyBytes?: number
  readonly valueBytes: number
  readonly seed: number
  /** An operation that takes longer is an error, and its connection is replaced. */
  readonly timeoutMs: number
  /**
   * Meets due times to within 0.2 ms by briefly blocking the thread, so use it only in a dedicated process. Otherwise
   * timers are used, which fire 1 to 2 ms late.
   */
  readonly isPrecise: boolean
}

export interface LoadEvents {
  /** Called when all connections are open and the measurement starts. */
  onStart?(): void
  /** Called for each successful request, with the `performance.now()` of its response and of its sending. */
  onSuccess?(atMs: number, sentMs: number): void
}

/** Maximum backlog of due operations, about ten seconds of load on a fast store. Beyond this the run fails. */
const WAITING_MAX = 200_000
const SWEEP_MS = 50
const REOPEN_MS = 200
/**
 * Bounds for the sleep between iterations of a precise open loop. The maximum limits how long responses wait to be
 * read. Sleeps below the minimum are skipped, because they cost more than they save.
 */
const NAPS_MAX_MS = 0.25
const NAPS_MIN_MS = 0.03
/** Maximum retries of a rejected fill transaction. The cluster may be overloaded or electing a leader. */
const REPEATS_MAX = 1_000

interface Operation {
  /** When the operation was due. Latency is measured from this time. */
  readonly dueMs: number
  /** When the request was sent. The timeout starts at this time. */
  sentMs: number
  readonly request: string
}

export class Load {
  readonly #options: LoadOptions
  readonly #events: LoadEvents
  readonly #random: () => number
  readonly #requests: Requests
  readonly #fillKeys: number
  readonly #connections: readonly HttpConnection[]
  readonly #idle = new Fifo<HttpConnection>()
  readonly #underWay = new Map<HttpConnection, Operation>()
  /** Due times of operations that wait for a free connection. */
  readonly #waiting = new Fifo<number>()
  readonly #repeats = new Fifo<string>()
  readonly #total = newHistogram()
  readonly #lag = newHistogram()
  readonly #series: SecondsOfLoad
  readonly #nap = new Int32Array(new SharedArrayBuffer(4))
  #firstError = ''
  #errors = 0
  #lastSuccessMs = 0
  #longestGapMs = 0
  #repeated = 0
  #startMs = 0
  #issued = 0
  #isRunning = false
  #finish: (() => void) | undefined

  constructor(options: LoadOptions, events: LoadEvents = {}) {
    this.#options = options
    this.#events = events
    this.#series = new SecondsOfLoad(options.timeoutMs)
    this.#random = randomFrom(options.seed)
    this.#fillKeys = fillKeysOf(options.valueBytes)
    this.#requests = new Requests(options.dialect, options.valueBytes, this.#random)
    const handlers: ConnectionEvents = {
      onIdle: (connection) => this.#rest(connection),
      onAnswer: (connection, status, sample) => this.#settle(connection, status, sample),
      onLost: (connection, reason) => this.#lose(connection, reason),
    }
    this.#connections = Array.from(
      { length: options.connections },
      (_, at) => new HttpConnection(options.targets[at % options.targets.length]!, handlers),
    )
  }

  async run(): Promise<LoadResult> {
    for (const connection of this.#connections) connection.open()
    await this.#allOpen()
    const cpuBefore = process.cpuUsage()
    this.#startMs = performance.now()
    this.#lastSuccessMs = this.#startMs
    this.#isRunning = true
    this.#events.onStart?.()
    const finished = new Promise<void>((resolve) => {
      this.#finish = resolve
    })
    const sweeper = setInterval(() => this.#sweep(), SWEEP_MS)
    if (this.#options.rate > 0) this.#turn()
    else this.#dispatch()
    await finished
    clearInterval(sweeper)
    const elapsed = (performance.now() - this.#startMs) / 1_000
    for (const connection of this.#connections) connection.abandon('over')
    const { user, system } = process.cpuUsage(cpuBefore)
    // Responses that arrive after the end belong to earlier requests, so the duration covers only the sending period.
    const isFill = this.#options.kind === 'fill'
    const time = isFill ? elapsed : Math.min(elapsed, this.#options.seconds)
    const operations = isFill ? this.#options.keys - (this.#options.from ?? 0) : this.#total.count
    return {
      operations,
      seconds: time,
      perSecond: operations / time,
      errors: this.#errors,
      firstError: this.#firstError,
      latency: latenciesOf(this.#total),
      longestGap: Math.round(this.#longestGapMs * 1_000),
      generatorCpu: user + system,
      generatorLag: { p99: latenciesOf(this.#lag).p99, max: latenciesOf(this.#lag).max },
      series: this.#options.rate > 0 ? this.#series.finish() : [],
    }
  }

  /** Ends the run early. `run` then returns the results so far, without requests that were not sent. */
  stop(): void {
    this.#isRunning = false
    while (this.#waiting.shift() !== undefined);
    this.#sweep()
  }

  async #allOpen(): Promise<void> {
    const endMs = performance.now() + 30_000
    while (this.#connections.some(({ isOpen }) => !isOpen)) {
      if (performance.now() > endMs) throw new Error(`connections could not be opened: ${this.#firstError}`)
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }

  /** Queues due operations, sends them on free connections, and schedules itself again. */
  #turn(): void {
    const nowMs = performance.now()
    const { rate, seconds, isPrecise } = this.#options
    // The first operation is due immediately, and the last is due one interval before the end of the run.
    const dueCount = Math.min(Math.floor(((nowMs - this.#startMs) * rate) / 1_000) + 1, Math.round(seconds * rate))
    while (this.#issued < dueCount && this.#isRunning) {
      const dueMs = this.#startMs + (this.#issued++ * 1_000) / rate
      record(this.#lag, nowMs - dueMs)
      if (this.#waiting.length < WAITING_MAX) this.#waiting.push(dueMs)
      else this.#fail('too many operations are waiting for a connection')
    }
    this.#dispatch()
    if (!this.#isRunning) return
    if (!isPrecise) {
      setTimeout(() => this.#turn(), 1)
      return
    }
    const nextMs = this.#startMs + (this.#issued * 1_000) / rate
    const napMs = Math.min(NAPS_MAX_MS, nextMs - performance.now())
    if (napMs > NAPS_MIN_MS) Atomics.wait(this.#nap, 0, 0, napMs)
    setImmediate(() => this.#turn())
  }

  #dispatch(): void {
    while (this.#idle.length > 0) {
      const operation = this.#next()
      if (operation === undefined) return
      const connection = this.#idle.shift()!
      if (!connection.isOpen || connection.isBusy) {
        // The connection was lost while it was idle. It returns to the queue when it is open again.
        this.#putBack(operation)
        continue
      }
      operation.sentMs = performance.now()
      this.#underWay.set(connection, operation)
      connection.send(operation.request)
    }
  }

  #next(): Operation | undefined {
    const { kind, rate, keys, keyBytes } = this.#options
    if (kind === 'fill') {
      const again = this.#repeats.shift()
      if (again !== undefined) return { dueMs: performance.now(), sentMs: 0, request: again }
      const from = (this.#options.from ?? 0) + this.#issued * this.#fillKeys
      if (from >= keys || !this.#isRunning) return undefined
      this.#issued++
      return {
        dueMs: performance.now(),
        sentMs: 0,
        request: this.#requests.fill(from, Math.min(keys, from + this.#fillKeys)),
      }
    }
    const dueMs = rate > 0 ? this.#waiting.shift() : this.#isRunning ? performance.now() : undefined
    if (dueMs === undefined) return undefined
    const key = keyName(Math.floor(this.#random() * keys)).padEnd(keyBytes ?? 0, 'x')
    return { dueMs, sentMs: 0, request: kind === 'put' ? this.#requests.put(key) : this.#requests.get(key) }
  }

  #putBack({ dueMs, request }: Operation): void {
    if (this.#options.kind === 'fill') this.#repeats.push(request)
    else if (this.#options.rate > 0) this.#waiting.unshift(dueMs)
  }

  #rest(connection: HttpConnection): void {
    this.#idle.push(connection)
    if (this.#startMs > 0) this.#dispatch()
  }

  #settle(connection: HttpConnection, status: number, sample: string): void {
    const operation = this.#underWay.get(connection)!
    this.#underWay.delete(connection)
    const nowMs = performance.now()
    if (status >= 200 && status < 300) {
      record(this.#total, nowMs - operation.dueMs)
      this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#lastSuccessMs)
      this.#lastSuccessMs = nowMs
      if (this.#options.rate > 0) this.#series.add(operation.dueMs - this.#startMs, nowMs - operation.dueMs)
      this.#events.onSuccess?.(nowMs, operation.sentMs)
    } else this.#refused(operation, `${status} ${sample}`)
    this.#endIfDone()
  }

  #lose(connection: HttpConnection, reason: string): void {
    const operation = this.#underWay.get(connection)
    this.#underWay.delete(connection)
    if (reason === 'over') return
    if (operation !== undefined) this.#refused(operation, reason)
    else if (this.#startMs === 0) this.#firstError = reason
    // Replace a timed-out connection immediately, but wait after a refused one.
    if (reason === 'timeout') connection.open()
    else setTimeout(() => this.#isRunning && connection.open(), REOPEN_MS)
  }

  #refused(operation: Operation, reason: string): void {
    if (this.#options.kind === 'fill' && this.#repeated++ < REPEATS_MAX) {
      setTimeout(() => {
        this.#repeats.push(operation.request)
        this.#dispatch()
      }, REOPEN_MS)
    } else this.#fail(reason)
  }

  #fail(reason: string): void {
    this.#errors++
    if (this.#errors === 1) this.#firstError = reason
  }

  /** Fails operations that exceed their timeout, and ends the run when its duration has elapsed. */
  #sweep(): void {
    const nowMs = performance.now()
    for (const [connection, { sentMs }] of this.#underWay) {
      if (nowMs - sentMs > this.#options.timeoutMs) connection.abandon('timeout')
    }
    const isOver = nowMs - this.#startMs > this.#options.seconds * 1_000
    if (this.#options.kind !== 'fill' && isOver) this.#isRunning = false
    // If all connections are lost, nothing else would fail the waiting operations.
    if (
      !this.#isRunning &&
      this.#options.rate > 0 &&
      nowMs - this.#startMs > this.#options.seconds * 1_000 + this.#options.timeoutMs
    )
      while (this.#waiting.shift() !== undefined) this.#fail('never sent')
    this.#endIfDone()
  }

  #endIfDone(): void {
    const { kind, keys, from = 0 } = this.#options
    const isFilled = kind === 'fill' && this.#total.count + this.#errors >= Math.ceil((keys - from) / this.#fillKeys)
    if (isFilled) this.#isRunning = false
    if (this.#isRunning || this.#underWay.size > 0 || this.#waiting.length > 0) return
    this.#finish?.()
  }
}

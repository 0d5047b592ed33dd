// Adapts the client's timeouts to a cluster that is slow, as opposed to unavailable.
//
// A timeout that the application has set is exact. The default timeout measures silence instead: it starts again
// whenever slow work makes progress, up to a limit. A healthy cluster has no slow work and an unavailable one makes no
// progress, so in both cases a call fails after five seconds.
//
// A cluster that thousands of clients are connecting to is silent too. Each retry opens another connection, so retries
// at a fixed rate would keep it overloaded permanently. Background work therefore waits longer after each silent
// attempt, as TCP does. See `congestionMs`.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { RequestKind } from './retry-policy.ts'
import type { ClientClock, RequestProgress } from './transport.ts'

export const PACE = {
  /** A request that has been running for longer than this is slow. */
  slowMs: 1_000,
  /** How soon a timeout that is waiting for DNS is checked again. */
  lookupCheckMs: 500,
  /** The limit of a call with the default timeout. */
  extendedMsMax: 30_000,
  /** Latency can raise the time that an attempt waits for a response up to this limit. */
  patienceMsMax: 10_000,
  /** The limit of `congestionMs`. Three silent attempts fit into the 20 s within which objects recover. */
  congestionMsMax: 6_000,
  /** A timer that is later than this shows that the process itself is busy. */
  lateMs: 100,
  /** The most that a node can ask for as `crowdMs`. */
  crowdMsMax: 5_000,
  /** A latency is forgotten after this time, so that it does not prolong the calls of a later outage. */
  memoryMs: 30_000,
  /** A quarter of 10 Mbit/s, because a write crosses a link to the leader, and then one to each follower. */
  bulkBytesPerMs: 300,
} as const

/**
 * Returns how much longer to wait for an attempt whose timer fired `lateMs` late. A busy process may not have sent the
 * request or read the response yet, which takes several turns of its event loop. Another attempt would only add work.
 */
export const graceMs = (lateMs: number): number =>
  lateMs > PACE.lateMs ? Math.min(PACE.congestionMsMax, Math.ceil(PACE.slowMs + 4 * lateMs)) : 0

interface Latency {
  ms: number
  atMs: number
}

export class Pace {
  readonly clock: ClientClock
  /** The client's `timeoutMs` option. */
  readonly #configuredMs: number | undefined
  /** Reads do not wait for disks, so they can be fast while writes are slow. */
  readonly #reads: Latency = { ms: 0, atMs: 0 }
  readonly #writes: Latency = { ms: 0, atMs: 0 }
  #extendedUntilMs = -Infinity
  #crowdMs = 0
  /** The total time of the silent attempts, which each fast response halves. */
  readonly #congestion: Latency = { ms: 0, atMs: 0 }
  /** The number of attempts that are waiting for DNS. */
  lookups = 0
  /** The size of the large requests in progress. */
  #bulkBytes = 0

  constructor(clock: ClientClock, configuredMs: number | undefined) {
    this.clock = clock
    this.#configuredMs = configuredMs
  }

  /** Returns the deadline of a call. `givenMs` is the call's own `timeoutMs` option. `extraMs` extends a default. */
  deadline(givenMs: number | undefined, startMs = this.clock.now(), extraMs = 0): Deadline {
    const exactMs = givenMs ?? this.#configuredMs
    if (exactMs !== undefined) return new Deadline(this, exactMs, startMs + exactMs, startMs + exactMs)
    const earliestMs = startMs + Math.min(this.#silenceMs + extraMs, PACE.extendedMsMax)
    return new Deadline(this, WIRE_LIMITS.timeoutMsDefault, earliestMs, startMs + PACE.extendedMsMax)
  }

  /** No default timeout expires before this time, unless it has reached its limit. */
  get extendedUntilMs(): number {
    return this.lookups === 0
      ? this.#extendedUntilMs
      : Math.max(this.#extendedUntilMs, this.clock.now() + PACE.lookupCheckMs)
  }

  /** How long a response may take before it is unusual, judging by recent responses. */
  patienceMs(kind: RequestKind): number {
    return Math.min(PACE.patienceMsMax, 2 * this.#recentMs(this.#latencyOf(kind)))
  }

  /** The least time that background work waits for an attempt. It is 0 unless recent attempts were silent. */
  get congestionMs(): number {
    return this.#recentMs(this.#congestion)
  }

  /** Records that an attempt got no response within `waitedMs`. */
  wasSilent(waitedMs: number): void {
    this.#congestion.ms = Math.min(PACE.congestionMsMax, Math.ceil(this.congestionMs + waitedMs))
    this.#congestion.atMs = this.clock.now()
  }

  /** The time that a node needs if all of its clients reconnect. It is 0 unless the cluster has many clients. */
  get crowdMs(): number {
    return this.#crowdMs
  }

  /** Whether the cluster has many clients, or may be overloaded. */
  get isBusy(): boolean {
    return this.#crowdMs > 0 || this.congestionMs > 0
  }

  /** Records a node's estimate, or NaN if it sent none. A node that has just started has yet to get its share. */
  observeCrowd(ms: number): void {
    this.#crowdMs = Math.max(ms > 0 ? Math.min(ms, PACE.crowdMsMax) : 0, Math.floor(this.#crowdMs / 2))
  }

  /** Records a successful response. One fast response erases the memory of slow ones. */
  responded(kind: RequestKind, tookMs: number): void {
    const latency = this.#latencyOf(kind)
    latency.ms = Math.max(tookMs, Math.min(this.#recentMs(latency), 4 * tookMs))
    latency.atMs = this.clock.now()
    if (tookMs <= PACE.slowMs) this.#congestion.ms >>= 1
    this.progressed(tookMs)
  }

  /** Records that a node with a leader needed more time than the request allowed. */
  timedOut(kind: RequestKind, tookMs: number): void {
    if (tookMs > PACE.slowMs) this.responded(kind, 3 * tookMs)
  }

  /** Records the progress of a request that has been running for `ageMs`. */
  progressed(ageMs: number): void {
    if (ageMs > PACE.slowMs) this.#extend(0)
  }

  /** Allows time for a large request, whose progress is invisible. Call `bulkEnded` afterwards. */
  bulkStarted(bytes: number): void {
    this.#bulkBytes += bytes
    this.#extend(this.#bulkBytes / PACE.bulkBytesPerMs)
  }

  bulkEnded(bytes: number): void {
    this.#bulkBytes -= bytes
  }

  #extend(extraMs: number): void {
    const forMs = Math.min(PACE.extendedMsMax, this.#silenceMs + extraMs)
    this.#extendedUntilMs = Math.max(this.#extendedUntilMs, this.clock.now() + forMs)
  }

  /** How long a call with the default timeout waits without progress. */
  get #silenceMs(): number {
    const slowestMs = Math.max(this.#recentMs(this.#reads), this.#recentMs(this.#writes))
    return Math.min(PACE.extendedMsMax, Math.max(WIRE_LIMITS.timeoutMsDefault, Math.ceil(3 * slowestMs)))
  }

  #latencyOf(kind: RequestKind): Latency {
    return kind === 'read' ? this.#reads : this.#writes
  }

  #recentMs({ ms, atMs }: Latency): number {
    return ms <= PACE.slowMs || this.clock.now() - atMs > PACE.memoryMs ? 0 : ms
  }
}

/** The time at which a call fails. It can move later, so check it again when a timer fires. */
export class Deadline {
  /** The timeout without any extension. */
  readonly timeoutMs: number
  /** The latest possible value of `atMs`. */
  readonly limitMs: number
  readonly #pace: Pace
  readonly #earliestMs: number

  constructor(pace: Pace, timeoutMs: number, earliestMs: number, limitMs: number) {
    this.#pace = pace
    this.timeoutMs = timeoutMs
    this.#earliestMs = earliestMs
    this.limitMs = limitMs
  }

  /** Returns the deadline of a request that is shared by several calls. */
  static latest(calls: readonly { readonly deadline: Deadline }[]): Deadline {
    let [timeoutMs, earliestMs, limitMs] = [0, -Infinity, -Infinity]
    for (const { deadline } of calls) {
      timeoutMs = Math.max(timeoutMs, deadline.timeoutMs)
      earliestMs = Math.max(earliestMs, deadline.#earliestMs)
      limitMs = Math.max(limitMs, deadline.limitMs)
    }
    return new Deadline(calls[0]!.deadline.#pace, timeoutMs, earliestMs, limitMs)
  }

  get isExact(): boolean {
    return this.limitMs === this.#earliestMs
  }

  get atMs(): number {
    return Math.max(this.#earliestMs, Math.min(this.limitMs, this.#pace.extendedUntilMs))
  }

  get leftMs(): number {
    return this.atMs - this.#pace.clock.now()
  }

  /** The `timeoutMs` option for the next step of a call. With the default timeout, each step gets the default. */
  get stepMs(): number | undefined {
    return this.isExact ? Math.max(1, Math.floor(this.leftMs)) : undefined
  }
}

/**
 * Receives the progress of one attempt from the transport. It must not refer to its call, because V8 may allocate
 * requests in the old generation, where they would keep the call and its batch alive (see
 * docs/internals/decisions/tuning.md#short-lived-objects).
 */
export class AttemptProgress implements RequestProgress {
  onOverdue: (() => void) | undefined
  isWaitingForDns = false
  /** When the attempt started, or last made progress. */
  heardAtMs: number
  readonly #pace: Pace
  /** When the attempt started, not counting the wait for DNS. */
  #startedMs: number

  constructor(pace: Pace) {
    this.#pace = pace
    this.heardAtMs = this.#startedMs = pace.clock.now()
  }

  get ageMs(): number {
    return this.#pace.clock.now() - this.#startedMs
  }

  lookupStarted(): void {
    if (!this.isWaitingForDns) this.#pace.lookups++
    this.isWaitingForDns = true
  }

  lookupEnded(hasFailed: boolean): void {
    if (!this.isWaitingForDns) return
    this.isWaitingForDns = false
    this.#pace.lookups--
    if (!hasFailed) this.received()
    this.#startedMs = this.heardAtMs
  }

  received(): void {
    this.heardAtMs = this.#pace.clock.now()
    this.#pace.progressed(this.heardAtMs - this.#startedMs)
  }
}

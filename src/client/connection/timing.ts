// The client's timing policy. It decides how long to wait for a response, which timeout the node gets, how long to
// pause before a retry, and whether background work avoids the leader. It performs no I/O and sets no timers, and
// nothing else reads its observations. ../README.md lists the rules.
//
// A silent node may be down, slow or overloaded, and each case needs another reaction:
//
// - Down: try another node soon, and fail after five seconds.
// - Slow: wait longer. The evidence is the *latency* of recent responses, and the *progress* of slow requests.
// - Overloaded: retry less often, because each retry adds a connection to the node's accept queue. The evidence is
//   *congestion*, the time that recent attempts were silent, and the *reconnect window*, the time that a node says it
//   needs if all of its clients reconnect.
//
// There are two kinds of work. A *call* hedges: it starts another attempt beside a silent one. A long-lived *object*,
// such as a watch, cancels a silent attempt before it starts the next.
import type { Outcome } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Prng } from '../../lib/prng.ts'
import { Deadline, type DeadlineSource } from './deadline.ts'
import type { FailureKind, RequestKind } from './retry-policy.ts'

/** A request that takes longer than this is slow. Shorter latencies and silences are ignored. */
const SLOW_MS = 1_000
/** Latency and congestion are forgotten after this time, so that they do not affect a later outage. */
const MEMORY_MS = 30_000
/** No attempt starts with less time. The deadline could otherwise turn a `not-applied` write into an `unknown` one. */
const LEFT_MS_MIN = 50

const DEFAULT_TIMEOUT = {
  msMax: 30_000,
  /** How soon a deadline that is waiting for DNS is checked again. */
  lookupCheckMs: 500,
} as const

const SILENCE = {
  /** Bounds on the silence that ends the wait for an attempt, unless the cluster is slow or overloaded. */
  msMin: 500,
  msMax: 5_000,
  /** Latency can raise it up to this limit. */
  slowMsMax: 10_000,
} as const

/** The node's timeout is shorter by a margin, so that its response, which states the outcome, arrives in time. */
const MARGIN = {
  callMsMax: 250,
  /** Four round trips on a slow link: for the TCP and TLS handshakes, the request, and forwarding to the leader. */
  objectMsMax: 600,
} as const

export const LARGE_REQUEST = {
  /** From this size, a needless copy of the request would slow down a thin link. */
  bytesMin: 65_536,
  /** A quarter of 10 Mbit/s, because a write crosses a link to the leader, and then one to each follower. */
  bytesPerMs: 300,
} as const

/** From about one round trip in a healthy cluster, to about one request per second while the cluster is down. */
export const BACKOFF = { msMin: 20, msMax: 1_000 } as const

const EJECTION = {
  msMin: 100,
  msMax: 5_000,
  /** A call can afford a failure that takes no longer than this. */
  cheapMsMax: 100,
} as const

const OVERLOAD = {
  /** Three silent attempts fit into the 20 s within which objects recover. */
  congestionMsMax: 6_000,
  reconnectWindowMsMax: 5_000,
  /** While their attempts keep failing, streams spread out over up to this many reconnect windows. */
  streamWindowsMax: 3,
  renewalPauseMsMax: 3_000,
  /** With less time, a renewal could not leave a silent follower in time, so it uses the leader. */
  homeLeftMsMin: 3_000,
  /** A timer that is later than this shows that the process itself is busy. */
  lateMs: 100,
} as const

export const DISCOVERY = {
  /** Timeout for verifying an address, unless the application's reads are slower. */
  verifyMs: 2_000,
  /** Timeout for the member list. Another node is asked after a third of it, which must be rare on a busy cluster. */
  membersMs: 9_000,
  /** Interval between checks while the cluster is healthy. */
  everyMs: 60_000,
  /** Minimum interval between checks. It also delays the first one, so that short-lived processes exit without it. */
  spacingMs: 1_000,
  /** A check that is not urgent is delayed by up to this time. */
  spreadMs: 30_000,
  /** The same for a client that has only one working endpoint left. */
  shortSpreadMs: 5_000,
  /** Maximum interval between checks while no endpoint is reachable. */
  outageMs: 5_000,
} as const

/** What is decided when a call starts. */
export interface CallPlan {
  readonly kind: RequestKind
  readonly deadline: Deadline
  readonly startedMs: number
  /** The silence after which another attempt starts, unless recent responses were slower. */
  readonly silenceMs: number
}

/** What the policy needs to know about a long-lived object. */
export interface TimedObject {
  /** Undefined for the client's default. */
  readonly timeoutMs: number | undefined
  readonly state: 'opening' | 'live' | 'recovering' | 'degraded' | 'ended'
  readonly hasBeenLive: boolean
  /** When it was created, or last changed between being live and not being live. */
  readonly sinceMs: number
  /** The time until it gives up, or Infinity. */
  readonly leftMs: number
  /** It retries beyond its timeout, because it has been live or waits for the cluster. */
  readonly isPersistent: boolean
  /** The number of failed attempts since it was last live. */
  readonly failures: number
}

/** What the policy needs to know about the attempts that an object has made. */
export interface ObjectHistory {
  /** Every endpoint has failed since the object was last stable. */
  readonly hasBackedOff: boolean
  readonly hasStreamed: boolean
}

/** What the policy needs to know to schedule discovery. */
export interface DiscoveryNeed {
  readonly knowsMembers: boolean
  readonly leader: 'member' | 'unlisted' | 'none'
  readonly endpoints: number
  readonly workingEndpoints: number
  /** An advertised address has failed, and must be verified before it is used again. */
  readonly hasUnverified: boolean
  /** The client appears to have an address for every member, so a check is unlikely to find another. */
  readonly hasAllAddresses: boolean
  /** No node responded to the last check. */
  readonly hasFailed: boolean
}

/** A large request, whose progress is invisible. */
export interface TimedUpload {
  readonly bytes: number
  /** One of its attempts has had a connection. */
  readonly hasConnected: boolean
}

interface Sample {
  ms: number
  atMs: number
}

export class Timing implements DeadlineSource {
  readonly clock: DeadlineSource['clock']
  readonly #prng: Prng
  /** The client's `timeoutMs` option. */
  readonly #configuredMs: number | undefined
  /** Reads do not wait for disks, so they can be fast while writes are slow. */
  readonly #readLatency: Sample = { ms: 0, atMs: 0 }
  readonly #writeLatency: Sample = { ms: 0, atMs: 0 }
  readonly #congestion: Sample = { ms: 0, atMs: 0 }
  #reconnectWindowMs = 0
  #progressUntilMs = -Infinity
  /** The number of attempts that are waiting for DNS. */
  #lookups = 0
  readonly #uploads = new Set<TimedUpload>()

  constructor(clock: DeadlineSource['clock'], prng: Prng, configuredMs: number | undefined) {
    this.clock = clock
    this.#prng = prng
    this.#configuredMs = configuredMs
  }

  // Observations

  /** Records a successful response. The latency follows a peak immediately, and one fast response resets it. */
  responded(kind: RequestKind, tookMs: number): void {
    const latency = this.#latencyOf(kind)
    latency.ms = Math.max(tookMs, Math.min(this.#recentMs(latency), 4 * tookMs))
    latency.atMs = this.clock.now()
    if (tookMs <= SLOW_MS) this.#congestion.ms >>= 1
    this.progressed(tookMs)
  }

  /** Records that a node with a leader needed more time than the request allowed. */
  timedOut(kind: RequestKind, tookMs: number): void {
    if (tookMs > SLOW_MS) this.responded(kind, 3 * tookMs)
  }

  /** Records the progress of a request that has been running for `ageMs`. */
  progressed(ageMs: number): void {
    if (ageMs > SLOW_MS)
      this.#progressUntilMs = Math.max(this.#progressUntilMs, this.clock.now() + this.#defaultTimeoutMs)
  }

  /** Records that an attempt got no response within `waitedMs`. */
  wasSilent(waitedMs: number): void {
    this.#congestion.ms = Math.min(OVERLOAD.congestionMsMax, Math.ceil(this.#congestionMs + waitedMs))
    this.#congestion.atMs = this.clock.now()
  }

  /** Records a node's reconnect window, or NaN if it sent none. A node that has just started reports too little. */
  streamOpened(windowMs: number): void {
    const reportedMs = windowMs > 0 ? Math.min(windowMs, OVERLOAD.reconnectWindowMsMax) : 0
    this.#reconnectWindowMs = Math.max(reportedMs, Math.floor(this.#reconnectWindowMs / 2))
  }

  lookupStarted(): void {
    this.#lookups++
  }

  lookupEnded(): void {
    this.#lookups--
  }

  uploadStarted(upload: TimedUpload): void {
    this.#uploads.add(upload)
  }

  uploadEnded(upload: TimedUpload): void {
    this.#uploads.delete(upload)
  }

  #latencyOf(kind: RequestKind): Sample {
    return kind === 'read' ? this.#readLatency : this.#writeLatency
  }

  #recentMs({ ms, atMs }: Sample): number {
    return ms <= SLOW_MS || this.clock.now() - atMs > MEMORY_MS ? 0 : ms
  }

  get #congestionMs(): number {
    return this.#recentMs(this.#congestion)
  }

  /** Whether the cluster has many clients, or may be overloaded. */
  get #isBusy(): boolean {
    return this.#reconnectWindowMs > 0 || this.#congestionMs > 0
  }

  // Deadlines

  /** Returns the deadline of a call. `givenMs` is the call's own `timeoutMs` option. `extraMs` extends a default. */
  deadline(givenMs: number | undefined, startMs = this.clock.now(), extraMs = 0): Deadline {
    const exactMs = givenMs ?? this.#configuredMs
    if (exactMs !== undefined) return new Deadline(this, exactMs, startMs + exactMs, startMs + exactMs)
    const earliestMs = startMs + Math.min(this.#defaultTimeoutMs + extraMs, DEFAULT_TIMEOUT.msMax)
    return new Deadline(this, WIRE_LIMITS.timeoutMsDefault, earliestMs, startMs + DEFAULT_TIMEOUT.msMax)
  }

  get extendedUntilMs(): number {
    if (this.#lookups === 0) return this.#progressUntilMs
    return Math.max(this.#progressUntilMs, this.clock.now() + DEFAULT_TIMEOUT.lookupCheckMs)
  }

  get uploadMs(): number {
    return this.#transferMs(false)
  }

  #transferMs(includesUnconnected: boolean): number {
    if (this.#uploads.size === 0) return 0
    let bytes = 0
    for (const upload of this.#uploads) if (includesUnconnected || upload.hasConnected) bytes += upload.bytes
    return bytes / LARGE_REQUEST.bytesPerMs
  }

  /** How long a call with the default timeout waits without progress. */
  get #defaultTimeoutMs(): number {
    const latencyMs = Math.max(this.#recentMs(this.#readLatency), this.#recentMs(this.#writeLatency))
    return clamp(Math.ceil(3 * latencyMs), WIRE_LIMITS.timeoutMsDefault, DEFAULT_TIMEOUT.msMax)
  }

  /** How long a response may take before it is unusual, judging by recent responses. */
  #usualMs(kind: RequestKind): number {
    return Math.min(SILENCE.slowMsMax, 2 * this.#recentMs(this.#latencyOf(kind)))
  }

  // Calls

  planCall(kind: RequestKind, timeout: Deadline | number | undefined): CallPlan {
    const startedMs = this.clock.now()
    const deadline = timeout instanceof Deadline ? timeout : this.deadline(timeout, startedMs)
    const thirdMs = Math.min(deadline.timeoutMs, deadline.limitMs - startedMs) / 3
    const silenceMs = clamp(thirdMs, SILENCE.msMin, Math.max(SILENCE.msMax, this.#congestionMs))
    return { kind, deadline, startedMs, silenceMs }
  }

  /** When a call that last heard from a node at `heardAtMs` starts another attempt. */
  hedgeAtMs({ kind, deadline, startedMs, silenceMs }: CallPlan, heardAtMs: number, isUploading: boolean): number {
    // However slow the cluster seems, half of the time remains for a second attempt.
    const usualMs = Math.min(this.#usualMs(kind), (deadline.limitMs - startedMs) / 2)
    const atMs = heardAtMs + Math.max(silenceMs, usualMs)
    // The node is alive, but the connection of the large request may still have been dropped.
    return isUploading ? Math.max(atMs, (startedMs + deadline.atMs) / 2) : atMs
  }

  /** When a large request asks whether its node is alive. */
  probeAtMs({ silenceMs }: CallPlan, heardAtMs: number): number {
    return heardAtMs + silenceMs / 4
  }

  /** How long a call postpones its next attempt after a timer fired `lateMs` late. */
  callGraceMs({ deadline }: CallPlan, lateMs: number): number {
    return Math.min(graceMs(lateMs), deadline.leftMs / 3)
  }

  /** The timeout that an attempt of a call sends to its node. It cannot grow later, so every large request counts. */
  callNodeTimeoutMs({ deadline }: CallPlan): number {
    const leftMs = Math.max(1, deadline.atMsWith(this.#transferMs(true)) - this.clock.now())
    return clamp(Math.floor(leftMs - Math.min(MARGIN.callMsMax, leftMs / 10)), 1, WIRE_LIMITS.timeoutMsMax)
  }

  // Long-lived objects

  /** How long an attempt of an object waits for a response. `isAlone` means that there is no other address to try. */
  attemptMs(kind: RequestKind, object: TimedObject, history: ObjectHistory, isAlone: boolean): number {
    const { timeoutMs, isExact } = this.deadline(object.timeoutMs)
    // A short attempt leaves time for other nodes. That is pointless if there are none, or if all have failed.
    const shortMs = Math.max(SILENCE.msMin, timeoutMs / 3)
    // The time to open may be limited to `timeoutMs`, so a long attempt does not cross that point.
    const openingMs = object.hasBeenLive ? 0 : object.sinceMs + timeoutMs - this.clock.now()
    const longMs = openingMs > 0 ? Math.max(shortMs, openingMs) : timeoutMs
    const healthyMs = Math.min(isAlone || history.hasBackedOff ? longMs : shortMs, timeoutMs, SILENCE.msMax)
    const busyMs = Math.max(this.#windowMsOf(history), this.#congestionMsOf(object))
    const slowMs = Math.min(Math.max(this.#usualMs(kind), busyMs), isExact ? timeoutMs : Infinity)
    return Math.max(1, Math.min(Math.max(healthyMs, slowMs), object.leftMs))
  }

  /** The timeout that an attempt of an object sends to its node. */
  objectNodeTimeoutMs(attemptMs: number): number {
    return Math.ceil(attemptMs - Math.min(MARGIN.objectMsMax, attemptMs / 3))
  }

  /** How much longer an attempt of an object waits after its timer fired `lateMs` late. */
  objectGraceMs(object: TimedObject, lateMs: number): number {
    return this.#mustFailOnTime(object) ? 0 : graceMs(lateMs)
  }

  /** Whether the application has set a limit, or relies on the object's state. */
  #mustFailOnTime({ isPersistent, state, leftMs, timeoutMs }: TimedObject): boolean {
    return !isPersistent || state === 'live' || leftMs < Infinity || this.deadline(timeoutMs).isExact
  }

  #congestionMsOf({ isPersistent }: TimedObject): number {
    return isPersistent ? this.#congestionMs : 0
  }

  #windowMsOf({ hasStreamed }: ObjectHistory): number {
    return hasStreamed ? this.#reconnectWindowMs : 0
  }

  // Overload

  /** The timeout of the calls that an object makes. A call with a long timeout hedges less often. */
  nestedCallTimeoutMs(object: TimedObject): number | undefined {
    const isCongested = this.#congestionMs >= OVERLOAD.congestionMsMax / 2
    return isCongested && !this.#mustFailOnTime(object) ? DEFAULT_TIMEOUT.msMax : object.timeoutMs
  }

  /**
   * The least pause of an object after a failure, which spreads out the streams of a fleet. Silence may mean that the
   * retries of the others overload the cluster, so it widens the spread. So does a long outage, after which renewals
   * must go first.
   */
  streamPauseMs(
    object: TimedObject,
    history: ObjectHistory,
    failure: FailureKind | undefined,
    backoffMs: number,
  ): number {
    // A refused connection costs nobody much, and the time of this retry has already been drawn.
    if (failure === 'not-sent' && backoffMs === 0) return 0
    const isLasting = failure === 'broken' || object.state === 'degraded'
    const windows = isLasting ? Math.min(object.failures, OVERLOAD.streamWindowsMax) : 1
    const spreadMs = Math.floor(Math.min(windows * this.#windowMsOf(history), object.leftMs / 2))
    return spreadMs > 0 ? this.#prng.below(spreadMs) : 0
  }

  /** During a long outage, a fleet would otherwise flood the remaining nodes with new connections. */
  mayReuseIdleConnection({ state }: TimedObject): boolean {
    return state === 'degraded' && this.#reconnectWindowMs > 0
  }

  /** The least pause of a background call. Those of a fleet all fail together during an outage. */
  backgroundPauseMs({ deadline }: CallPlan, backoffs: number): number {
    const spreadMs = Math.floor(
      Math.min(backoffs * this.#reconnectWindowMs, OVERLOAD.renewalPauseMsMax, deadline.leftMs / 2),
    )
    return spreadMs > 0 ? this.#prng.between(spreadMs >> 1, spreadMs) : 0
  }

  /** Whether a renewal goes to the client's home node. A late one uses the leader, unless a whole fleet might too. */
  renewsAtHome(isOnTime: boolean, leftMs: number): boolean {
    return (isOnTime || this.#isBusy) && leftMs >= OVERLOAD.homeLeftMsMin
  }

  /** The timeout of the requests for a lease that has lapsed, or undefined for the default. */
  lapsedLeaseTimeoutMs(ttlMs: number, defaultTtlMs: number): number | undefined {
    if (!this.#isBusy) return undefined
    // After an outage, a lease has two thirds of its TTL left, which is enough for three attempts. In a large fleet,
    // each attempt needs a reconnect window, so only two may fit.
    const timeoutMs = Math.max(
      Math.floor(0.6 * Math.min(ttlMs, defaultTtlMs)),
      Math.min(3 * this.#reconnectWindowMs, ttlMs),
    )
    return timeoutMs > this.deadline(undefined).leftMs ? timeoutMs : undefined
  }

  // Discovery

  /** The longest delay of a check after a change. The more the client depends on the result, the shorter it is. */
  discoverySpreadMs(need: DiscoveryNeed): number {
    const { knowsMembers, leader, workingEndpoints, hasUnverified } = need
    // A fleet that is starting, or waiting for a leader, would only add to the load.
    if ((!knowsMembers || leader === 'none') && this.#isBusy && need.hasAllAddresses) return DISCOVERY.everyMs
    if (!knowsMembers || leader === 'unlisted' || (workingEndpoints === 0 && hasUnverified)) return 0
    // If no node responded to the last check, calls find out just as well when that changes.
    if (need.hasFailed && !hasUnverified) return DISCOVERY.everyMs
    // A load balancer is often the only endpoint that a client can reach.
    const isLast = workingEndpoints <= 1 && (need.endpoints > 1 || hasUnverified)
    return isLast ? DISCOVERY.shortSpreadMs : DISCOVERY.spreadMs
  }

  /** While calls find every address silent, a check would only add connections to a cluster that may be overloaded. */
  postponesDiscovery({ workingEndpoints }: DiscoveryNeed, hasOtherAddresses: boolean): boolean {
    return this.#congestionMs > 0 && workingEndpoints === 0 && !hasOtherAddresses
  }

  /** The timeout of a request for the member list, or of one that asks a single endpoint who it is. */
  probeTimeoutMs(request: 'members' | 'identity'): number {
    const leastMs = request === 'members' ? Math.max(DISCOVERY.membersMs, 3 * this.#congestionMs) : DISCOVERY.verifyMs
    return Math.max(leastMs, this.#usualMs('read'))
  }
}

// Rules that need no observations

/** Whether another attempt may start after a pause. */
export const hasTimeFor = (pauseMs: number, leftMs: number): boolean => pauseMs + LEFT_MS_MIN <= leftMs

/**
 * How long a lookup may take before the last known addresses are used. They may belong to another cluster by now, so a
 * client that has never used the name waits as long as RFC 8767 recommends. Any other client may be failing over.
 */
export const lookupWaitMs = (isFirstUse: boolean): number => (isFirstUse ? 1_800 : 250)

/** Returns an exponential backoff with jitter. It is never shorter than the node's `retryAfterMs`. */
export function backoffMs(backoffsBefore: number, retryAfterMs: number, prng: Prng): number {
  const drawnMs = exponentialMs(backoffsBefore, BACKOFF.msMin, BACKOFF.msMax, prng)
  // Add jitter to `retryAfterMs` too, because the node sends the same value to all clients.
  return retryAfterMs > 0 ? Math.max(drawnMs, retryAfterMs + prng.below(Math.ceil(retryAfterMs / 4) + 1)) : drawnMs
}

/** Returns how long an endpoint is avoided after a failure. */
export const ejectionMs = (failuresBefore: number, prng: Prng): number =>
  exponentialMs(failuresBefore, EJECTION.msMin, EJECTION.msMax, prng)

/** Whether a failure is one that calls must not risk again. A refused connection, for example, costs them nothing. */
export const isCostly = (outcome: Outcome, tookMs: number): boolean =>
  outcome === 'unknown' || tookMs > EJECTION.cheapMsMax

/**
 * Returns how much longer to wait after a timer fired `lateMs` late. A busy process may not have sent the request or
 * read the response yet, which takes several turns of its event loop. Another attempt would only add work.
 */
export const graceMs = (lateMs: number): number =>
  lateMs > OVERLOAD.lateMs ? Math.min(OVERLOAD.congestionMsMax, Math.ceil(SLOW_MS + 4 * lateMs)) : 0

/** Exponential backoff with equal jitter: a random time in the upper half of a ceiling that doubles. */
function exponentialMs(count: number, msMin: number, msMax: number, prng: Prng): number {
  const ceilingMs = Math.min(msMax, msMin * 2 ** Math.min(count, 16))
  return prng.between(Math.ceil(ceilingMs / 2), ceilingMs)
}

const clamp = (value: number, min: number, max: number): number => Math.max(min, Math.min(max, value))

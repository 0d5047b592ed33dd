// The client's timing policy. It decides how long to wait for a response, which timeout the node gets, how long to
// pause before a retry, and whether background work avoids the leader. It performs no I/O and sets no timers, and
// nothing else reads its observations. ../README.md lists the rules.
//
// A silent node may be down, slow or overloaded, and each case needs another reaction:
//
// - Down: try another node after a third of the timeout, or sooner if it has been fast. Fail after five seconds.
// - Slow: wait longer. The evidence is the smoothed round-trip time, and the progress of slow requests.
// - Overloaded: retry less often, because each retry adds a connection to the node's accept queue. The evidence is
//   repeated silence, and the *reconnect window*, the time that a node says it needs if all of its clients reconnect.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Prng } from '../../lib/prng.ts'
import { Deadline, type DeadlineSource } from './deadline.ts'
import type { RequestKind } from './retry-policy.ts'

/** A request that takes longer than this is slow. */
export const SLOW_MS = 1_000
/** Observations are forgotten after this time, so that they do not affect a later outage. */
const MEMORY_MS = 30_000
/** The limit to which the default timeout can grow. */
const TIMEOUT_MS_MAX = 30_000
/** How soon a deadline that is waiting for DNS is checked again. */
const LOOKUP_CHECK_MS = 500
/** No retry starts with less time. The deadline could otherwise turn a `not-applied` write into an `unknown` one. */
const LEFT_MS_MIN = 50

/** Only the round-trip time can raise the attempt timeout beyond `msMax`. */
const ATTEMPT = { msMin: 500, msMax: 5_000, slowMsMax: 10_000, abortedMsMin: 200 } as const

/** The minimum is just below the default election timeout. */
const EARLY_HEDGE = { msMin: 250, latencies: 4 } as const

/** How long a hedge waits for the responses to a survey. A nearby node needs far less, even with a TLS handshake. */
export const SURVEY_MS = 125

/** The node's timeout is shorter by a margin, so that its response, which states the outcome, arrives in time. */
const MARGIN = {
  call: { share: 1 / 10, msMax: 250 },
  /** Four round trips on a slow link: for the TCP and TLS handshakes, the request, and forwarding to the leader. */
  object: { share: 1 / 3, msMax: 600 },
} as const

export const LARGE_REQUEST = {
  /** From this size, a needless copy of the request would slow down a thin link. */
  bytesMin: 65_536,
  /** A quarter of 10 Mbit/s, because a write crosses a link to the leader, and then one to each follower. */
  bytesPerMs: 300,
} as const

/** From about one round trip in a healthy cluster, to about one request per second while the cluster is down. */
export const BACKOFF = { msMin: 20, msMax: 1_000 } as const

const EJECTION = { msMin: 100, msMax: 5_000 } as const

/** The minimum interval between the health checks of a node that may have no leader. */
export const LEADER_CHECK_MS = 1_000

const OVERLOAD = {
  /** More silence than this means congestion. A single attempt at a frozen node stays below it. */
  congestedMs: 2_000,
  /** Three fast responses end any congestion. */
  silenceMsMax: 6_000,
  windowMsMax: 5_000,
  /** While their attempts keep failing, clients spread out over up to this many reconnect windows. */
  windowsMax: 3,
  /** With less time, a renewal could not leave a silent follower in time, so it uses the leader. */
  homeLeftMsMin: 3_000,
  /** A timer that is later than this shows that the process itself is busy. */
  lateMs: 100,
  graceMsMax: 6_000,
} as const

export const DISCOVERY = {
  /** Timeout for asking one address who it is, unless the application's reads are slower. */
  probeMs: 2_000,
  /** Timeout for the member list. Another node is asked after a third of it, which must be rare on a busy cluster. */
  membersMs: 15_000,
  /** Minimum interval between checks. It also delays the first one, so that short-lived processes exit without it. */
  spacingMs: 1_000,
  /** A client that is running out of endpoints checks within this time. */
  urgentMs: 5_000,
  /** A client that can do without the result checks within this time. */
  spreadMs: 30_000,
  /** Interval between checks while the cluster is healthy. */
  everyMs: 60_000,
} as const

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
}

/** A large request, whose progress is invisible. */
export interface TimedUpload {
  readonly bytes: number
  /** One of its attempts has had a connection. */
  readonly hasConnected: boolean
}

/** A measurement that reads as 0 once it is too old. */
class Recent {
  #value = 0
  #atMs = 0

  get(nowMs: number): number {
    return nowMs - this.#atMs > MEMORY_MS ? 0 : this.#value
  }

  set(value: number, nowMs: number): void {
    this.#value = value
    this.#atMs = nowMs
  }
}

export class Timing implements DeadlineSource {
  readonly clock: DeadlineSource['clock']
  /** The attempts that are waiting for DNS. */
  readonly lookups = new Set<object>()
  /** The large requests in progress. */
  readonly uploads = new Set<TimedUpload>()
  readonly #prng: Prng
  /** The client's `timeoutMs` option. */
  readonly #configuredMs: number | undefined
  /** Reads do not wait for disks, so they can be fast while writes are slow. */
  readonly #readRtt = new Recent()
  readonly #writeRtt = new Recent()
  /** The sum of the times for which attempts were silent. */
  readonly #silence = new Recent()
  /** Like the round-trip times, but without deliberate waits. They never expire, so rare calls hedge early too. */
  readonly #usualMs = new Map<RequestKind, number>()
  #progressUntilMs = -Infinity
  #windowMs = 0

  constructor(clock: DeadlineSource['clock'], prng: Prng, configuredMs: number | undefined) {
    this.clock = clock
    this.#prng = prng
    this.#configuredMs = configuredMs
  }

  // Observations

  /** Records a successful response. */
  responded(kind: RequestKind, tookMs: number): void {
    const [rtt, nowMs] = [this.#rttOf(kind), this.clock.now()]
    rtt.set(peakEwma(rtt.get(nowMs), tookMs), nowMs)
    if (tookMs <= SLOW_MS) this.#silence.set(Math.floor((2 * this.#silence.get(nowMs)) / 3), nowMs)
    this.progressed(tookMs)
  }

  /** Records how long the application waited for a request. Unless it is prompt, that is only an upper bound. */
  waited(kind: RequestKind, tookMs: number, isPrompt = false): void {
    const usualMs = this.#usualMs.get(kind) ?? tookMs
    if (isPrompt || tookMs <= usualMs) this.#usualMs.set(kind, peakEwma(usualMs, tookMs))
  }

  /** Records that a node with a leader needed more time than the request allowed. */
  timedOut(kind: RequestKind, tookMs: number): void {
    if (tookMs > SLOW_MS) this.responded(kind, 3 * tookMs)
  }

  /** Records the progress of a request, or of a call that was queued first, which has been waiting for `ageMs`. */
  progressed(ageMs: number): void {
    if (ageMs > SLOW_MS)
      this.#progressUntilMs = Math.max(this.#progressUntilMs, this.clock.now() + this.#defaultTimeoutMs)
  }

  /** Records that an attempt got no response within `waitedMs`. */
  wasSilent(waitedMs: number): void {
    const nowMs = this.clock.now()
    if (waitedMs > SLOW_MS)
      this.#silence.set(Math.min(OVERLOAD.silenceMsMax, this.#silence.get(nowMs) + waitedMs), nowMs)
  }

  /** Records a node's reconnect window, or NaN if it sent none. A node that has just started reports too little. */
  streamOpened(windowMs: number): void {
    this.#windowMs = clamp(windowMs || 0, this.#windowMs >> 1, OVERLOAD.windowMsMax)
  }

  #rttOf(kind: RequestKind): Recent {
    return kind === 'read' ? this.#readRtt : this.#writeRtt
  }

  // Deadlines

  /** Returns the deadline of a call. `givenMs` is the call's own `timeoutMs` option. `extraMs` extends a default. */
  deadline(givenMs: number | undefined, startMs = this.clock.now(), extraMs = 0): Deadline {
    const exactMs = givenMs ?? this.#configuredMs
    if (exactMs !== undefined) return new Deadline(this, exactMs, startMs + exactMs, startMs + exactMs)
    const earliestMs = startMs + Math.min(this.#defaultTimeoutMs + extraMs, TIMEOUT_MS_MAX)
    return new Deadline(this, WIRE_LIMITS.timeoutMsDefault, earliestMs, startMs + TIMEOUT_MS_MAX)
  }

  /** How long a call with the default timeout waits without progress. */
  get #defaultTimeoutMs(): number {
    const nowMs = this.clock.now()
    const rttMs = Math.max(this.#readRtt.get(nowMs), this.#writeRtt.get(nowMs))
    return clamp(Math.ceil(3 * rttMs), WIRE_LIMITS.timeoutMsDefault, TIMEOUT_MS_MAX)
  }

  get extendedUntilMs(): number {
    return Math.max(this.#progressUntilMs, this.lookups.size > 0 ? this.clock.now() + LOOKUP_CHECK_MS : -Infinity)
  }

  get uploadMs(): number {
    if (this.uploads.size === 0) return 0
    let bytes = 0
    for (const upload of this.uploads) if (upload.hasConnected) bytes += upload.bytes
    return bytes / LARGE_REQUEST.bytesPerMs
  }

  // Attempts

  /** How long an attempt may be silent: its share of the timeout, or up to `slowMsMax` if responses have been slow. */
  #attemptMs(kind: RequestKind, shareMs: number, slowMsMax: number): number {
    const slowMs = Math.min(2 * this.#rttOf(kind).get(this.clock.now()), slowMsMax, ATTEMPT.slowMsMax)
    return Math.ceil(Math.max(clamp(shareMs, ATTEMPT.msMin, ATTEMPT.msMax), slowMs))
  }

  /** The silence after which a call hedges. However slow the cluster seems, half of the time remains for that. */
  hedgeMs(kind: RequestKind, { timeoutMs, limitMs }: Deadline, startedMs: number): number {
    return this.#attemptMs(kind, Math.min(timeoutMs, limitMs - startedMs) / 3, (limitMs - startedMs) / 2)
  }

  /** The silence after which a first attempt is in doubt. Undefined unless that is at most half of `attemptMs`. */
  earlyHedgeMs(kind: RequestKind, attemptMs: number): number | undefined {
    const usualMs = this.#usualMs.get(kind) ?? Math.min(...this.#usualMs.values())
    const ms = Math.ceil(Math.max(EARLY_HEDGE.msMin, EARLY_HEDGE.latencies * usualMs) + this.uploadMs)
    return this.#isBusy || ms > attemptMs / 2 ? undefined : ms
  }

  /** How often a write without a connection reconsiders its node. It leaves a silent node after two such intervals. */
  unsentMs(kind: RequestKind, attemptMs: number): number {
    return this.earlyHedgeMs(kind, attemptMs) ?? attemptMs / 2 + this.uploadMs
  }

  /** The silence after which an object cancels its attempt. Once every endpoint has failed, haste is pointless. */
  objectAttemptMs(kind: RequestKind, object: TimedObject, hasBackedOff: boolean): number {
    const { timeoutMs, isExact } = this.deadline(this.objectTimeoutMs(object))
    // Opening may be limited to the timeout, so an attempt does not run far beyond that.
    const openingMs = object.hasBeenLive ? 0 : object.sinceMs + timeoutMs - this.clock.now()
    const shareMs = Math.max(timeoutMs / 3, !hasBackedOff ? 0 : openingMs > 0 ? openingMs : timeoutMs)
    const ms = this.#attemptMs(kind, shareMs, Infinity)
    return Math.max(1, Math.min(ms, isExact ? timeoutMs : Infinity, object.leftMs))
  }

  /** The timeout of a request that checks one address. */
  get probeMs(): number {
    return this.#attemptMs('read', DISCOVERY.probeMs, Infinity)
  }

  /** A node that is too slow for the application's calls is not healthy. */
  get healthCheckMs(): number {
    return Math.min(this.probeMs, this.#configuredMs ?? Infinity)
  }

  /** Whether a request may check all other nodes. A large fleet would flood them with connections. */
  get allowsSurvey(): boolean {
    return this.#windowMs <= SLOW_MS
  }

  /** Whether an aborted attempt was silent for unusually long. A signal may be a timeout that precedes every hedge. */
  isSuspicious(kind: RequestKind, silentMs: number): boolean {
    return silentMs >= Math.max(ATTEMPT.abortedMsMin, 2 * this.#rttOf(kind).get(this.clock.now()))
  }

  // Overload. Only the fleet benchmark shows the effect of these rules.

  get #isCongested(): boolean {
    return this.#silence.get(this.clock.now()) > OVERLOAD.congestedMs
  }

  /** Whether the cluster has many clients, or may be overloaded. */
  get #isBusy(): boolean {
    return this.#windowMs > SLOW_MS || this.#isCongested
  }

  /** Whether the object is recovering, and the application has set no limit on that. */
  #hasTime({ isPersistent, state, leftMs, timeoutMs }: TimedObject): boolean {
    return isPersistent && state !== 'live' && leftMs === Infinity && (timeoutMs ?? this.#configuredMs) === undefined
  }

  /** The timeout of an object's attempts and calls. A longer one means fewer attempts. */
  objectTimeoutMs(object: TimedObject): number | undefined {
    return this.#isBusy && this.#hasTime(object) ? TIMEOUT_MS_MAX : object.timeoutMs
  }

  /** The same for a lease that has lapsed. Undefined means the default. */
  lapsedLeaseTimeoutMs(ttlMs: number, defaultTtlMs: number): number | undefined {
    // After an outage, a lease has two thirds of its TTL left, which is enough for three attempts. In a large fleet,
    // each attempt needs a reconnect window, so only two may fit.
    const ms = Math.max(Math.floor(0.6 * Math.min(ttlMs, defaultTtlMs)), Math.min(3 * this.#windowMs, ttlMs))
    return this.#isBusy && ms > this.deadline(undefined).leftMs ? ms : undefined
  }

  /** Full jitter over that many reconnect windows, because the streams and renewals of a fleet all fail together. */
  reconnectJitterMs(windows: number, leftMs: number): number {
    const spreadMs = Math.floor(Math.min(Math.min(windows, OVERLOAD.windowsMax) * this.#windowMs, leftMs / 2))
    return spreadMs > 0 ? this.#prng.below(spreadMs) : 0
  }

  /** During a long outage, a fleet would otherwise flood the remaining nodes with new connections. */
  mayReuseIdleConnection({ state }: TimedObject): boolean {
    return state === 'degraded' && this.#windowMs > 0
  }

  /** Whether a renewal goes to the client's home node. A late one uses the leader, unless a whole fleet might too. */
  renewsAtHome(isOnTime: boolean, leftMs: number): boolean {
    return (isOnTime || this.#isBusy) && leftMs >= OVERLOAD.homeLeftMsMin
  }

  /** How much longer an attempt of an object waits after its timer fired `lateMs` late. */
  objectGraceMs(object: TimedObject, lateMs: number): number {
    return this.#hasTime(object) ? graceMs(lateMs) : 0
  }

  // Discovery

  /** The longest delay of a check after a change. The more the client depends on the result, the shorter it is. */
  discoverySpreadMs(need: DiscoveryNeed): number {
    const { knowsMembers, leader, workingEndpoints, hasUnverified } = need
    // A fleet that is starting, or waiting for a leader, would only add to the load.
    if ((!knowsMembers || leader === 'none') && this.#isBusy && need.hasAllAddresses) return DISCOVERY.everyMs
    if (!knowsMembers || leader === 'unlisted' || (workingEndpoints === 0 && hasUnverified)) return 0
    // A load balancer is often the only endpoint that a client can reach.
    const isLast = workingEndpoints <= 1 && (need.endpoints > 1 || hasUnverified)
    return isLast ? DISCOVERY.urgentMs : DISCOVERY.spreadMs
  }

  /** The interval after `failures` incomplete checks in a row. `hasMembers` means that the last one got a response. */
  discoveryIntervalMs(need: DiscoveryNeed, failures: number, hasMembers: boolean): number {
    if (failures === 0) return this.#prng.between(0.8 * DISCOVERY.everyMs, DISCOVERY.everyMs)
    // Calls do not use unverified addresses, so only a check may notice that the cluster is back.
    const isStranded = !hasMembers && need.hasUnverified
    const bounds = { msMin: 2 * DISCOVERY.spacingMs, msMax: isStranded ? DISCOVERY.urgentMs : DISCOVERY.everyMs }
    const jitterMs = this.#prng.between(0, this.discoverySpreadMs(need))
    return Math.max(exponentialMs(failures - 1, bounds, this.#prng), jitterMs)
  }

  /** While calls find every address silent, a check would only add connections to a cluster that may be overloaded. */
  defersDiscovery({ workingEndpoints }: DiscoveryNeed, hasOtherAddresses: boolean): boolean {
    return this.#isCongested && workingEndpoints === 0 && !hasOtherAddresses
  }
}

// Rules that need no observations

/** The timeout that the node gets, if the client waits for `leftMs`. */
export function nodeTimeoutMs(leftMs: number, sender: keyof typeof MARGIN): number {
  const { share, msMax } = MARGIN[sender]
  return clamp(Math.floor(leftMs - Math.min(share * leftMs, msMax)), 1, WIRE_LIMITS.timeoutMsMax)
}

/** Whether an attempt that failed after `waitedMs` calls for a survey. An ordinary election takes less time. */
export const isSurveyDue = (waitedMs: number): boolean => waitedMs >= ATTEMPT.msMin

/** Whether another attempt may start after a pause. */
export const hasTimeFor = (pauseMs: number, leftMs: number): boolean => pauseMs + LEFT_MS_MIN <= leftMs

/** Returns the pause after a round of attempts. It is never shorter than the node's `retryAfterMs`. */
export function backoffMs(backoffsBefore: number, retryAfterMs: number, prng: Prng): number {
  const drawnMs = exponentialMs(backoffsBefore, BACKOFF, prng)
  // Add jitter to `retryAfterMs` too, because the node sends the same value to all clients.
  return retryAfterMs > 0 ? Math.max(drawnMs, retryAfterMs + prng.below(Math.ceil(retryAfterMs / 4) + 1)) : drawnMs
}

/** Returns the time from the failure of an endpoint until it may be checked. */
export const ejectionMs = (failuresBefore: number, prng: Prng): number => exponentialMs(failuresBefore, EJECTION, prng)

/**
 * How long a lookup may take before the last known addresses are used. They may belong to another cluster by now, so a
 * client that has never used the name waits as long as RFC 8767 recommends. Any other client may be failing over.
 */
export const lookupWaitMs = (isFirstUse: boolean): number => (isFirstUse ? 1_800 : 250)

/**
 * Returns how much longer to wait after a timer fired `lateMs` late. A busy process may not have sent the request or
 * read the response yet, which takes several turns of its event loop. Another attempt would only add work.
 */
export const graceMs = (lateMs: number): number =>
  lateMs > OVERLOAD.lateMs ? Math.min(OVERLOAD.graceMsMax, Math.ceil(SLOW_MS + 4 * lateMs)) : 0

/** Whether an object can afford to lose an attempt to an idle connection that was dropped without notice. */
export const hasSpareAttempt = (attemptMs: number, leftMs: number): boolean => 2 * attemptMs + LEFT_MS_MIN <= leftMs

/** A moving average that rises immediately, and falls gradually. */
const peakEwma = (average: number, sample: number): number => Math.max(sample, (average + 3 * sample) / 4)

/** Exponential backoff with equal jitter: a random time in the upper half of a ceiling that doubles. */
function exponentialMs(count: number, { msMin, msMax }: { msMin: number; msMax: number }, prng: Prng): number {
  const ceilingMs = Math.min(msMax, msMin * 2 ** Math.min(count, 16))
  return prng.between(Math.ceil(ceilingMs / 2), ceilingMs)
}

const clamp = (value: number, min: number, max: number): number => Math.max(min, Math.min(max, value))

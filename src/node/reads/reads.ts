// The read path of a node. All linearizable reads of one turn share a read index (Raft dissertation, §6.4), which the
// leader confirms with a round of messages. Each node serves reads from its own state once it has applied that index.
//
// A read must never join a round that has already been requested, however many rounds are in flight. The leader may
// have fixed that round's index before a write that the read has to see:
//
//   1. A follower requests round 7, and the leader responds with index 40.
//   2. While that response is in transit, a write is committed at index 41 and acknowledged to its client.
//   3. A read arrives at the follower. In round 7, it would be served at index 40 and miss the write.
//
// To limit the rounds in flight, keep new reads in `#joining` for longer. The rule also binds the callers of `confirm`:
// a request must not share a confirmation that was requested before it arrived.
//
// Stale reads are served immediately, or as soon as the state reaches the requested revision. Listings, watches and
// lease reads call `confirm` and then read the state themselves.
import { overloaded } from '../../api/overload.ts'
import { QuorateError } from '../../api/errors.ts'
import type { KeyEntry } from '../../api/command-results.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { Histogram, REQUEST_BOUNDS_MS } from '../../lib/histogram.ts'
import { TransientMap, TransientSet, type SlotHolder } from '../../lib/transient.ts'
import type { ConfirmedRead, LogIndex, ReadId } from '../../raft/index.ts'
import type { RequestTiming, RequestPhase } from '../request-timing.ts'
import type { Freshness, NodeReadResult, NodeReadOptions } from '../facade.ts'
import { NO_CLIENT, Pool, type Ticket } from '../admission/pool.ts'
import { Reserve } from '../admission/reserve.ts'
import { LIMITS } from '../limits.ts'
import { holdMs } from '../writes/pending-write.ts'
import type { Clock, LatestRecord } from '../ports.ts'
import { addExpiries } from './expiries.ts'
import type { TimerPort } from './timers.ts'
import { noLeader, notReady, shuttingDown, stateUnreadable } from '../errors.ts'

export type ReadCallback = (outcome: NodeReadResult | QuorateError, timing?: RequestTiming) => void

/** The read path's dependencies on the rest of the node. */
export interface ReadPort extends TimerPort {
  /** Requests a read index under this id. Returns false if there is no leader to ask. */
  requestReadIndex(id: ReadId): boolean
  /** Schedules `flush` for the end of this turn. */
  requestTurn(): void
  readonly appliedIndex: LogIndex
  readonly revision: number
  /** Whether the state is usable. */
  readonly canServe: boolean
  /** The maximum age of a state that was current at `freshAtMs`, or undefined if unknown. */
  stalenessMs(freshAtMs: number | undefined): number | undefined
  /** Calls back once, possibly synchronously, with the latest record. */
  find(key: KeyString, done: (outcome: LatestRecord | Error) => void): void
  /** Whether `find` would call back synchronously. */
  isInMemory(key: KeyString): boolean
  fail(error: unknown): void
}

interface PendingRead extends SlotHolder {
  /** Undefined for `confirm`, which reads nothing itself. */
  readonly key: KeyString | undefined
  /** True for a freshness probe, which has no caller. */
  readonly isProbe: boolean
  readonly options: NodeReadOptions
  readonly deadlineMs: number
  heldUntilMs: number
  isDone: boolean
  /** The timing of the read's round, set once the round is confirmed and applied. */
  timing: RequestTiming | undefined
  readonly done: ReadCallback
}

const pendingRead = (
  key: KeyString | undefined,
  options: NodeReadOptions,
  arrivedAtMs: number,
  done: ReadCallback,
): PendingRead => ({
  key,
  isProbe: false,
  options,
  deadlineMs: arrivedAtMs + options.timeoutMs,
  heldUntilMs: arrivedAtMs + holdMs(options.timeoutMs),
  isDone: false,
  timing: undefined,
  slot: -1,
  done,
})

/** The reads that share one read index. */
interface Round {
  /** All of them arrived before the round was first requested. `needsRound` in raft/reads.ts also relies on this. */
  readonly reads: readonly PendingRead[]
  readonly askedAtMs: number
  retryAtMs: number
}

interface ConfirmedRound {
  readonly index: LogIndex
  readonly confirmedAtMs: number
  readonly reads: readonly PendingRead[]
}

/** The timing that all reads of one round share. */
class ReadTiming implements RequestTiming {
  readonly index = undefined
  readonly isLeading = false
  readonly #confirmedAtMs: number
  readonly #appliedAtMs: number

  constructor(confirmedAtMs: number, appliedAtMs: number) {
    this.#confirmedAtMs = confirmedAtMs
    this.#appliedAtMs = appliedAtMs
  }

  stages(): readonly RequestPhase[] {
    return [
      { name: 'confirm', untilMs: this.#confirmedAtMs },
      { name: 'apply', untilMs: this.#appliedAtMs },
    ]
  }
}

/**
 * A read index request or its response may be lost, so the request is sent again after this time. It keeps its id, so
 * that a response that is only slow still counts. The interval doubles each time, up to ROUND_RETRY_MS_MAX.
 */
const ROUND_RETRY_MS = 500
const ROUND_RETRY_MS_MAX = 2_000
/** While apply is behind, up to this many confirmed rounds with no waiting reads are kept as freshness probes. */
const IDLE_ROUNDS_MAX = 64
/** About three seconds. Probes are counted instead of time, so that a stall of this process is not a failure. */
const FAILED_PROBES_MAX = 12

/**
 * The maximum number of concurrent value reads from disk. The size of a value is unknown until it is read, so this
 * limit assumes the maximum size.
 */
const VALUE_READS_MAX = 32
/**
 * When values are large, concurrent disk reads are limited to about this many bytes. Each reading thread has its own
 * malloc arena, which never shrinks below its peak size.
 */
const VALUE_READ_BYTES = 4 * 1_048_576

export class Reads {
  readonly #clock: Clock
  readonly #port: ReadPort
  /** Reads that are waiting for the next round. */
  #joining: PendingRead[] = []
  #isRoundDue = false
  #isProbeDue = false
  #nextId = 1
  /** How long the leader took to confirm each round. */
  readonly roundDurations = new Histogram(REQUEST_BOUNDS_MS)
  readonly #rounds = new TransientMap<Round>()
  /** Confirmed rounds that are waiting for apply, ordered by index within a term. */
  #confirmed: ConfirmedRound[] = []
  /** Reads that are waiting for their minimum revision. */
  #awaitingRevision: PendingRead[] = []
  readonly #waiting = new TransientSet<PendingRead>()
  /** When the latest confirmed and applied round was requested. */
  #freshAtMs: number | undefined
  #confirmedAtMs: number | undefined
  #probesSinceFresh = 0
  #probesSinceConfirmed = 0
  readonly #reserve = new Reserve()
  readonly #diskReads = new Pool({ capacity: VALUE_READS_MAX })
  /** The size of the largest recently read value. It decays with each read. */
  #recentValueBytes = 0
  #isClosed = false

  constructor(clock: Clock, port: ReadPort) {
    this.#clock = clock
    this.#port = port
  }

  /** The number of reads that have been accepted but not completed. */
  get waitingCount(): number {
    return this.#waiting.size
  }

  /** The latest time, on the monotonic clock, at which this node's state is known to have been current. */
  get freshAtMs(): number | undefined {
    return this.#freshAtMs
  }

  /** When a leader last confirmed a round, whether or not this node has applied its index. */
  get confirmedAtMs(): number | undefined {
    return this.#confirmedAtMs
  }

  /** Whether no recent probe was confirmed. This also detects a link to the leader that works in one direction. */
  get isUnconfirmed(): boolean {
    return this.#probesSinceConfirmed > FAILED_PROBES_MAX
  }

  /** Whether no recent probe was both confirmed and applied. */
  get isStale(): boolean {
    return this.#probesSinceFresh > FAILED_PROBES_MAX
  }

  read(key: KeyString, options: NodeReadOptions, done: ReadCallback): void {
    this.#begin(key, options, done)
  }

  /**
   * Calls back, possibly synchronously, once the state satisfies these options. The callback must read the state
   * immediately.
   */
  confirm(options: NodeReadOptions, done: (outcome: Freshness | QuorateError, timing?: RequestTiming) => void): void {
    this.#begin(undefined, options, done)
  }

  /** Reads a key for a request that has already passed `confirm`. */
  readConfirmed(key: KeyString, options: NodeReadOptions, arrivedAtMs: number, done: ReadCallback): void {
    this.#serve(pendingRead(key, options, arrivedAtMs, done))
  }

  #begin(key: KeyString | undefined, options: NodeReadOptions, callback: ReadCallback): void {
    if (this.#isClosed) return callback(shuttingDown())
    const isFull = this.#waiting.size - this.#reserve.used >= LIMITS.waitingReadsMax
    const done = isFull ? this.#reserve.holdUntil(callback, options.requester) : callback
    if (done === undefined) return callback(overloaded('waiting-reads'))
    const read = pendingRead(key, options, this.#clock.now(), done)
    if (options.consistency === 'linearizable') {
      if (!this.#port.canServe) return done(notReady())
      this.#waiting.add(read)
      this.#join(read)
    } else if (options.minRevision !== undefined && options.minRevision > this.#port.revision) {
      this.#waiting.add(read)
      this.#awaitingRevision.push(read)
      this.#requestProbe() // Fetches the latest commit index.
    } else {
      this.#serve(read)
    }
  }

  /** Starts a ReadIndex round even if no read is waiting, to measure how stale the local state is. */
  probe(): void {
    this.#probesSinceFresh++
    this.#probesSinceConfirmed++
    this.#requestProbe()
  }

  /** Does not count as a probe, or a burst of reads would look like seconds without a leader. */
  #requestProbe(): void {
    this.#isProbeDue = true
    this.#requestRound()
  }

  onConfirmed(confirmed: readonly ConfirmedRead[]): void {
    const now = this.#clock.now()
    for (const { id, index } of confirmed) {
      const round = this.#rounds.delete(id)
      if (round === undefined) continue
      this.#confirmedAtMs = now
      this.#probesSinceConfirmed = 0
      this.roundDurations.observe(now - round.askedAtMs)
      this.#confirmed.push({
        index,
        confirmedAtMs: now,
        reads: [freshnessProbe(round.askedAtMs, (atMs) => this.#noteFreshness(atMs)), ...round.reads],
      })
    }
    this.onApplied()
  }

  /** Called when the term or the leader has changed. The reads of these rounds join a new round. */
  onAborted(aborted: readonly ReadId[]): void {
    for (const id of aborted) {
      const round = this.#rounds.delete(id)
      if (round === undefined) continue
      this.#rejoin(round.reads)
    }
  }

  /** Serves the reads that were waiting for the applied index to advance. */
  onApplied(): void {
    const applied = this.#port.appliedIndex
    if (this.#confirmed.length > 0 && this.#port.canServe) {
      const ready = this.#confirmed.filter(({ index }) => index <= applied)
      if (ready.length > 0) {
        this.#confirmed = this.#confirmed.filter(({ index }) => index > applied)
        const now = this.#clock.now()
        for (const { reads, confirmedAtMs } of ready) {
          const timing = new ReadTiming(confirmedAtMs, now)
          for (const read of reads) this.#serveConfirmed(read, timing)
        }
      }
    }
    if (this.#awaitingRevision.length > 0) {
      const revision = this.#port.revision
      const isReady = (read: PendingRead): boolean => (read.options.minRevision ?? 0) <= revision
      const ready = this.#awaitingRevision.filter(isReady)
      if (ready.length === 0) return
      this.#awaitingRevision = this.#awaitingRevision.filter((read) => !isReady(read))
      for (const read of ready) this.#serve(read)
    }
  }

  /** Called when a leader may have become reachable. */
  retry(): void {
    if (this.#joining.length > 0) this.#requestRound()
  }

  /** Fails overdue reads and retries unanswered read index requests. Called periodically. */
  sweep(): void {
    const now = this.#clock.now()
    for (const { reads } of this.#confirmed)
      for (const read of reads) if (!read.isDone && now >= read.deadlineMs) this.#resolve(read, notCaughtUp(read))
    for (const read of this.#waiting.values()) {
      if (now >= read.deadlineMs) this.#resolve(read, timedOut(read, this.#awaitsFutureRevision(read)))
    }
    for (const read of this.#joining) if (now >= read.heldUntilMs) this.#resolve(read, noLeader())
    this.#joining = this.#joining.filter((read) => !read.isDone)
    this.#awaitingRevision = this.#awaitingRevision.filter((read) => !read.isDone)
    this.#diskReads.sweep(now)
    this.#forgetIdleRounds()
    this.#retryRounds(now)
    this.retry()
  }

  /** Whether this node has been current since the read arrived, and still lacks its revision. */
  #awaitsFutureRevision({ options: { minRevision = 0, timeoutMs }, deadlineMs }: PendingRead): boolean {
    return minRevision > this.#port.revision && (this.#freshAtMs ?? -Infinity) >= deadlineMs - timeoutMs
  }

  /** Only one overdue round without readers is kept, as the freshness probe. */
  #retryRounds(now: number): void {
    for (const [id, round] of this.#rounds.entries()) {
      if (now < round.retryAtMs) continue
      round.retryAtMs = now + Math.min(now - round.askedAtMs, ROUND_RETRY_MS_MAX)
      const isNeeded = this.#rounds.size === 1 || round.reads.some(isReaderWaiting)
      if (isNeeded && this.#port.requestReadIndex(id)) continue
      this.#rounds.delete(id)
      this.#rejoin(round.reads)
    }
  }

  /**
   * Drops excess rounds that have no waiting reads. They would otherwise accumulate, because rounds are still confirmed
   * while apply is blocked.
   */
  #forgetIdleRounds(): void {
    let idle = 0
    this.#confirmed = this.#confirmed.filter(({ reads }) => reads.some(isReaderWaiting) || ++idle <= IDLE_ROUNDS_MAX)
  }

  #requestRound(): void {
    this.#isRoundDue = true
    this.#port.requestTurn()
  }

  /** Requests one read index for the linearizable reads of this turn. Called at the end of the turn. */
  flush(): void {
    if (!this.#isRoundDue) return
    this.#isRoundDue = false
    const reads = this.#joining.filter((read) => !read.isDone)
    this.#joining = []
    const isProbeDue = this.#isProbeDue && this.#rounds.size === 0
    this.#isProbeDue = false
    if ((reads.length > 0 || isProbeDue) && !this.#ask(reads)) this.#joining.push(...reads)
  }

  close(): void {
    this.#isClosed = true
  }

  abort(): void {
    for (const read of this.#waiting.values()) this.#resolve(read, shuttingDown())
  }

  #join(read: PendingRead): void {
    this.#joining.push(read)
    this.#requestRound()
  }

  /** Moves the reads of an aborted round to the next one, and extends their wait for a leader. */
  #rejoin(reads: readonly PendingRead[]): void {
    const now = this.#clock.now()
    for (const read of reads) {
      if (read.isDone) continue
      read.heldUntilMs = Math.max(read.heldUntilMs, now + holdMs(read.options.timeoutMs))
      this.#join(read)
    }
  }

  /** Always opens a new round: these reads arrived after all rounds in flight were requested. */
  #ask(reads: readonly PendingRead[]): boolean {
    const id = this.#nextId++
    const askedAtMs = this.#clock.now()
    this.#rounds.set(id, { reads, askedAtMs, retryAtMs: askedAtMs + ROUND_RETRY_MS })
    if (this.#port.requestReadIndex(id)) return true
    this.#rounds.delete(id)
    return false
  }

  /** A linearizable read may also require a revision beyond the confirmed index. */
  #serveConfirmed(read: PendingRead, timing: RequestTiming): void {
    read.timing = timing
    if ((read.options.minRevision ?? 0) > this.#port.revision) this.#awaitingRevision.push(read)
    else this.#serve(read)
  }

  #serve(read: PendingRead): void {
    if (read.isDone) return
    if (read.isProbe) return this.#resolve(read, { entry: undefined, revision: 0, stalenessMs: undefined })
    const { key, options, deadlineMs } = read
    if (key === undefined || !this.#port.canServe) return this.#readState(read)
    // Asking the cache costs as much as reading from it, so that is done only to avoid a wait.
    if (this.#diskReads.used >= this.#diskReads.capacity && this.#port.isInMemory(key)) return this.#readState(read)
    this.#waiting.add(read)
    this.#diskReads.admit({
      requester: options.requester ?? NO_CLIENT,
      cost: 1,
      deadlineMs,
      isAbandoned: () => read.isDone,
      start: (ticket) => this.#readState(read, ticket),
      drop: () => this.#resolve(read, timedOut(read)),
    })
  }

  #readState(read: PendingRead, ticket?: Ticket): void {
    const { consistency, maxStaleMs } = read.options
    const stalenessMs = consistency === 'stale' ? this.#port.stalenessMs(this.#freshAtMs) : undefined
    const { canServe, revision } = this.#port
    const isTooStale = maxStaleMs !== undefined && (stalenessMs ?? Infinity) > maxStaleMs
    const rejection = !canServe ? notReady() : isTooStale ? tooStale(stalenessMs, maxStaleMs) : undefined
    if (rejection !== undefined || read.key === undefined) {
      this.#resolve(read, rejection ?? { entry: undefined, revision, stalenessMs })
      return ticket?.release()
    }
    this.#port.find(read.key, (found) => {
      if (found instanceof Error) {
        this.#resolve(read, stateUnreadable(found))
        this.#port.fail(found)
      } else {
        this.#noteValueSize(found?.value?.length ?? 0)
        const latest = Math.max(revision, found?.at.revision ?? 0)
        const entry = toEntry(found)
        const result = { entry, revision: latest, stalenessMs }
        if (entry === undefined || entry.lease === '') this.#resolve(read, result)
        else this.#resolveUnlessExpired(read, result, entry)
      }
      ticket?.release()
    })
  }

  #resolveUnlessExpired(read: PendingRead, result: NodeReadResult, entry: KeyEntry): void {
    addExpiries(this.#port, [entry], (expired) => {
      if (expired instanceof QuorateError) this.#resolve(read, expired)
      else this.#resolve(read, expired.size === 0 ? result : { ...result, entry: undefined })
    })
  }

  #noteValueSize(bytes: number): void {
    this.#recentValueBytes = Math.max(bytes, (this.#recentValueBytes * 7) >>> 3)
    this.#diskReads.capacity = Math.min(VALUE_READS_MAX, Math.ceil(VALUE_READ_BYTES / this.#recentValueBytes))
  }

  #noteFreshness(askedAtMs: number): void {
    this.#probesSinceFresh = 0
    this.#freshAtMs = Math.max(this.#freshAtMs ?? askedAtMs, askedAtMs)
  }

  #resolve(read: PendingRead, outcome: NodeReadResult | QuorateError): void {
    if (read.isDone) return
    read.isDone = true
    this.#waiting.delete(read)
    read.done(outcome, read.timing)
  }
}

const isReaderWaiting = (read: PendingRead): boolean => !read.isProbe && !read.isDone

/** Creates a freshness probe. Its completion proves that the state was current at `askedAtMs`. */
function freshnessProbe(askedAtMs: number, note: (askedAtMs: number) => void): PendingRead {
  const options: NodeReadOptions = {
    consistency: 'linearizable',
    maxStaleMs: undefined,
    minRevision: undefined,
    timeoutMs: 0,
  }
  return {
    key: undefined,
    isProbe: true,
    options,
    deadlineMs: Infinity,
    heldUntilMs: Infinity,
    isDone: false,
    timing: undefined,
    slot: -1,
    done: () => note(askedAtMs),
  }
}

/** Converts a record to an entry. Returns undefined for a missing record or a tombstone. */
export function toEntry(record: LatestRecord): KeyEntry | undefined {
  if (record?.value === undefined) return undefined
  const { key, value, contentType, createRevision, version, lease, origin } = record
  return {
    key,
    value,
    contentType,
    createRevision,
    modRevision: record.at.revision,
    version,
    lease,
    origin,
    expiresAtMs: undefined,
  }
}

function timedOut(read: PendingRead, isFuture = false): QuorateError {
  const { timeoutMs, minRevision } = read.options
  const what =
    minRevision === undefined ? 'The read was not confirmed' : `This node did not reach revision ${minRevision}`
  const details = isFuture ? { reason: 'future-revision' } : {}
  return new QuorateError('TIMEOUT', `${what} within ${timeoutMs} ms.`, { outcome: 'not-applied', details })
}

function notCaughtUp({ options }: PendingRead): QuorateError {
  const message = `This node is behind the leader, and did not catch up within ${options.timeoutMs} ms. Retry on another node.`
  return new QuorateError('TIMEOUT', message, { outcome: 'not-applied' })
}

function tooStale(stalenessMs: number | undefined, maxStaleMs: number): QuorateError {
  const age = stalenessMs === undefined ? 'of unknown age' : `up to ${stalenessMs} ms old`
  return new QuorateError(
    'TOO_STALE',
    `The state of this node is ${age}; the request allows ${maxStaleMs} ms. Retry on another node.`,
  )
}

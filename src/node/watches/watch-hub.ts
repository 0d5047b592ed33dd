// Serves all watches on this node from its applied state. Each revision is delivered in order and exactly once.
import { overloaded } from '../../api/overload.ts'
import type { QuorateError } from '../../api/errors.ts'
import type { ResourceUsage } from '../../api/json/diagnostics.ts'
import { usageOf } from '../../api/usage.ts'
import { singleKeyOf } from '../../api/ranges.ts'
import { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import type { KvMeta, Revision } from '../../kv/types.ts'
import { NO_CLIENT, Pool, type Requester } from '../admission/pool.ts'
import { Reserve } from '../admission/reserve.ts'
import type { AppliedEntry } from '../driver/applier.ts'
import type { WatchHandle, NodeWatchRequest, WatchSink } from '../facade.ts'
import { LIMITS } from '../limits.ts'
import type { WatchLimits } from '../node-options.ts'
import { LEADER_BEHIND_MS } from '../health/stall.ts'
import type { PinPort } from '../reads/revision-pin.ts'
import { ExpiryFilter } from '../reads/expiry-filter.ts'
import type { TimerPort } from '../reads/timers.ts'
import type { Clock } from '../ports.ts'
import { shuttingDown } from '../errors.ts'
import { byRevision, PREVIOUS_READS_MAX, SharedChange } from './watch-events.ts'
import { CatchUpPacer } from './catch-up-pacer.ts'
import { SharedHistory } from './shared-history.ts'
import { RecentDeletions } from './compacted-history.ts'
import { WatchIndex } from './watch-index.ts'
import { WatchWindow } from './watch-window.ts'
import { NodeWatcher, type WatchEnd, type WatchSource } from './watcher.ts'

export interface WatchPort extends PinPort, TimerPort {
  /** Whether the state is usable. */
  readonly canServe: boolean
  readonly isLeader: boolean
}

/** The interval between two scans for idle watches. */
const IDLE_CHECK_MS = 1_000

export class WatchHub {
  /** The number of watches that have ended, by reason. */
  readonly ended: Record<WatchEnd, number> = { client: 0, lagging: 0, compacted: 0, failed: 0 }
  readonly #clock: Clock
  readonly #port: WatchPort
  readonly #reads: WatchSource['reads']
  readonly #index = new WatchIndex()
  readonly #watchers = new Set<NodeWatcher>()
  readonly #window: WatchWindow
  readonly #pacer: CatchUpPacer
  readonly #history: SharedHistory
  readonly #deletions: RecentDeletions
  readonly #lagBytesMax: number
  readonly #responseBytesMax: number
  readonly #pageReads = new Pool({ capacity: LIMITS.watchPagesMax })
  readonly #reserve = new Reserve()
  /** The watches in the reserve, each with the function that frees its slot. */
  readonly #reserved = new WeakMap<NodeWatcher, () => void>()
  readonly #source: WatchSource
  #revision: Revision
  #compactRevision: Revision
  #floor: Revision = 0
  #nowMs: number
  #idleCheckedAtMs: number
  #isClosed = false

  constructor(
    clock: Clock,
    port: WatchPort,
    reads: WatchSource['reads'],
    limits: Partial<WatchLimits> = {},
    responseBytesMax = Infinity,
  ) {
    this.#responseBytesMax = responseBytesMax
    this.#clock = clock
    this.#port = port
    this.#reads = reads
    this.#window = new WatchWindow(limits, (page) => this.#history.onEvicted(page))
    this.#pacer = new CatchUpPacer(clock)
    this.#history = new SharedHistory(port, this.#pacer)
    this.#lagBytesMax = limits.watcherLagBytesMax ?? LIMITS.watcherLagBytesMax
    this.#revision = port.store.meta.revision
    this.#deletions = new RecentDeletions(this.#revision)
    this.#compactRevision = port.store.meta.compactRevision
    this.#nowMs = clock.now()
    this.#idleCheckedAtMs = this.#nowMs
    this.#source = this.#makeSource()
  }

  /** The number of open watches. */
  get watcherCount(): number {
    return this.#watchers.size
  }

  usage(): ResourceUsage {
    return usageOf(this.requesters(), LIMITS.watchersMax)
  }

  /** The client of each watch. */
  requesters(): Requester[] {
    return Array.from(this.#watchers, ({ requester }) => requester ?? NO_CLIENT)
  }

  /**
   * Whether watches may resume here although the state is too far behind for a read. Followers end their watches when
   * they lag, so if all nodes are slow, the leader has to take them.
   */
  get #isLastResort(): boolean {
    const { freshAtMs = -Infinity, isStale } = this.#reads
    return this.#port.isLeader && !isStale && this.#clock.now() - freshAtMs < LEADER_BEHIND_MS
  }

  /** Never calls the sink synchronously. */
  watch(request: NodeWatchRequest, sink: WatchSink): WatchHandle {
    if (this.#isClosed) return this.#reject(sink, shuttingDown())
    const isFull = this.#isFull(request)
    const free = isFull ? this.#reserve.take(request.requester) : undefined
    if (isFull && free === undefined) return this.#reject(sink, overloaded('watches'))
    if (this.#watchers.size === 0) this.#window.reset(this.#revision)
    const watcher = new NodeWatcher(request, sink, this.#source, (member) => this.#index.join(request, member))
    this.#watchers.add(watcher)
    if (free !== undefined) this.#reserved.set(watcher, free)
    this.#clock.soon(() => watcher.start())
    return watcher
  }

  onApplied({ changes, omittedBytes, meta }: AppliedEntry): void {
    // The values of a very large entry are only in the history.
    if (omittedBytes > 0) return this.onInstalled()
    this.#raiseFloor(meta)
    this.#deletions.note(changes)
    if (this.#watchers.size > 0) {
      for (const events of byRevision(changes.map((change) => new SharedChange(change.record)))) {
        this.#window.push(events)
        this.#revision = events.revision
        this.#index.offer(events)
      }
    }
    this.#revision = meta.revision
    if (meta.compactRevision === this.#compactRevision) return
    this.#compactRevision = meta.compactRevision
    this.#history.dropPages()
    for (const watcher of this.#watchers) watcher.onCompacted(meta.compactRevision)
  }

  /**
   * Called after a snapshot was installed. Watches catch up from the history in the snapshot, unless the revisions that
   * they missed have been compacted.
   */
  onInstalled(): void {
    const { meta } = this.#port.store
    this.#raiseFloor(meta)
    const before = this.#revision
    this.#revision = meta.revision
    this.#compactRevision = meta.compactRevision
    this.#window.reset(meta.revision)
    this.#history.dropPages()
    this.#deletions.reset(meta.revision)
    for (const watcher of this.#watchers) watcher.onInstalled(before)
  }

  /** Called periodically. */
  sweep(): void {
    this.#nowMs = this.#clock.now()
    if (this.#nowMs - this.#idleCheckedAtMs < IDLE_CHECK_MS) return
    this.#idleCheckedAtMs = this.#nowMs
    this.#history.sweep()
    for (const watcher of this.#watchers) watcher.remind()
  }

  /** Ends all watches when the node stops. Each live watch first receives the revision to resume from. */
  close(): void {
    this.#isClosed = true
    for (const watcher of this.#watchers) watcher.shutDown(shuttingDown())
  }

  #isFull(request: NodeWatchRequest): boolean {
    const excess = this.#watchers.size - this.#reserve.used - LIMITS.watchersMax
    return excess >= 0 && (excess >= LIMITS.reservedWatchers || !this.#isForLock(request))
  }

  /**
   * Whether the watch belongs to a lock waiter. etcd's client libraries wait for a lock by watching the previous
   * waiter's key, so a watch on a single key with a client-granted lease counts as one.
   */
  #isForLock({ isForLock = false, range }: NodeWatchRequest): boolean {
    const key = singleKeyOf(range)
    return isForLock || (key !== undefined && this.#port.coordination.hasGrantedLease(key))
  }

  /**
   * Ends the watches that started below a new revision floor. It must run before any event above the floor is
   * delivered.
   */
  #raiseFloor({ advance }: KvMeta): void {
    if (advance === undefined || advance.floor === this.#floor) return
    this.#floor = advance.floor
    for (const watcher of this.#watchers) watcher.onFloor(advance.floor)
  }

  #reject(sink: WatchSink, rejection: QuorateError): WatchHandle {
    let isCancelled = false
    this.#clock.soon(() => {
      if (!isCancelled) sink.onFailure(rejection)
    })
    return { resume: () => {}, report: () => {}, cancel: () => void (isCancelled = true) }
  }

  #makeSource(): WatchSource {
    // oxlint-disable-next-line no-this-alias -- getters of the source read this hub
    const hub = this
    return {
      get revision() {
        return hub.#revision
      },
      get store() {
        return hub.#port.store
      },
      get canServe() {
        return hub.#port.canServe
      },
      get isLastResort() {
        return hub.#isLastResort
      },
      get nowMs() {
        return hub.#nowMs
      },
      window: this.#window,
      history: this.#history,
      pacer: this.#pacer,
      deletions: this.#deletions,
      lagBytesMax: this.#lagBytesMax,
      responseBytesMax: this.#responseBytesMax,
      pageReads: this.#pageReads,
      previousReads: new ConcurrencyLimiter(PREVIOUS_READS_MAX),
      reads: this.#reads,
      fail: (error) => this.#port.fail(error),
      expiryFilter: () => ExpiryFilter.withoutTtls(this.#port, this.#port.store.meta.revision),
      onEnded: (watcher, why) => {
        this.ended[why]++
        this.#index.leave(watcher.group, watcher)
        if (this.#watchers.delete(watcher)) this.#reserved.get(watcher)?.()
      },
    }
  }
}

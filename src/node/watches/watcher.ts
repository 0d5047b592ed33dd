// A watcher tracks the position of one watch and advances it. It buffers no events. Undelivered events are read again
// from the window of recent revisions or from the stored history, so a slow reader costs no memory. The same holds
// for events that do not fit in the memory budget: the watcher drops them, waits for memory, and reads them again.
import { QuorateError } from '../../api/errors.ts'
import type { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import type { Revision, RevisionId } from '../../kv/types.ts'
import type { NodeWatchEvent, WatchHandle, NodeWatchRequest, WatchSink } from '../facade.ts'
import { LIMITS } from '../limits.ts'
import type { Pool } from '../admission/pool.ts'
import type { ExpiryFilter } from '../reads/expiry-filter.ts'
import { RangePager } from '../reads/range-pages.ts'
import { RevisionPin } from '../reads/revision-pin.ts'
import type { Reads } from '../reads/reads.ts'
import { notReady, stateUnreadable } from '../errors.ts'
import { byRevision, entrySize, RevisionEvents, type SharedChange } from './watch-events.ts'
import type { GroupMember, WatchGroup } from './watch-index.ts'
import { resumeAfterCompaction, type HistorySource } from './compacted-history.ts'
import type { CatchUpPacer } from './catch-up-pacer.ts'
import type { ChangeSelection } from './change-page.ts'
import type { SharedHistory } from './shared-history.ts'
import type { WatchWindow } from './watch-window.ts'

/** `client` means that the watch was cancelled or its connection closed. `failed` includes a node shutdown. */
export type WatchEnd = 'client' | 'lagging' | 'compacted' | 'failed'

/** A watcher's dependencies on the hub. */
export interface WatchSource extends HistorySource {
  /** All live watches have received everything up to this revision. */
  readonly revision: Revision
  readonly window: WatchWindow
  readonly history: SharedHistory
  readonly pacer: CatchUpPacer
  /** Limits the undelivered events of a paused watch. */
  readonly lagBytesMax: number
  /** Limits a revision that must be delivered whole. */
  readonly responseBytesMax: number
  /** Limits concurrent listings: of initial entries, and of ranges whose history has been compacted. */
  readonly pageReads: Pool
  readonly previousReads: ConcurrencyLimiter
  readonly canServe: boolean
  /** The time of the last sweep, which is precise enough to find idle watches. */
  readonly nowMs: number
  readonly reads: Pick<Reads, 'confirm' | 'freshAtMs' | 'isStale'>
  /** See `WatchHub`. */
  readonly isLastResort: boolean
  /** Omits the overdue keys from a listing of the latest revision. */
  expiryFilter(): ExpiryFilter
  onEnded(watcher: NodeWatcher, reason: WatchEnd): void
}

/** An idle watch receives a progress notification this often. */
const PROGRESS_MS = 5_000
/** The same for a watch that is catching up, so that little is lost if its connection breaks. */
const CATCH_UP_PROGRESS_MS = 1_000
/** A state that was current this recently needs no read index (see `needsFreshState`). */
const FRESH_MS = 1_000
/** What the pacer is charged for searching a page, and for passing a revision to the sink, in addition to its size. */
const STEP_BYTES = 512
const DELIVERY_BYTES = 2_048
/** Enough for the small revisions of a full window. */
const UNPACED_BYTES_MAX = LIMITS.watchWindowRevisionsMax * DELIVERY_BYTES

/** The matching changes of a revision that spans several pages. */
interface Collected {
  readonly changes: SharedChange[]
  bytes: number
  /** Where the search continues. */
  next: RevisionId
}

const INITIAL_PAGE = { itemsMax: LIMITS.watchInitialItemsMax, bytesMax: LIMITS.watchInitialBytesMax }

/**
 * - `starting`: waiting for a read index.
 * - `listing`: delivering the initial entries.
 * - `catching-up`: delivering past revisions.
 * - `live`: delivering each revision as it is applied.
 * - `paused`: waiting for the reader.
 */
type Stage = 'starting' | 'listing' | 'catching-up' | 'live' | 'paused' | 'ended'

export class NodeWatcher implements WatchHandle, GroupMember {
  readonly group: WatchGroup
  readonly #request: NodeWatchRequest
  readonly #sink: WatchSink
  readonly #source: WatchSource
  #stage: Stage = 'starting'
  /**
   * Everything up to this revision has been delivered. The value may be outdated while the watch is live, or paused
   * with no missed events. `#reached` returns the exact position.
   */
  #position: Revision = 0
  /** If a part of the next revision has been delivered, the sub-revision at which the rest starts. Otherwise 0. */
  #sub = 0
  /** True if there are undelivered events while the watch is paused. */
  #isBehind = false
  #waitingBytes = 0
  /**
   * True if a progress notification is due: the reader has requested one, or the history was compacted beyond the last
   * position that the reader received.
   */
  #owesProgress = false
  #isCatchingUp = false
  /**
   * The work that this watch would have done for new revisions if it had been live. That much is not paced, or a watch
   * with many events would fall ever further behind after a short pause.
   */
  #unpacedBytes = 0
  /** Belongs to the revision after `#position`. It is kept only while `#catchUp` runs. */
  #collected: Collected | undefined
  /** The head in the latest progress notification, until the reader has received that revision. Otherwise 0. */
  #announcedHead: Revision = 0
  /** When the reader last received anything, or a progress notification if it `wantsHeartbeat`. */
  #sentAtMs = 0
  /** The size of the events that were dropped for lack of memory, or 0. */
  #neededBytes = 0
  /** Set while the reader pauses between pages of initial entries. */
  #listingPause: PromiseWithResolvers<void> | undefined

  constructor(
    request: NodeWatchRequest,
    sink: WatchSink,
    source: WatchSource,
    join: (member: GroupMember) => WatchGroup,
  ) {
    this.#request = request
    this.#sink = sink
    this.#source = source
    this.group = join(this)
  }

  get requester(): NodeWatchRequest['requester'] {
    return this.#request.requester
  }

  start(): void {
    this.onFloor(this.#source.store.meta.advance?.floor ?? 0)
    if (this.#stage !== 'starting') return
    const { fromRevision, wantsInitial, needsFreshState = false, timeoutMs } = this.#request
    const { reads } = this.#source
    const isFresh = this.#source.nowMs - (reads.freshAtMs ?? -Infinity) <= FRESH_MS
    if (fromRevision !== undefined && (isFresh || !needsFreshState)) return this.#startAt(fromRevision)
    const options = { consistency: 'linearizable', maxStaleMs: undefined, minRevision: undefined, timeoutMs } as const
    reads.confirm({ ...options, requester: this.#request.requester }, (outcome) => {
      if (this.#stage !== 'starting') return
      const hasFailed = outcome instanceof QuorateError
      const mayResume = !hasFailed || (outcome.code === 'TIMEOUT' && this.#source.isLastResort)
      if (fromRevision !== undefined && mayResume) this.#startAt(fromRevision)
      else if (hasFailed) this.fail(outcome)
      else if (wantsInitial) void this.#list()
      else this.#begin(outcome.revision)
    })
  }

  resume(): void {
    this.#listingPause?.resolve()
    if (this.#stage !== 'paused') return
    this.#position = this.#reached
    this.#stage = 'catching-up'
    // A reader that is paused at every sweep would otherwise receive no heartbeat.
    if (this.#request.wantsHeartbeat === true) this.remind()
    void this.#catchUp()
  }

  reached(): Revision | undefined {
    return this.#stage === 'starting' || this.#stage === 'listing' ? undefined : this.#reached
  }

  report(): void {
    if (this.#stage === 'live') this.#progress()
    else this.#owesProgress = true
  }

  cancel(): void {
    this.#end('client', () => {})
  }

  fail(error: QuorateError): void {
    this.#end('failed', () => this.#sink.onFailure(error))
  }

  onApplied(applied: RevisionEvents, events: readonly NodeWatchEvent[], sizeBytes: number): void {
    const { revision } = applied
    if (revision <= this.#position) return
    if (this.#stage === 'live') {
      if (!this.group.wantsPrevious && this.#tryHold(sizeBytes)) return this.#deliver(applied, events)
      this.#position = Math.max(this.#position, revision - 1)
      this.#stage = 'catching-up'
    }
    this.#unpacedBytes = Math.min(this.#unpacedBytes + STEP_BYTES + DELIVERY_BYTES + sizeBytes, UNPACED_BYTES_MAX)
    if (this.#stage === 'catching-up') void this.#catchUp()
    else if (this.#stage === 'paused') {
      if (!this.#isBehind) this.#position = Math.max(this.#position, revision - 1)
      this.#isBehind = true
      this.#waitingBytes += sizeBytes
      if (this.#waitingBytes > this.#source.lagBytesMax && this.#sub === 0)
        this.#end('lagging', () => this.#sink.onLagging(this.#position + 1))
    }
  }

  /** Called after a snapshot was installed. `revision` is the last revision applied before it. */
  onInstalled(revision: Revision): void {
    const missedNothing = this.#stage === 'live' || (this.#stage === 'paused' && !this.#isBehind)
    if (missedNothing) this.#position = Math.max(this.#position, revision)
    if (this.#stage === 'paused') this.#isBehind = true
    if (this.#stage !== 'live') return
    this.#stage = 'catching-up'
    void this.#catchUp()
  }

  /**
   * Called when history below this revision is being removed. A live watch receives a progress notification, so that it
   * can resume from that revision after a disconnect. A paused watch ends if its missed events are being removed. A
   * watch that is catching up detects the compaction when it reads the history.
   */
  onCompacted(compactRevision: Revision): void {
    if (this.#stage === 'live' && this.#position < compactRevision) return this.#progress()
    if (this.#stage !== 'paused') return
    this.#owesProgress = true
    const isStranded = this.#waitingBytes > 0 && this.#position + 1 < compactRevision
    if (isStranded && !this.#source.window.covers(this.#position)) this.#endCompacted(compactRevision)
  }

  /** Ends a watch that started below the floor, because its start revision may come from another store. */
  onFloor(floor: Revision): void {
    const { honorsFloor = false, fromRevision = Infinity } = this.#request
    if (honorsFloor && fromRevision < floor)
      this.#endCompacted(Math.max(floor, this.#source.store.meta.compactRevision))
  }

  /** Sends a progress notification if one is due. Called periodically. */
  remind(): void {
    const isReported = this.#stage === 'catching-up' && this.#request.reportsCatchUp === true
    if (this.#stage !== 'live' && !isReported) return
    const intervalMs = isReported ? CATCH_UP_PROGRESS_MS : PROGRESS_MS
    if (this.#source.nowMs - this.#sentAtMs >= intervalMs) this.#progress()
  }

  /** Sends the position to resume from, then the error. Called when the node stops. */
  shutDown(error: QuorateError): void {
    if (this.#stage === 'live') this.#progress()
    this.fail(error)
  }

  get #reached(): Revision {
    const missedNothing = this.#stage === 'live' || (this.#stage === 'paused' && !this.#isBehind)
    return missedNothing ? Math.max(this.#position, this.#source.revision) : this.#position
  }

  #startAt(fromRevision: Revision): void {
    const { canServe, store } = this.#source
    if (!canServe) return this.fail(notReady())
    if (fromRevision < store.meta.compactRevision) return void this.#startCompacted(fromRevision)
    this.#begin(Math.max(0, fromRevision - 1))
  }

  /** Starts after the compacted part of the requested history, provided that it contained no matching event. */
  async #startCompacted(fromRevision: Revision): Promise<void> {
    try {
      const next = await this.#source.pageReads.run(this.#request.requester, () =>
        this.#resumeAfterCompaction(fromRevision),
      )
      if (this.#stage !== 'starting') return
      if (next === undefined) this.#endCompacted(this.#source.store.meta.compactRevision)
      else this.#begin(next - 1)
    } catch (error) {
      this.#failWith(error)
    }
  }

  #resumeAfterCompaction(from: Revision): Promise<Revision | undefined> {
    return this.#isEnded() ? Promise.resolve(undefined) : resumeAfterCompaction(this.#source, this.#request.range, from)
  }

  #begin(position: Revision): void {
    this.#position = position
    this.#stage = 'catching-up'
    this.#progress()
    void this.#catchUp()
  }

  /** Delivers the initial entries at one revision, then continues with the events after it. */
  async #list(): Promise<void> {
    this.#stage = 'listing'
    let state: RevisionPin | undefined
    try {
      state = new RevisionPin(this.#source, undefined)
      this.#position = state.revision
      const shape = { range: this.#request.range, reverse: false, separator: undefined }
      const pages = new RangePager(state, shape, INITIAL_PAGE, this.#source.expiryFilter())
      while (await this.#source.pageReads.run(this.#request.requester, () => this.#sendPage(pages)))
        await this.#whilePaused(state)
    } catch (error) {
      this.#failWith(error)
    } finally {
      await state?.end()
    }
    void this.#catchUp()
  }

  /** Returns false when the listing has ended. */
  async #sendPage(pages: RangePager): Promise<boolean> {
    if (this.#stage !== 'listing') return false
    const rewind = pages.mark()
    const items = await pages.next()
    if (this.#isEnded()) return false
    this.#sentAtMs = this.#source.nowMs
    if (items === undefined) {
      this.#stage = 'catching-up'
      if (!this.#sink.onSync(this.#position)) this.#pause()
      return false
    }
    const entries = items.filter((item) => item.kind === 'entry').map(({ entry }) => entry)
    if (entries.length === 0) return true
    if (!this.#tryHold(entries.reduce((bytes, entry) => bytes + entrySize(entry), 0))) rewind()
    else if (!this.#sink.onInitial(entries)) this.#listingPause = Promise.withResolvers()
    this.#request.memory?.release()
    return true
  }

  /**
   * Releases the pinned state while the reader pauses, so that disk space can be reclaimed. If the revision is
   * compacted meanwhile, the watch ends.
   */
  async #whilePaused(state: RevisionPin): Promise<void> {
    if (this.#neededBytes > 0) await this.#waitForMemory()
    const pause = this.#listingPause
    if (pause === undefined || this.#isEnded()) return
    await state.release()
    await pause.promise
    this.#listingPause = undefined
  }

  /**
   * Delivers past revisions, then goes live. Only one call runs at a time. It is synchronous while the revisions are in
   * memory and the pacer permits.
   */
  async #catchUp(): Promise<void> {
    if (this.#isCatchingUp) return
    this.#isCatchingUp = true
    try {
      while (this.#stage === 'catching-up') {
        if (this.#position >= this.#source.revision) {
          this.#stage = 'live'
          this.#unpacedBytes = 0
          if (this.#owesProgress || this.#announcedHead > 0) this.#progress()
          break
        }
        const pending = this.#step()
        if (pending !== undefined) await pending
      }
    } catch (error) {
      this.#failWith(error)
    } finally {
      this.#isCatchingUp = false
      this.#collected = undefined
      this.#request.memory?.release()
    }
  }

  /** Advances by at most one page. Like the methods below, it returns a promise only if it has to wait. */
  #step(): Promise<void> | undefined {
    const { window, history, pacer } = this.#source
    if (this.#neededBytes > 0) return this.#waitForMemory()
    if (pacer.isExhausted && this.#unpacedBytes === 0) return pacer.wait()
    const at = this.#collected?.next ?? { revision: this.#position + 1, sub: this.#sub }
    const page = window.find(at) ?? history.find(at)
    if (page !== undefined) return this.#send(page.select(this.group, at))
    const end = history.outline.skip(this.group.range, at)
    if (end !== undefined) return this.#send({ changes: [], end })
    return history.read(this, at).then((read) => {
      if (this.#stage !== 'catching-up' || read === 'cancelled') return undefined
      return read === 'compacted' ? this.#skipCompacted() : this.#send(read.select(this.group, at))
    })
  }

  #send(selection: ChangeSelection): Promise<void> | undefined {
    const { changes, end } = selection
    this.#spend(STEP_BYTES)
    if (this.#collected !== undefined || end.sub > 0) return this.#collect(selection)
    return this.#sendRevisions(byRevision(changes).values(), end.revision - 1)
  }

  /** Delivers the revisions and then advances to `through`, unless one of them cannot be delivered now. */
  #sendRevisions(revisions: Iterator<RevisionEvents>, through: Revision): Promise<void> | undefined {
    for (let next = revisions.next(); next.done !== true; next = revisions.next()) {
      const { revision } = next.value
      // Nothing was sent if memory ran out, or if the state was replaced while previous values were being read.
      const mayContinue = (): boolean => this.#stage === 'catching-up' && this.#position >= revision
      const sending = this.#sendPast(next.value)
      if (sending !== undefined)
        return sending.then(() => (mayContinue() ? this.#sendRevisions(revisions, through) : undefined))
      if (!mayContinue()) return undefined
    }
    this.#position = Math.max(this.#position, through)
    return undefined
  }

  /** Takes one page of a large revision. Delivers the revision when it is complete, or a part that is large enough. */
  #collect({ changes, end }: ChangeSelection): Promise<void> | undefined {
    const { acceptsParts = false, memory } = this.#request
    const bytesMax = acceptsParts || memory === undefined ? Infinity : this.#source.responseBytesMax
    if (this.#collected === undefined) this.#position = end.revision - 1
    const revision = this.#position + 1
    const collected = this.#collected ?? { changes: [], bytes: 0, next: end }
    this.#collected = undefined
    for (const change of changes) {
      if (change.record.at.revision !== revision) break
      collected.changes.push(change)
      collected.bytes += entrySize(change.record)
    }
    collected.next = end
    if (collected.bytes > bytesMax) this.#endCompacted(revision + 1)
    // The total is unknown. Doubling limits how often the revision is read again.
    else if (!this.#tryHold(collected.bytes)) this.#neededBytes = Math.min(2 * collected.bytes, bytesMax)
    else if (end.revision > revision) return this.#sendPast(new RevisionEvents(revision, collected.changes))
    else if (!acceptsParts || collected.bytes <= LIMITS.watchPartBytes) this.#collected = collected
    else {
      // Leave one event for the next part, because only an event can mark the end of the revision.
      const nextSub = collected.changes.pop()!.record.at.sub
      return this.#sendPast(new RevisionEvents(revision, collected.changes, nextSub))
    }
    return undefined
  }

  #sendPast(revision: RevisionEvents): Promise<void> | undefined {
    if (this.#endsAtPurge(revision)) return undefined
    this.#spend(DELIVERY_BYTES + revision.sizeBytes)
    if (this.group.wantsPrevious) return this.#sendWithPrevious(revision)
    if (this.#tryHold(revision.sizeBytes)) this.#deliver(revision, revision.events)
    return undefined
  }

  #spend(bytes: number): void {
    const unpaced = Math.min(bytes, this.#unpacedBytes)
    this.#unpacedBytes -= unpaced
    if (bytes > unpaced) this.#source.pacer.spend(bytes - unpaced)
  }

  #tryHold(bytes: number): boolean {
    if (!this.#isEnded() && this.#request.memory?.tryHold(bytes) !== false) return true
    this.#neededBytes = bytes
    return false
  }

  async #waitForMemory(): Promise<void> {
    if (!this.#isEnded()) await this.#request.memory?.waitFor(this.#neededBytes)
    this.#neededBytes = 0
  }

  /** Ends the watch if this past revision would deliver a purged value. Skipping the event would leave a gap. */
  #endsAtPurge(revision: RevisionEvents): boolean {
    const from = revision.purgedBelow(this.#source.store)
    if (from !== undefined) this.#endCompacted(from)
    return from !== undefined
  }

  async #skipCompacted(): Promise<void> {
    this.#collected = undefined
    const next = await this.#source.pageReads.run(this.#request.requester, () =>
      this.#resumeAfterCompaction(this.#position + 1),
    )
    if (this.#stage !== 'catching-up') return
    if (next === undefined) this.#endCompacted(this.#source.store.meta.compactRevision)
    else this.#position = Math.max(this.#position, next - 1)
  }

  async #sendWithPrevious(revision: RevisionEvents): Promise<void> {
    const { store } = this.#source
    const bytesMax = this.#request.previousBytesMax ?? LIMITS.watchPreviousBytesMax
    const source = { store, bytesMax, reads: this.#source.previousReads, tryHold: this.#tryHold.bind(this) }
    const events = await this.#reading(store, () => revision.withPrevious(source))
    if (typeof events === 'number') this.#neededBytes = events
    else if (events !== 'replaced' && this.#stage === 'catching-up') this.#deliver(revision, events)
  }

  /** Returns `replaced` if the read failed because the state was replaced, or closed after the watch had ended. */
  async #reading<T>(store: WatchSource['store'], read: () => Promise<T>): Promise<T | 'replaced'> {
    try {
      return await read()
    } catch (error) {
      if (store !== this.#source.store || this.#isEnded()) return 'replaced'
      throw error
    }
  }

  #deliver({ revision, nextSub }: RevisionEvents, events: readonly NodeWatchEvent[]): void {
    if (nextSub === undefined) this.#position = revision
    this.#sub = nextSub ?? 0
    if (events.length === 0) return
    if (this.#position >= this.#announcedHead) this.#announcedHead = 0
    if (this.#request.wantsHeartbeat !== true) this.#sentAtMs = this.#source.nowMs
    if (!this.#sink.onEvents(revision, events, nextSub !== undefined)) this.#pause()
    this.#request.memory?.release()
  }

  #progress(): void {
    const { revision: head, nowMs } = this.#source
    this.#position = this.#reached
    this.#sentAtMs = nowMs
    const isBehind = this.#position < head
    this.#announcedHead = isBehind && this.#request.reportsCatchUp === true ? head : 0
    this.#owesProgress &&= isBehind
    if (!this.#sink.onProgress(this.#position, { revision: head, atMs: nowMs })) this.#pause()
  }

  #pause(): void {
    if (this.#isEnded()) return
    this.#isBehind = this.#position < this.#source.revision
    this.#waitingBytes = 0
    this.#stage = 'paused'
  }

  /** This is a method because type narrowing does not see that a sink callback can change the stage. */
  #isEnded(): boolean {
    return this.#stage === 'ended'
  }

  #endCompacted(compactRevision: Revision): void {
    this.#end('compacted', () => this.#sink.onCompacted(compactRevision))
  }

  #failWith(error: unknown): void {
    if (error instanceof QuorateError) {
      if (error.code === 'COMPACTED') return this.#endCompacted(this.#source.store.meta.compactRevision)
      return this.fail(error)
    }
    this.#source.fail(error)
    this.fail(stateUnreadable(error))
  }

  #end(reason: WatchEnd, notify: () => void): void {
    if (this.#isEnded()) return
    this.#stage = 'ended'
    this.#listingPause?.resolve()
    this.#source.history.cancel(this)
    this.#request.memory?.release()
    this.#source.onEnded(this, reason)
    notify()
  }
}

// Removes history after a compaction: all records and tombstones that no read or watch at or above the compact revision
// needs. It processes one revision range at a time (history-walk.ts). A partition with its own database is dropped once
// all its changes are below the compact revision and its live records have been copied. In the first database, records
// are deleted individually. That costs LevelDB more than writing them, so a long history is removed in a few large
// portions (src/storage/state-db/history/README.md#partitions). While the space reclaimer defers deletions, a walk is
// only a survey: it removes the pointers of deleted keys and samples the obsolete records, and is repeated later.
//
// Removal is node-local. Apply treats a tombstone below the compact revision as absent whether or not it has been
// removed, so nodes may progress differently. The walk reads from disk and therefore stops before changes that are not
// yet durable. It runs in small slices with longer pauses. If history would otherwise grow faster than it is removed,
// the pauses shrink, and then the slices grow.
import { estimateVersionCount } from '../../../kv/history/retained-versions.ts'
import { countWritten } from '../../../kv/history/revision-gaps.ts'
import type { Revision } from '../../../kv/types.ts'
import type { Clock, Timer } from '../../../node/ports.ts'
import { BackgroundThrottle } from '../../background-throttle.ts'
import { HistoryWalk, type WalkBounds, type WalkOptions } from './history-walk.ts'
import { PartitionMeter, type PartitionLimits } from './partition-rule.ts'
import { samplesOf, type RecordSample } from './garbage-estimate.ts'
import { SpaceReclaimer, type ReclaimerOptions } from './space-reclaimer.ts'
import { VersionSweep, type SweepOptions } from './version-sweep.ts'
import type { Generation, HistoryRemoval } from '../table/table.ts'

const PAUSE_FACTOR = 4
/** Under write load, pauses shrink so that the walk visits at least this many changes per new change. */
const VISITS_PER_CHANGE = 5
/**
 * Records are deleted individually once the number of removable revisions reaches this fraction of the retained
 * revisions. This bounds the extra disk space.
 */
const PORTION_SHARE = 1 / 4
/** A smaller backlog of removable revisions is deleted after this delay. */
const SMALL_PORTION_DELAY_MS = 60_000

export interface HistoryRemoverOptions extends WalkOptions, SweepOptions, ReclaimerOptions {
  readonly clock: Clock
  /**
   * No slice starts while removals fill more than half of the write-behind table. Other changes do not count, because
   * sustained writes keep the table full.
   */
  readonly limits: { readonly tableBytesMax: number; readonly partitions: PartitionLimits }
  readonly onFailure: (error: unknown) => void
}

interface NextWalk extends WalkBounds {
  readonly isSurvey?: boolean
}

export class HistoryRemover {
  readonly #options: HistoryRemoverOptions
  #progress: Revision
  /** The durable progress. Partitions below it are dropped. */
  #dropped: Revision
  /** True from the start of a sweep until all its removals are on disk. */
  #isSweeping = false
  #target: Revision = 0
  #running: Promise<void> | undefined
  /** Fires when a small backlog of removable revisions is due for deletion. */
  #smallPortionTimer: Timer | undefined
  #isOverdue = false
  readonly #throttle: BackgroundThrottle
  readonly #meter: PartitionMeter
  readonly #sweep: VersionSweep
  readonly #reclaimer: SpaceReclaimer

  constructor(options: HistoryRemoverOptions) {
    this.#options = options
    this.#progress = options.stored.historyProgress
    this.#dropped = this.#progress
    this.#sweep = new VersionSweep(options, options.stored.sweptBelow)
    this.#throttle = new BackgroundThrottle(options.clock, PAUSE_FACTOR)
    this.#meter = new PartitionMeter(options.limits.partitions)
    this.#reclaimer = new SpaceReclaimer(options, () => this.#wake())
  }

  removeBelow(compactRevision: Revision): void {
    this.#target = Math.max(this.#target, compactRevision)
    this.#wake()
  }

  /** Starts a new partition if one is due. Called between batches. */
  async rotatePartition({ meta, changes, flushed, records }: Generation): Promise<void> {
    const { engine, onFailure } = this.#options
    if (meta === undefined || records === undefined) return
    this.#reclaimer.compactor.added(records.bytes)
    const latest = engine.partitions.at(-1)!
    const revision = meta.revision + 1
    // If LevelDB lost the end of its log, entries older than the latest partition are applied again.
    if (revision <= latest.from) return
    this.#meter.add(changes.count + (flushed?.changeCount ?? 0), records.bytes)
    const history = countWritten(meta.advance, this.#target, revision)
    const liveKeys = meta.liveKeys + estimateVersionCount(meta.retained)
    const next = this.#meter.next({ latest, revision, liveKeys, history })
    if (next === undefined) return
    await engine.beginPartition(revision, next === 'apart')
    engine.flushMemtable().catch(onFailure)
  }

  reportSpaceLow(isLow: boolean): void {
    this.#reclaimer.reportSpaceLow(isLow)
  }

  duringRewrite(rewrite: () => Promise<void>): Promise<void> {
    return this.#reclaimer.duringRewrite(rewrite)
  }

  /** Called when a view closes, which may make more history removable. */
  resume(): void {
    this.#wake()
  }

  /** Called when a batch is on disk. */
  written({ removal }: Generation): void {
    if (removal.sweptBelow !== undefined) this.#isSweeping = false
    if (removal.progress !== undefined) {
      this.#dropped = removal.progress
      this.#options.engine.dropPartitionsBelow(removal.progress).catch(this.#options.onFailure)
    }
    this.#reclaimer.written(removal)
    this.#wake()
  }

  #wake(): void {
    if (this.#throttle.isStopped || this.#running !== undefined) return
    if (this.#next !== undefined || this.#isSweepDue) this.#running = this.#run()
    else if (this.#reclaimer.garbage.surveyedBelow < this.#limit)
      this.#smallPortionTimer ??= this.#options.clock.after(SMALL_PORTION_DELAY_MS, () => this.#removeSmallPortion())
  }

  async #run(): Promise<void> {
    try {
      while (!this.#throttle.isStopped) {
        const next = this.#next
        if (next !== undefined) await this.#walk(next)
        else if (this.#isSweepDue) await this.#sweepVersions()
        else break
      }
    } catch (error) {
      this.#throttle.stop()
      this.#options.onFailure(error)
    }
    this.#running = undefined
  }

  /** Resolves when no further slice will run. */
  async stop(): Promise<void> {
    this.#throttle.stop()
    this.#smallPortionTimer?.cancel()
    await Promise.all([this.#running, this.#reclaimer.stop()])
  }

  #removeSmallPortion(): void {
    this.#isOverdue = true
    this.#wake()
  }

  /** Revisions below this are removable: they are compacted, on disk, and not needed by any view. */
  get #limit(): Revision {
    const { persistedRevision, views } = this.#options
    return Math.min(this.#target, persistedRevision() + 1, views.oldestRevision)
  }

  get #isWaiting(): boolean {
    return this.#progress < this.#limit
  }

  /**
   * A sweep and a walk never overlap: each waits until the other's results are durable. A walk copies records out of
   * the partition that it drops, so it could otherwise restore a record that a sweep has deleted.
   */
  get #isSweepDue(): boolean {
    return !this.#isSweeping && this.#dropped === this.#progress && this.#sweep.isDue
  }

  /** The next range to remove, if it is due and everything before it has been removed. */
  get #next(): NextWalk | undefined {
    const { partitions } = this.#options.engine
    const from = this.#progress
    const at = partitions.findLastIndex((partition) => partition.from <= from)
    if (this.#isSweeping || !this.#isWaiting || partitions.slice(0, at).some(({ hasOwnDatabase }) => hasOwnDatabase))
      return undefined
    const partitionEnd = partitions[at + 1]?.from ?? Infinity
    const end = Math.min(partitionEnd, this.#limit)
    if (partitions[at]!.hasOwnDatabase) return end === partitionEnd ? { from, end, isDropped: true } : undefined
    const { defersDeletions, awaitedProgress } = this.#reclaimer
    const { surveyedBelow } = this.#reclaimer.garbage
    // Deferring the end of a partition would keep the next one from being dropped.
    const isSurvey = defersDeletions && end < partitionEnd && !this.#sweep.isRequested
    const isRepeatDue = from < (isSurvey ? awaitedProgress : surveyedBelow)
    if (isRepeatDue) return { from, end: Math.min(end, surveyedBelow), isDropped: false }
    const isTime = end === partitionEnd || this.#isOverdue || this.#isLargePortion(end - surveyedBelow)
    return isTime && surveyedBelow < end ? { from: surveyedBelow, end, isDropped: false, isSurvey } : undefined
  }

  /**
   * Returns whether enough revisions are removable to start deleting them. If the retained history is short, any number
   * is enough.
   */
  #isLargePortion(revisions: number): boolean {
    const { persistedRevision, limits } = this.#options
    const kept = persistedRevision() - this.#target
    return kept < limits.partitions.historyMin || revisions >= kept * PORTION_SHARE
  }

  async #walk({ isSurvey = false, ...bounds }: NextWalk): Promise<void> {
    const { clock, changesMade } = this.#options
    this.#smallPortionTimer?.cancel()
    this.#smallPortionTimer = undefined
    this.#isOverdue = false
    const sample = (): RateSample => ({ atMs: clock.now(), changes: changesMade() })
    let began = sample()
    let changesPerMs = 0
    const obsolete: RecordSample[] = []
    const remove = (removal: HistoryRemoval): void => {
      obsolete.push(...samplesOf(removal.records ?? []))
      this.#options.remove(isSurvey ? { keys: removal.keys ?? [] } : removal)
    }
    for await (const changes of new HistoryWalk({ ...this.#options, remove }, bounds).slices()) {
      // `compact` and a full disk wait for the deferred deletions, so those get only the shortest pause.
      const isUrgent =
        bounds.end <= this.#reclaimer.garbage.surveyedBelow && (this.#sweep.isRequested || this.#reclaimer.isSpaceLow)
      await this.#pause(changes, isUrgent ? 0 : clock.now() - began.atMs, changesPerMs)
      if (this.#throttle.isStopped) return
      const next = sample()
      changesPerMs = ratePerMs(began, next)
      began = next
    }
    if (!isSurvey) this.#progress = bounds.end
    this.#reclaimer.garbage.walked(bounds.end, obsolete)
    if (isSurvey) this.#reclaimer.check()
  }

  async #sweepVersions(): Promise<void> {
    const { clock } = this.#options
    let beganMs = clock.now()
    this.#isSweeping = true
    for await (const _slice of this.#sweep.slices()) {
      await this.#pause(0, clock.now() - beganMs, 0)
      if (this.#throttle.isStopped) return
      beganMs = clock.now()
    }
  }

  async #pause(changes: number, sliceMs: number, changesPerMs: number): Promise<void> {
    const { table, limits } = this.#options
    do await this.#throttle.pauseAfter(sliceMs, 1, maxPauseMs(changes, sliceMs, changesPerMs))
    while (!this.#throttle.isStopped && table.removalBytes > limits.tableBytesMax / 2)
  }
}

interface RateSample {
  readonly atMs: number
  readonly changes: number
}

const ratePerMs = (from: RateSample, to: RateSample): number =>
  (to.changes - from.changes) / Math.max(1, to.atMs - from.atMs)

/** Returns the longest pause after a slice of `changes` that still lets the walk outpace the growth of history. */
export function maxPauseMs(changes: number, sliceMs: number, changesPerMs: number): number {
  return changesPerMs === 0 ? Infinity : changes / (VISITS_PER_CHANGE * changesPerMs) - sliceMs
}

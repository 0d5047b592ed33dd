// Frees the disk space of removed history. LevelDB compacts each level in key order, and new records keep it busy at
// the end of the keyspace, so the deletions of old records would never meet them. A pass therefore compacts the removed
// revisions in throttled slices, once enough of them is garbage (src/storage/state-db/history/README.md#disk-space).
//
// Reads do make LevelDB merge deletions, with every file between them. A large store therefore deletes no records
// until a pass is due.
import { deferred, type Deferred } from '../../../lib/deferred.ts'
import { messageOf } from '../../../lib/errors.ts'
import type { Revision, RevisionId } from '../../../kv/types.ts'
import type { Clock, Logger } from '../../../node/ports.ts'
import { BackgroundThrottle } from '../../background-throttle.ts'
import { keyAfter, type CompactedSlice, type EngineRange, type StateEngine } from '../disk/engine.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import type { TrustedMeta } from '../disk/stored-state.ts'
import { KEYSPACE, recordKey } from '../format/keys.ts'
import type { Generation, HistoryRemoval } from '../table/table.ts'
import type { PartitionLimits } from './partition-rule.ts'

/** A pass is due when the garbage reaches these fractions of a partition and of the bytes that the last pass kept. */
const GARBAGE_SHARE = { ofPartition: 1 / 4, ofKept: 1 / 3 }
/** The number of obsolete records per portion whose size is looked up. */
const SAMPLES_PER_PORTION = 32
const PAUSE_FACTOR = 4
/** Under write load, pauses shrink so that a pass visits at least this many bytes per new byte. */
const VISITS_PER_BYTE = 8
const RETRY_MS = 5_000

const MAIN_DATABASE: EngineRange = { gte: Buffer.of(0), lt: Buffer.of(KEYSPACE.records) }

const recordsBelow = (revision: Revision): EngineRange => ({
  gte: Buffer.of(KEYSPACE.records),
  lt: recordKey({ revision, sub: 0 }),
})

/** An obsolete record that stands for `count` records. */
export interface RecordSample {
  readonly at: RevisionId
  readonly count: number
}

export function samplesOf(records: readonly RevisionId[]): RecordSample[] {
  const count = Math.ceil(records.length / SAMPLES_PER_PORTION)
  return records.filter((_, nth) => nth % count === 0).map((at) => ({ at, count }))
}

export interface ReclaimerOptions {
  readonly engine: StateEngine
  readonly limiter: EngineLimiter
  readonly clock: Clock
  readonly logger: Logger
  readonly limits: { readonly partitions: PartitionLimits }
  /** The progress made before the state was opened. */
  readonly stored: Pick<TrustedMeta, 'historyProgress' | 'sweptBelow' | 'garbageHint'>
  readonly remove: (removal: HistoryRemoval) => void
  /** Called after each slice, unless the reclaimer has been stopped. */
  readonly onReclaimed: () => void
  readonly onFailure: (error: unknown) => void
}

export class SpaceReclaimer {
  readonly #options: ReclaimerOptions
  readonly #throttle: BackgroundThrottle
  readonly #wakeRemover: () => void
  #progress: Revision
  #sweptBelow: Revision
  #surveyedBelow: Revision
  /** A pass that waits for the deletions below a revision. */
  #waiting: { readonly progress: Revision; readonly reached: Deferred<void> } | undefined
  /** Makes the next pass due regardless of the garbage. It is the revision of the latest explicit compaction. */
  #requestedBelow: Revision | undefined
  /** True if the garbage must be estimated again. */
  #isOutdated = false
  /** Their sizes are still unknown. */
  readonly #samples: RecordSample[] = []
  /** The estimated size of the obsolete records that were found since the last pass became due. */
  #obsoleteBytes: number
  /** What the last pass left below its progress. It is 0 without a hint, so the first pass finds any older garbage. */
  #keptBytes: number
  #writtenBytes = 0
  #sliceCount = 0
  #running: Promise<void> | undefined
  #isFailing = false
  #isSpaceLow = false

  constructor(options: ReclaimerOptions, wakeRemover: () => void) {
    const { historyProgress, sweptBelow, garbageHint } = options.stored
    this.#options = options
    this.#wakeRemover = wakeRemover
    this.#throttle = new BackgroundThrottle(options.clock, PAUSE_FACTOR)
    this.#progress = historyProgress
    this.#sweptBelow = sweptBelow
    this.#surveyedBelow = garbageHint?.surveyedBelow ?? historyProgress
    this.#obsoleteBytes = garbageHint?.obsoleteBytes ?? 0
    this.#keptBytes = garbageHint?.keptBytes ?? 0
    if (this.#surveyedBelow > 0) this.check()
  }

  /** The changes below this revision have been walked, whether or not their obsolete records were deleted. */
  get surveyedBelow(): Revision {
    return this.#surveyedBelow
  }

  get defersDeletions(): boolean {
    return this.#keptBytes >= this.#garbageBytesMin
  }

  /** The deletions below this revision can no longer be deferred. */
  get awaitedProgress(): Revision {
    return this.#waiting?.progress ?? 0
  }

  get isSpaceLow(): boolean {
    return this.#isSpaceLow
  }

  get #garbageBytesMin(): number {
    return this.#options.limits.partitions.bytesMax * GARBAGE_SHARE.ofPartition
  }

  reportSpaceLow(isLow: boolean): void {
    if (isLow === this.#isSpaceLow) return
    this.#isSpaceLow = isLow
    if (isLow) this.check()
  }

  /** Counts what a walk has found, unless it repeated a survey. */
  walked(end: Revision, obsolete: readonly RecordSample[]): void {
    if (end <= this.#surveyedBelow) return
    this.#surveyedBelow = end
    for (const sample of obsolete) this.#samples.push(sample)
  }

  /** Counts the size of new records. */
  added(bytes: number): void {
    this.#writtenBytes += bytes
  }

  /** Called when a batch is on disk. */
  written({ progress, sweptBelow }: Generation['removal']): void {
    this.#progress = progress ?? this.#progress
    this.#requestedBelow = sweptBelow ?? this.#requestedBelow
    this.#sweptBelow = sweptBelow ?? this.#sweptBelow
    if (this.#progress >= this.awaitedProgress) this.#waiting?.reached.resolve()
    if (progress !== undefined || sweptBelow !== undefined) this.check()
  }

  /** During a rewrite, slices compact only the old files. Their pass is therefore repeated on the new ones. */
  async duringRewrite(rewrite: () => Promise<void>): Promise<void> {
    const sliceCount = this.#sliceCount
    await rewrite()
    if (this.#sliceCount === sliceCount) return
    this.#requestedBelow = this.#sweptBelow
    this.check()
  }

  /** Resolves when the current slice has finished. */
  async stop(): Promise<void> {
    this.#throttle.stop()
    this.#waiting?.reached.resolve()
    await this.#running
  }

  /** Starts a pass if one is due. */
  check(): void {
    this.#isOutdated = true
    if (!this.#throttle.isStopped) this.#running ??= this.#run()
  }

  async #run(): Promise<void> {
    while (this.#isOutdated && !this.#throttle.isStopped) {
      this.#isOutdated = false
      await this.#passIfDue().catch(this.#options.onFailure)
    }
    this.#running = undefined
    if (this.defersDeletions) this.#saveHint(this.#keptBytes)
  }

  async #passIfDue(): Promise<void> {
    await this.#measureSamples()
    const surveyedBytes = await this.#sizeOf(recordsBelow(this.#surveyedBelow))
    // Growth bounds the garbage among newer records. Only the samples notice that older ones become obsolete.
    const garbage = Math.max(this.#obsoleteBytes, surveyedBytes - this.#keptBytes)
    const tolerated = this.#isSpaceLow ? 0 : this.#keptBytes * GARBAGE_SHARE.ofKept
    const requestedBelow = this.#requestedBelow
    const isRequested = requestedBelow !== undefined
    if (!isRequested && garbage < Math.max(this.#garbageBytesMin, tolerated)) return
    // If the node stops during the pass, the next start repeats it.
    if (this.defersDeletions) this.#saveHint(0)
    this.#requestedBelow = undefined
    this.#obsoleteBytes = 0
    // Deletions during a long pass would undo its work, even if it is the first.
    this.#keptBytes = surveyedBytes
    await this.#awaitDeletions()
    const removed = recordsBelow(this.#progress)
    await this.#compact(isRequested ? recordsBelow(Math.max(this.#progress, requestedBelow)) : removed)
    this.#keptBytes = await this.#sizeOf(removed)
    this.#wakeRemover()
    // LevelDB keeps the main database bounded, so it is compacted only if that adds little to the pass.
    if (isRequested || (await this.#sizeOf(MAIN_DATABASE)) <= garbage) await this.#compact(MAIN_DATABASE)
  }

  async #awaitDeletions(): Promise<void> {
    if (this.#progress >= this.#surveyedBelow || this.#throttle.isStopped) return
    this.#waiting = { progress: this.#surveyedBelow, reached: deferred() }
    this.#wakeRemover()
    await this.#waiting.reached.promise
    this.#waiting = undefined
  }

  #saveHint(keptBytes: number): void {
    if (this.#throttle.isStopped) return
    const marks = { historyProgress: this.#progress, sweptBelow: this.#sweptBelow, surveyedBelow: this.#surveyedBelow }
    this.#options.remove({ hint: { ...marks, keptBytes, obsoleteBytes: this.#obsoleteBytes } })
  }

  async #compact(range: EngineRange): Promise<void> {
    const { clock, onReclaimed } = this.#options
    let last = { atMs: clock.now(), writtenBytes: this.#writtenBytes }
    for (let rest: EngineRange | undefined = range; rest !== undefined;) {
      await this.#measureSamples()
      if (this.#throttle.isStopped) return
      const beganMs = clock.now()
      const slice = await this.#trySlice(rest)
      if (this.#throttle.isStopped) return
      if (slice === undefined) {
        await this.#throttle.pauseAfter(0, RETRY_MS)
        continue
      }
      rest = slice.rest
      this.#sliceCount++
      onReclaimed()
      const now = { atMs: clock.now(), writtenBytes: this.#writtenBytes }
      const bytesPerMs = (now.writtenBytes - last.writtenBytes) / Math.max(1, now.atMs - last.atMs)
      const sliceMs = now.atMs - beganMs
      last = now
      const pauseMsMax = bytesPerMs === 0 ? Infinity : slice.bytes / (VISITS_PER_BYTE * bytesPerMs) - sliceMs
      await this.#throttle.pauseAfter(sliceMs, 1, pauseMsMax)
    }
  }

  /**
   * Returns undefined if the slice cannot start, which only postpones it. LevelDB does not report an error during the
   * slice, but rejects the next batch.
   */
  async #trySlice(range: EngineRange): Promise<CompactedSlice | undefined> {
    const { engine, limiter, logger } = this.#options
    try {
      const slice = await limiter.run(() => engine.compactSlice(range, () => limiter.noteProgress()))
      if (this.#isFailing) logger.info({}, 'freeing the disk space of removed history again')
      this.#isFailing = false
      return slice
    } catch (error) {
      if (!this.#isFailing) logger.warn({}, `cannot free the disk space of removed history yet: ${messageOf(error)}`)
      this.#isFailing = true
      return undefined
    }
  }

  async #measureSamples(): Promise<void> {
    for (const { at, count } of this.#samples.splice(0)) {
      const gte = recordKey(at)
      this.#obsoleteBytes += count * (await this.#sizeOf({ gte, lt: keyAfter(gte) }))
    }
  }

  async #sizeOf(range: EngineRange): Promise<number> {
    const { engine, limiter } = this.#options
    return this.#throttle.isStopped ? 0 : await limiter.run(() => engine.approximateSize(range))
  }
}

// Frees the disk space of removed history. LevelDB compacts each level in key order, and new records keep it busy at
// the end of the keyspace, so the deletions of old records would never meet them. A pass therefore compacts the removed
// revisions in throttled slices, once enough of them is garbage (src/storage/state-db/history/README.md#disk-space).
import { messageOf } from '../../../lib/errors.ts'
import type { Revision, RevisionId } from '../../../kv/types.ts'
import type { Clock, Logger } from '../../../node/ports.ts'
import { BackgroundThrottle } from '../../background-throttle.ts'
import { keyAfter, type CompactedSlice, type EngineRange, type StateEngine } from '../disk/engine.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import type { TrustedMeta } from '../disk/stored-state.ts'
import { KEYSPACE, recordKey } from '../format/keys.ts'
import type { Generation } from '../table/table.ts'
import type { PartitionLimits } from './partition-rule.ts'

/** A pass is due when the garbage reaches these fractions of a partition and of the bytes that the last pass kept. */
const GARBAGE_SHARE = { ofPartition: 1 / 4, ofKept: 1 / 3 }
/** The number of deleted records per batch whose size is looked up. */
const SAMPLES_PER_BATCH = 32
const PAUSE_FACTOR = 4
/** Under write load, pauses shrink so that a pass visits at least this many bytes per new byte. */
const VISITS_PER_BYTE = 8
const RETRY_MS = 5_000

const MAIN_DATABASE: EngineRange = { gte: Buffer.of(0), lt: Buffer.of(KEYSPACE.records) }

const recordsBelow = (revision: Revision): EngineRange => ({
  gte: Buffer.of(KEYSPACE.records),
  lt: recordKey({ revision, sub: 0 }),
})

export interface ReclaimerOptions {
  readonly engine: StateEngine
  readonly limiter: EngineLimiter
  readonly clock: Clock
  readonly logger: Logger
  readonly limits: { readonly partitions: PartitionLimits }
  readonly stored: Pick<TrustedMeta, 'historyProgress'>
  /** Called after each slice, unless the reclaimer has been stopped. */
  readonly onReclaimed: () => void
  readonly onFailure: (error: unknown) => void
}

export class SpaceReclaimer {
  readonly #options: ReclaimerOptions
  readonly #throttle: BackgroundThrottle
  #progress: Revision
  /** The revision of an explicit compaction that has been swept since the last pass began. */
  #requestedBelow: Revision | undefined
  /** True if records have been removed since the garbage was last estimated. */
  #isOutdated: boolean
  /** Deleted records whose size is still unknown. Each stands for `count` records. */
  readonly #samples: { readonly at: RevisionId; readonly count: number }[] = []
  /** The estimated size of the records deleted since the last pass began. */
  #deletedBytes = 0
  /** What the last pass left below its progress. It is 0 after a start, so the first pass finds any older garbage. */
  #keptBytes = 0
  #writtenBytes = 0
  #running: Promise<void> | undefined
  #isFailing = false

  constructor(options: ReclaimerOptions) {
    this.#options = options
    this.#throttle = new BackgroundThrottle(options.clock, PAUSE_FACTOR)
    this.#progress = options.stored.historyProgress
    this.#isOutdated = this.#progress > 0
    this.#wake()
  }

  /** Counts the size of new records. */
  added(bytes: number): void {
    this.#writtenBytes += bytes
  }

  /** Called when a batch is on disk. */
  written({ records, progress, sweptBelow }: Generation['removal']): void {
    const count = Math.ceil(records.length / SAMPLES_PER_BATCH)
    for (let nth = 0; nth < records.length; nth += count) this.#samples.push({ at: records[nth]!, count })
    this.#progress = progress ?? this.#progress
    this.#requestedBelow = sweptBelow ?? this.#requestedBelow
    this.#isOutdated ||= progress !== undefined || sweptBelow !== undefined
    this.#wake()
  }

  /** Resolves when the current slice has finished. */
  async stop(): Promise<void> {
    this.#throttle.stop()
    await this.#running
  }

  #wake(): void {
    if (this.#isOutdated && !this.#throttle.isStopped) this.#running ??= this.#run()
  }

  async #run(): Promise<void> {
    while (this.#isOutdated && !this.#throttle.isStopped) {
      this.#isOutdated = false
      await this.#passIfDue().catch(this.#options.onFailure)
    }
    this.#running = undefined
  }

  async #passIfDue(): Promise<void> {
    const removed = recordsBelow(this.#progress)
    await this.#measureSamples()
    // Growth bounds the garbage among newer records. Only the samples notice that older ones are deleted.
    const garbage = Math.max(this.#deletedBytes, (await this.#sizeOf(removed)) - this.#keptBytes)
    const least = this.#options.limits.partitions.bytesMax * GARBAGE_SHARE.ofPartition
    const requestedBelow = this.#requestedBelow
    const isRequested = requestedBelow !== undefined
    if (!isRequested && garbage < Math.max(least, this.#keptBytes * GARBAGE_SHARE.ofKept)) return
    this.#requestedBelow = undefined
    this.#deletedBytes = 0
    await this.#compact(isRequested ? recordsBelow(Math.max(this.#progress, requestedBelow)) : removed)
    this.#keptBytes = await this.#sizeOf(removed)
    // LevelDB keeps the main database bounded, so it is compacted only if that adds little to the pass.
    if (isRequested || (await this.#sizeOf(MAIN_DATABASE)) <= garbage) await this.#compact(MAIN_DATABASE)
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
      this.#deletedBytes += count * (await this.#sizeOf({ gte, lt: keyAfter(gte) }))
    }
  }

  async #sizeOf(range: EngineRange): Promise<number> {
    const { engine, limiter } = this.#options
    return this.#throttle.isStopped ? 0 : await limiter.run(() => engine.approximateSize(range))
  }
}

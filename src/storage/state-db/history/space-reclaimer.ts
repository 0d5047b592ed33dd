// Frees the disk space of removed history. LevelDB compacts each level in key order, and new records keep it busy at
// the end of the keyspace, so the deletions of old records would never meet them. A pass therefore compacts the removed
// revisions in throttled slices, once enough of them is garbage (src/storage/state-db/history/README.md#disk-space).
//
// Reads do make LevelDB merge deletions, with every file between them. A large store therefore deletes no records
// until a pass is due.
import type { Revision } from '../../../kv/types.ts'
import { BackgroundThrottle } from '../../background-throttle.ts'
import type { EngineRange } from '../disk/engine.ts'
import type { TrustedMeta } from '../disk/stored-state.ts'
import { KEYSPACE, recordKey } from '../format/keys.ts'
import type { Generation, HistoryRemoval } from '../table/table.ts'
import { GarbageEstimate } from './garbage-estimate.ts'
import { PacedCompactor, type CompactorOptions } from './paced-compactor.ts'
import type { PartitionLimits } from './partition-rule.ts'

/** A pass is due when the garbage reaches these fractions of a partition and of the bytes that the last pass kept. */
const GARBAGE_SHARE = { ofPartition: 1 / 4, ofKept: 1 / 3 }
const PAUSE_FACTOR = 4

const MAIN_DATABASE: EngineRange = { gte: Buffer.of(0), lt: Buffer.of(KEYSPACE.records) }

const recordsBelow = (revision: Revision): EngineRange => ({
  gte: Buffer.of(KEYSPACE.records),
  lt: recordKey({ revision, sub: 0 }),
})

type ReclaimerPhase =
  /** Until a pass is due. */
  | { readonly kind: 'surveying' }
  /** The pass waits for the deletions below a revision. `passBytes` is the size of its range when it became due. */
  | {
      readonly kind: 'deleting'
      readonly passBytes: number
      readonly below: Revision
      readonly done: PromiseWithResolvers<void>
    }
  | { readonly kind: 'compacting'; readonly passBytes: number }

export interface ReclaimerOptions extends CompactorOptions {
  readonly limits: { readonly partitions: PartitionLimits }
  /** The progress made before the state was opened. */
  readonly stored: Pick<TrustedMeta, 'historyProgress' | 'sweptBelow' | 'garbageHint'>
  readonly remove: (removal: HistoryRemoval) => void
  readonly onFailure: (error: unknown) => void
}

export class SpaceReclaimer {
  readonly garbage: GarbageEstimate
  readonly compactor: PacedCompactor
  readonly #options: ReclaimerOptions
  readonly #throttle: BackgroundThrottle
  readonly #wakeRemover: () => void
  #progress: Revision
  #sweptBelow: Revision
  #phase: ReclaimerPhase = { kind: 'surveying' }
  /** Makes the next pass due regardless of the garbage. It is the revision of the latest explicit compaction. */
  #requestedBelow: Revision | undefined
  /** True if the garbage must be estimated again. */
  #isOutdated = false
  #running: Promise<void> | undefined
  #isSpaceLow = false

  constructor(options: ReclaimerOptions, wakeRemover: () => void) {
    const { historyProgress, sweptBelow } = options.stored
    this.#options = options
    this.#wakeRemover = wakeRemover
    this.#throttle = new BackgroundThrottle(options.clock, PAUSE_FACTOR)
    this.#progress = historyProgress
    this.#sweptBelow = sweptBelow
    this.garbage = new GarbageEstimate(options.stored)
    this.compactor = new PacedCompactor(options, this.#throttle)
    if (this.garbage.surveyedBelow > 0) this.check()
  }

  /** True in a large store. Deletions during a long pass would undo its work, even if it is the first. */
  get defersDeletions(): boolean {
    return (this.#phase.kind === 'surveying' ? this.garbage.keptBytes : this.#phase.passBytes) >= this.#garbageBytesMin
  }

  /** The deletions below this revision can no longer be deferred. */
  get awaitedProgress(): Revision {
    return this.#phase.kind === 'deleting' ? this.#phase.below : 0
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

  /** Called when a batch is on disk. */
  written({ progress, sweptBelow }: Generation['removal']): void {
    this.#progress = progress ?? this.#progress
    this.#requestedBelow = sweptBelow ?? this.#requestedBelow
    this.#sweptBelow = sweptBelow ?? this.#sweptBelow
    if (this.#phase.kind === 'deleting' && this.#progress >= this.#phase.below) this.#phase.done.resolve()
    if (progress !== undefined || sweptBelow !== undefined) this.check()
  }

  /** During a rewrite, slices compact only the old files. Their pass is therefore repeated on the new ones. */
  async duringRewrite(rewrite: () => Promise<void>): Promise<void> {
    const { sliceCount } = this.compactor
    await rewrite()
    if (this.compactor.sliceCount === sliceCount) return
    this.#requestedBelow = this.#sweptBelow
    this.check()
  }

  /** Resolves when the current slice has finished. */
  async stop(): Promise<void> {
    this.#throttle.stop()
    if (this.#phase.kind === 'deleting') this.#phase.done.resolve()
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
    if (this.defersDeletions) this.#saveHint(this.garbage.keptBytes)
  }

  async #passIfDue(): Promise<void> {
    await this.#measureSamples()
    const surveyedBytes = await this.#sizeOf(recordsBelow(this.garbage.surveyedBelow))
    const garbage = this.garbage.bytesAmong(surveyedBytes)
    const tolerated = this.#isSpaceLow ? 0 : this.garbage.keptBytes * GARBAGE_SHARE.ofKept
    const requestedBelow = this.#requestedBelow
    const isRequested = requestedBelow !== undefined
    if (!isRequested && garbage < Math.max(this.#garbageBytesMin, tolerated)) return
    // If the node stops during the pass, the next start repeats it.
    if (this.defersDeletions) this.#saveHint(0)
    this.#requestedBelow = undefined
    this.garbage.obsoleteBytes = 0
    await this.#awaitDeletions(surveyedBytes)
    const removed = recordsBelow(this.#progress)
    await this.#compact(isRequested ? recordsBelow(Math.max(this.#progress, requestedBelow)) : removed)
    this.garbage.keptBytes = await this.#sizeOf(removed)
    this.#phase = { kind: 'surveying' }
    this.#wakeRemover()
    // LevelDB keeps the main database bounded, so it is compacted only if that adds little to the pass.
    if (isRequested || (await this.#sizeOf(MAIN_DATABASE)) <= garbage) await this.#compact(MAIN_DATABASE)
  }

  async #awaitDeletions(passBytes: number): Promise<void> {
    const below = this.garbage.surveyedBelow
    if (this.#progress < below && !this.#throttle.isStopped) {
      this.#phase = { kind: 'deleting', passBytes, below, done: Promise.withResolvers() }
      this.#wakeRemover()
      await this.#phase.done.promise
    }
    this.#phase = { kind: 'compacting', passBytes }
  }

  #saveHint(keptBytes: number): void {
    if (this.#throttle.isStopped) return
    const { surveyedBelow, obsoleteBytes } = this.garbage
    const marks = { historyProgress: this.#progress, sweptBelow: this.#sweptBelow, surveyedBelow }
    this.#options.remove({ hint: { ...marks, keptBytes, obsoleteBytes } })
  }

  #compact(range: EngineRange): Promise<void> {
    return this.compactor.compact(range, () => this.#measureSamples())
  }

  #measureSamples(): Promise<void> {
    return this.garbage.measureSamples((range) => this.#sizeOf(range))
  }

  async #sizeOf(range: EngineRange): Promise<number> {
    const { engine, limiter } = this.#options
    return this.#throttle.isStopped ? 0 : await limiter.run(() => engine.approximateSize(range))
  }
}

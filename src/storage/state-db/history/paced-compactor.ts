// Compacts ranges in slices, with pauses between them.
import { messageOf } from '../../../lib/errors.ts'
import type { Clock, Logger } from '../../../node/ports.ts'
import type { BackgroundThrottle } from '../../background-throttle.ts'
import type { CompactedSlice, EngineRange, StateEngine } from '../disk/engine.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'

/** Under write load, pauses shrink so that a pass visits at least this many bytes per new byte. */
const VISITS_PER_BYTE = 8
/**
 * A slice covers this many bytes for each byte that was written since the previous one. Shorter pauses are not enough
 * on a saturated node, which writes a batch of up to a whole write-behind table between two slices. A quarter of a pass
 * is garbage, so this frees as much as is written. It is below VISITS_PER_BYTE, so that slices shrink again when pauses
 * are enough.
 */
const VISITS_PER_BYTE_MIN = 4
const RETRY_MS = 5_000

export interface CompactorOptions {
  readonly engine: StateEngine
  readonly limiter: EngineLimiter
  readonly clock: Clock
  readonly logger: Logger
  /** Called after each slice, unless the reclaimer has been stopped. */
  readonly onReclaimed: () => void
}

export class PacedCompactor {
  sliceCount = 0
  readonly #options: CompactorOptions
  readonly #throttle: BackgroundThrottle
  #writtenBytes = 0
  #isFailing = false

  constructor(options: CompactorOptions, throttle: BackgroundThrottle) {
    this.#options = options
    this.#throttle = throttle
  }

  /** Counts the size of new records. */
  added(bytes: number): void {
    this.#writtenBytes += bytes
  }

  async compact(range: EngineRange, beforeSlice: () => Promise<void>): Promise<void> {
    const { clock, onReclaimed } = this.#options
    let last = { atMs: clock.now(), writtenBytes: this.#writtenBytes }
    let coveredBytes = this.#writtenBytes
    for (let rest: EngineRange | undefined = range; rest !== undefined;) {
      await beforeSlice()
      if (this.#throttle.isStopped) return
      const beganMs = clock.now()
      const wantedBytes = VISITS_PER_BYTE_MIN * (this.#writtenBytes - coveredBytes)
      coveredBytes = this.#writtenBytes
      const slice = await this.#trySlice(rest, wantedBytes)
      if (this.#throttle.isStopped) return
      if (slice === undefined) {
        await this.#throttle.pauseAfter(0, RETRY_MS)
        continue
      }
      rest = slice.rest
      this.sliceCount++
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
  async #trySlice(range: EngineRange, wantedBytes: number): Promise<CompactedSlice | undefined> {
    const { engine, limiter, logger } = this.#options
    const request = { wantedBytes, onProgress: () => limiter.noteProgress() }
    try {
      const slice = await limiter.run(() => engine.compactSlice(range, request))
      if (this.#isFailing) logger.info({}, 'freeing the disk space of removed history again')
      this.#isFailing = false
      return slice
    } catch (error) {
      if (!this.#isFailing) logger.warn({}, `cannot free the disk space of removed history yet: ${messageOf(error)}`)
      this.#isFailing = true
      return undefined
    }
  }
}

// Fills the sparse index in the background, so that even the first read of an emptied range is cheap. It receives a
// sample of the deleted keys, and reads the pointers on both sides of each for as long as most of them are deleted.
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import type { Clock } from '../../../node/ports.ts'
import { BackgroundThrottle } from '../../background-throttle.ts'
import { KeyScan, type ScanSource } from './key-scan.ts'
import { CHUNK_ROWS_MAX, CHUNK_ROWS_MIN, isSparse } from './pointer-chunks.ts'

const PAUSE_FACTOR = 1
/** Further samples replace the oldest. A range that no probe reaches is indexed by its first scan. */
const SAMPLES_MAX = 256
/** A probe ends when it has passed this many live keys in chunks that are not sparse. */
const DENSE_KEYS = 16
/** A probe needs no particular revision, so it skips every segment. */
const LATEST = Number.MAX_SAFE_INTEGER

export interface SparseProbeOptions extends Pick<ScanSource, 'index' | 'chunks' | 'run' | 'pause'> {
  readonly clock: Clock
  readonly persistedRevision: () => Revision
  readonly onFailure: (error: unknown) => void
}

export class SparseProbe {
  readonly #options: SparseProbeOptions
  readonly #throttle: BackgroundThrottle
  /** Oldest first. */
  readonly #samples: { readonly key: KeyString; readonly revision: Revision }[] = []
  #running: Promise<void> | undefined

  constructor(options: SparseProbeOptions) {
    this.#options = options
    this.#throttle = new BackgroundThrottle(options.clock, PAUSE_FACTOR)
  }

  /** Probes around `key` once `revision` is on disk. */
  add(key: KeyString, revision: Revision): void {
    if (this.#samples.push({ key, revision }) > SAMPLES_MAX) this.#samples.shift()
    this.resume()
  }

  /** Called when a batch is on disk. */
  resume(): void {
    if (this.#running === undefined && this.#isDue) this.#running = this.#run()
  }

  /** Resolves when no further read will start. */
  async stop(): Promise<void> {
    this.#throttle.stop()
    await this.#running
  }

  get #isDue(): boolean {
    return !this.#throttle.isStopped && (this.#samples[0]?.revision ?? Infinity) <= this.#options.persistedRevision()
  }

  async #run(): Promise<void> {
    try {
      while (this.#isDue) {
        const { key } = this.#samples.shift()!
        await this.#probe({ from: key, to: undefined }, false)
        await this.#probe({ from: '', to: key }, true)
      }
    } catch (error) {
      this.#throttle.stop()
      this.#options.onFailure(error)
    }
    this.#running = undefined
  }

  async #probe(range: KeyRange, isReverse: boolean): Promise<void> {
    const { index, chunks, clock, run, pause } = this.#options
    // Only the unindexed rows on disk matter, so the scan has no layers and looks up no names.
    const source = { index, chunks, run, pause, staged: undefined, layers: [], findAll: findNone, probe: () => {} }
    const scan = new KeyScan(source, range, isReverse, LATEST)
    for (
      let [step, live] = [CHUNK_ROWS_MIN, 0];
      live < DENSE_KEYS && !this.#throttle.isStopped;
      step = CHUNK_ROWS_MAX
    ) {
      const beganMs = clock.now()
      const keys = await scan.next(step)
      if (keys.length === 0) return
      const deleted = keys.filter(({ known }) => known.pointer!.isTombstone).length
      if (!isSparse(deleted, keys.length - deleted)) live += keys.length - deleted
      await this.#throttle.pauseAfter(clock.now() - beganMs)
    }
  }
}

const findNone = (): Promise<readonly undefined[]> => Promise.resolve([])

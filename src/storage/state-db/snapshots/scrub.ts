// Slowly reads a copy of the whole state to find corruption that no request has encountered. LevelDB's own checksums
// are not enough, because a background compaction can rewrite corrupt data with a valid checksum.
import { BackgroundThrottle } from '../../background-throttle.ts'
import { StateClosedError } from '../format/errors.ts'
import type { SnapshotSource } from './snapshot-source.ts'
import { checkStoredState } from './state-check.ts'

const PAUSE_FACTOR = 4
/** Each call reads about 256 KiB, so this pause limits a scrub to 5 MiB per second. */
const PAUSE_MS_MIN = 50

export class Scrub {
  readonly #source: SnapshotSource
  readonly #throttle: BackgroundThrottle
  #running: Promise<void> | undefined
  #mustRestart = false

  constructor(source: SnapshotSource) {
    this.#source = source
    this.#throttle = new BackgroundThrottle(source.clock, PAUSE_FACTOR)
  }

  /**
   * Resolves when the whole state has been read, or after `stop`. If the scrub finds corruption, the store is marked as
   * failed, as it is after a failed read.
   */
  run(): Promise<void> {
    this.#running ??= this.#runToEnd().finally(() => (this.#running = undefined))
    return this.#running
  }

  /** Makes a scrub in progress release its copy of the state and start again. */
  restart(): void {
    this.#mustRestart = true
  }

  async stop(): Promise<void> {
    this.#throttle.stop()
    await this.#running
  }

  async #runToEnd(): Promise<void> {
    do {
      this.#mustRestart = false
      await this.#run()
    } while (this.#mustRestart && !this.#throttle.isStopped)
  }

  async #run(): Promise<void> {
    const { copy, run, clock } = this.#source
    const copied = await copy()
    const { engine } = copied
    const throttled = async <T>(call: () => Promise<T>): Promise<T> => {
      if (this.#throttle.isStopped || this.#mustRestart) throw new StateClosedError()
      const startedMs = clock.now()
      const result = await run(call)
      await this.#throttle.pauseAfter(clock.now() - startedMs, PAUSE_MS_MIN)
      return result
    }
    try {
      await checkStoredState({ ...this.#source, engine, limiter: { run: throttled } })
    } catch (error) {
      if (error instanceof StateClosedError || this.#throttle.isStopped) return
      await run(() => Promise.reject(error)).catch(() => {})
    } finally {
      await copied.dispose()
    }
  }
}

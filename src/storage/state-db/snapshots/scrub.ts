// Reads a copy of the whole state slowly, to find damage that no request has met. LevelDB merges its files in the background, so damage may
// also be written anew with a right checksum of its own.
import { DecodeError } from '../../../lib/bytes.ts'
import { BackgroundWork } from '../../background-work.ts'
import { StateClosedError, StateCorruptionError } from '../format/errors.ts'
import { readStoredMeta } from '../disk/stored-state.ts'
import type { SnapshotSource } from './snapshot-sender.ts'
import { checkState } from './state-check.ts'

const REST_FACTOR = 4
/** A call reads about 256 KiB, so a scrub reads at most 5 MiB a second. Milliseconds. */
const REST_MS_MIN = 50

export class Scrub {
  readonly #source: SnapshotSource
  readonly #work: BackgroundWork
  #running: Promise<void> | undefined
  #mustRestart = false

  constructor(source: SnapshotSource) {
    this.#source = source
    this.#work = new BackgroundWork(source.clock, REST_FACTOR)
  }

  /** Resolves when all of the state was read, or after `stop`. Damage stops the store, like that which a read meets. */
  run(): Promise<void> {
    this.#running ??= this.#runToEnd().finally(() => (this.#running = undefined))
    return this.#running
  }

  /** Makes a scrub in progress release its copy of the state and start again. */
  restart(): void {
    this.#mustRestart = true
  }

  async stop(): Promise<void> {
    this.#work.stop()
    await this.#running
  }

  async #runToEnd(): Promise<void> {
    do {
      this.#mustRestart = false
      await this.#run()
    } while (this.#mustRestart && !this.#work.isStopped)
  }

  async #run(): Promise<void> {
    const { copy, run, clock, where } = this.#source
    const copied = await copy()
    const { engine } = copied
    const paced = async <T>(call: () => Promise<T>): Promise<T> => {
      if (this.#work.isStopped || this.#mustRestart) throw new StateClosedError()
      const startedMs = clock.now()
      const result = await run(call)
      await this.#work.restAfter(clock.now() - startedMs, REST_MS_MIN)
      return result
    }
    try {
      const { meta } = await paced(() => readStoredMeta(engine, where))
      await checkState({ ...this.#source, engine, gate: { run: paced } }, meta)
    } catch (error) {
      if (error instanceof StateClosedError || this.#work.isStopped) return
      const found = error instanceof DecodeError ? new StateCorruptionError(where, error.message, error) : error
      await run(() => Promise.reject(found)).catch(() => {})
    } finally {
      await copied.dispose()
    }
  }
}

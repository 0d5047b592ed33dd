// Takes the lock of a data directory again if it is lost, because a second process could otherwise start there.
import { asError } from '../lib/errors.ts'
import type { Logger } from '../node/ports.ts'
import { holdsLock, lockedDescriptorOf } from '../platform/own-locks.ts'
import { changeOf, openFileAt, type MonitoredFile } from './monitored-file.ts'

interface LockFile extends MonitoredFile {
  /** Undefined if the system does not report locks. */
  readonly descriptor: number | undefined
}

async function lockFileAt(path: string): Promise<LockFile> {
  const file = await openFileAt(path)
  return { ...file, descriptor: lockedDescriptorOf(file.opened!) }
}

export class LockMonitor {
  readonly #retake: () => Promise<void>
  readonly #logger: Logger
  #file: LockFile
  #wasLost = false

  private constructor(file: LockFile, retake: () => Promise<void>, logger: Logger) {
    this.#file = file
    this.#retake = retake
    this.#logger = logger
  }

  /** `path` is the lock file, which this process must hold. */
  static async open(path: string, retake: () => Promise<void>, logger: Logger): Promise<LockMonitor> {
    return new LockMonitor(await lockFileAt(path), retake, logger)
  }

  /** Whether the lock file has ever been lost. */
  get wasLost(): boolean {
    return this.#wasLost
  }

  async isLost(): Promise<boolean> {
    return (await changeOf(this.#file)) !== undefined || this.#isReleased()
  }

  /** Returns the reason if the lock is lost and cannot be taken. Does nothing once the node has `stopped`. */
  async retakeIfLost(stopped: AbortSignal): Promise<Error | undefined> {
    const { path } = this.#file
    const change = await changeOf(this.#file)
    if (stopped.aborted || (change === undefined && !this.#isReleased())) return undefined
    this.#wasLost ||= change !== undefined
    const cause = change ?? 'was unlocked, probably because this process read or copied it'
    this.#logger.warn({}, `${path} ${cause}: locking the data directory again`)
    try {
      await this.#retake()
    } catch (error) {
      return asError(error)
    }
    this.#file = await lockFileAt(path)
    return undefined
  }

  /** A process loses a POSIX lock when it closes any descriptor of the file. */
  #isReleased(): boolean {
    const { descriptor } = this.#file
    return descriptor !== undefined && !holdsLock(descriptor)
  }
}

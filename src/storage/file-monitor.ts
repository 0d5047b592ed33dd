// Detects that files of a running node were deleted, moved or replaced. Writes to an open file succeed even if no path
// leads to it any more, so the node would otherwise acknowledge writes that its next start cannot find.
//
// A write checks its own file, unless that was done recently, and the monitor polls all files. Change notifications
// would report neither a renamed parent directory nor a new mount.
import { resolve } from 'node:path'
import { messageOf } from '../lib/errors.ts'
import { sleep } from '../lib/timers.ts'
import type { Clock, Logger } from '../node/ports.ts'
import { DataDirectoryError } from './errors.ts'
import type { FileHandle, FileSystem, OpenOptions } from './file-system.ts'
import type { LockMonitor } from './lock-monitor.ts'
import { changeOf, openFileAt, type MonitoredFile } from './monitored-file.ts'
import { NodeFileSystem } from './node-file-system.ts'
import { DatabaseFiles } from './state-db/disk/leveldb-files.ts'
import { StateCorruptionError } from './state-db/format/errors.ts'

/** A check for each write would cost a second trip to the thread pool. */
const WRITTEN_FILE_EVERY_MS = 500
const POLL_EVERY_MS = 5_000
/** How long the report of another failure may wait for a disk that hangs. */
const EXPLAIN_WITHIN_MS = 1_000

/** The pause before a repair. Meanwhile a moved file may return, or a deletion of everything may show as such. */
const CONFIRM_AFTER_MS = 2_000

/** A database lacks a file. Only opening it again shows whether any data is lost. */
export class IncompleteDatabaseError extends Error {
  override readonly name = 'IncompleteDatabaseError'
  readonly code = 'START_AGAIN'
}

/** The local file system, which passes the files that are opened for updates through `wrap`. */
class WrappingFileSystem extends NodeFileSystem {
  readonly #wrap: (handle: FileHandle) => Promise<FileHandle>

  constructor(wrap: (handle: FileHandle) => Promise<FileHandle>) {
    super()
    this.#wrap = wrap
  }

  override async open(path: string, options: OpenOptions): Promise<FileHandle> {
    const handle = await super.open(path, options)
    try {
      return options.mode === 'update' ? await this.#wrap(handle) : handle
    } catch (error) {
      await handle.close()
      throw error
    }
  }
}

export class FileMonitor {
  /** Files that are opened for updates through this file system are monitored until they are closed. */
  readonly fileSystem: FileSystem = new WrappingFileSystem((handle) => this.#monitor(handle))
  readonly #directory: string
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #files = new Set<MonitoredFile>()
  readonly #databases = new Set<DatabaseFiles>()
  readonly #lock: LockMonitor | undefined
  readonly #stopped = new AbortController()

  /**
   * `directory` is the data directory, for use in messages. A lost `lock` is taken again only if the node's other files
   * are in place.
   */
  constructor(directory: string, clock: Clock, logger: Logger, lock?: LockMonitor) {
    this.#directory = directory
    this.#clock = clock
    this.#logger = logger
    this.#lock = lock
  }

  /** Requires that the path keeps leading to this file, and that the file does not shrink. */
  async #monitor(handle: FileHandle): Promise<FileHandle> {
    const file = await openFileAt(handle.path)
    this.#files.add(file)
    let checkedAtMs = -Infinity
    const check = async (written: Promise<void>, nowMs: number): Promise<void> => {
      const [loss] = await Promise.all([this.#attempt(() => this.#findLostFile([file])), written])
      if (loss !== undefined) throw loss
      checkedAtMs = nowMs
    }
    return {
      path: handle.path,
      read: (target, position) => handle.read(target, position),
      write: (bytes, position) => {
        const nowMs = this.#clock.now()
        const written = handle.write(bytes, position)
        return nowMs - checkedAtMs < WRITTEN_FILE_EVERY_MS ? written : check(written, nowMs)
      },
      sync: () => handle.sync(),
      truncate: (sizeBytes) => handle.truncate(sizeBytes),
      sizeBytes: () => handle.sizeBytes(),
      close: () => {
        this.#files.delete(file)
        return handle.close()
      },
    }
  }

  /** Requires that a file exists at this path. */
  addRequiredFile(path: string): void {
    this.#files.add({ path: resolve(path), opened: undefined })
  }

  /** Requires that an open LevelDB database has all its files. Returns a function that ends the requirement. */
  addDatabase(path: string): () => void {
    const database = new DatabaseFiles(resolve(path))
    this.#databases.add(database)
    return () => void this.#databases.delete(database)
  }

  /** Polls until `stop`. */
  start(onLoss: (error: Error) => void): void {
    void this.#poll(async () => (await this.#findLostFile()) ?? this.#checkRepairable(), onLoss)
  }

  stop(): void {
    this.#stopped.abort()
  }

  /** Returns the loss of a file if there is one, because it is the likely cause of `failure`. Never rejects. */
  async explain(failure: Error): Promise<Error> {
    if (this.#stopped.signal.aborted) return failure
    const done = new AbortController()
    const loss = await Promise.race([
      this.#attempt(() => this.#findLostFile()),
      sleep(this.#clock, EXPLAIN_WITHIN_MS, done.signal),
    ])
    done.abort()
    return loss ?? failure
  }

  async #poll(find: () => Promise<Error | undefined>, onLoss: (error: Error) => void): Promise<void> {
    const { signal } = this.#stopped
    for (;;) {
      await sleep(this.#clock, POLL_EVERY_MS, signal)
      const loss = signal.aborted ? undefined : await this.#attempt(find)
      if (signal.aborted) return
      if (loss !== undefined) return onLoss(loss)
    }
  }

  /** Other errors, such as a lack of file descriptors, do not show that anything is lost. */
  async #attempt(find: () => Promise<Error | undefined>): Promise<Error | undefined> {
    try {
      return await find()
    } catch (error) {
      this.#logger.warn({ error: messageOf(error) }, 'failed to check the files in the data directory')
      return undefined
    }
  }

  async #findLostFile(files: Iterable<MonitoredFile> = this.#files): Promise<Error | undefined> {
    for (const file of files) {
      const change = await changeOf(file)
      // The node may have closed and removed the file during the check.
      if (change !== undefined && this.#files.has(file)) return lostFile(this.#directory, `${file.path} ${change}`)
    }
    return undefined
  }

  async #checkRepairable(): Promise<Error | undefined> {
    const { signal } = this.#stopped
    if ((await this.#lock?.isLost()) !== true && (await this.#findIncompleteDatabase()) === undefined) return undefined
    await sleep(this.#clock, CONFIRM_AFTER_MS, signal)
    return (await this.#findLostFile()) ?? (await this.#lock?.retakeIfLost(signal)) ?? this.#findIncompleteDatabase()
  }

  async #findIncompleteDatabase(): Promise<Error | undefined> {
    for (const database of this.#databases) {
      const loss = await database.findLoss()
      const isDisplaced = loss !== undefined && (await database.isDisplaced())
      if (loss === undefined || !this.#databases.has(database)) continue
      if (!isDisplaced) return new IncompleteDatabaseError(`reopening and verifying ${database.path}: ${loss}`)
      // Together, these losses suggest that the whole data directory is being deleted.
      if (this.#lock?.wasLost === true) return lostFile(this.#directory, `${database.path} was deleted or replaced`)
      return new StateCorruptionError(database.path, 'its directory is missing or was replaced')
    }
    return undefined
  }
}

export const lostFile = (directory: string, what: string): DataDirectoryError =>
  new DataDirectoryError(
    'FILES_LOST',
    `${what} while this node was running, so new writes would not survive a restart. Find out what changed ${directory}, ` +
      'such as a cleanup job or an unmounted disk. Move back whatever was moved. If the data is still there, start the node ' +
      'again. If it is gone, replace this member, or restore a backup; see docs/operations/disaster-recovery.md',
  )

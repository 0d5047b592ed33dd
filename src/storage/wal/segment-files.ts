// Manages segment files, which have a fixed size, are zero-filled once, and are reused. The next file is prepared in
// the background, and a few spares are kept. Recovery identifies a file by its first frame rather than its name, so the
// first sector of a spare is durably zeroed before reuse.
import { asError } from '../../lib/errors.ts'
import { createFilled, type FileHandle, type FileSystem } from '../file-system.ts'
import { SECTOR_BYTES, type Epoch } from './frame.ts'

/** A segment in use. */
export interface Segment {
  readonly path: string
  readonly handle: FileHandle
  readonly sizeBytes: number
  readonly sequence: number
  readonly epoch: Epoch
  /** Epoch of the next segment. */
  readonly nextEpoch: Epoch
  /** Offset of the next frame. */
  usedBytes: number
  /** The number of in-flight reads. A segment with readers is not recycled. */
  readers: number
}

/** A file prepared for the next segment. */
export interface ReadyFile {
  readonly path: string
  readonly handle: FileHandle
  readonly sizeBytes: number
}

interface SpareFile {
  readonly path: string
  readonly sizeBytes: number
}

/**
 * The maximum number of spare files. More would waste disk space, and with fewer, new files would have to be created
 * and zero-filled more often.
 */
export const SPARES_MAX = 4

const stemOf = (directory: string, sequence: number): string =>
  `${directory}/${sequence.toString(16).padStart(16, '0')}`

/** Returns the usual file name of a segment. It is used only in messages, because recovery ignores file names. */
export const usualPathOf = (directory: string, sequence: number): string => `${stemOf(directory, sequence)}.log`

export class SegmentFiles {
  readonly #fileSystem: FileSystem
  readonly #directory: string
  readonly #segmentBytes: number
  readonly #onFailure: (error: Error) => void
  readonly #spares: SpareFile[]
  readonly #namesTaken: Set<string>
  #next: Promise<ReadyFile> | undefined
  /** Background tasks run one at a time, and none starts after a failure. */
  #work: Promise<void> = Promise.resolve()
  #hasFailed = false
  /** Segments below this sequence number may contain purged values, so their files are removed instead of reused. */
  reusedFrom = 0

  constructor(options: {
    fileSystem: FileSystem
    directory: string
    segmentBytes: number
    spares: readonly SpareFile[]
    namesTaken: Iterable<string>
    /** Called at most once, when a background task fails. Callers waiting for the next file also receive the error. */
    onFailure: (error: Error) => void
  }) {
    this.#fileSystem = options.fileSystem
    this.#directory = options.directory
    this.#segmentBytes = options.segmentBytes
    this.#onFailure = options.onFailure
    this.#spares = [...options.spares]
    this.#namesTaken = new Set(options.namesTaken)
  }

  /** Starts preparing the next file, unless it is already prepared or being prepared. */
  prepareNext(sequence: number): void {
    if (this.#next !== undefined) return
    this.#next = this.#enqueue(() => this.#prepare(sequence))
    this.#next.catch(() => {}) // Reported through onFailure and by `take`.
  }

  /**
   * Returns a file with a durable name and space for `bytes`. A write larger than a segment gets a file of its own
   * size.
   */
  async take(sequence: number, bytes: number): Promise<ReadyFile> {
    if (bytes > this.#segmentBytes) return this.#enqueue(() => this.#create(this.#freeName(sequence), bytes))
    this.prepareNext(sequence)
    const ready = this.#next!
    this.#next = undefined
    return ready
  }

  /**
   * Removes the spares and the prepared file, which contain data from earlier segments. Resolves when a new file has
   * been prepared.
   */
  async discardSpares(sequence: number): Promise<void> {
    const prepared = this.#next
    this.#next = undefined
    const discarded = this.#enqueue(async () => {
      const ready = await prepared
      await ready?.handle.close()
      for (const { path } of [...this.#spares.splice(0), ...(ready === undefined ? [] : [ready])])
        await this.#remove(path)
    })
    this.prepareNext(sequence)
    await Promise.all([discarded, Promise.resolve(this.#next)])
  }

  /** Resolves when all removals so far are durable. */
  syncRemovals(): Promise<void> {
    return this.#enqueue(() => this.#fileSystem.syncDirectory(this.#directory))
  }

  /**
   * Turns the segment into a spare or removes it. Call only after the compaction that covers its entries is durable.
   */
  recycle(segment: Segment): void {
    const recycled = this.#enqueue(async () => {
      const isReusable = segment.sequence >= this.reusedFrom
      const isSpare = isReusable && segment.sizeBytes === this.#segmentBytes && this.#spares.length < SPARES_MAX
      if (isSpare) await segment.handle.write(Buffer.alloc(SECTOR_BYTES), 0)
      await segment.handle.close()
      if (isSpare) this.#spares.push({ path: segment.path, sizeBytes: segment.sizeBytes })
      else await this.#remove(segment.path)
    })
    recycled.catch(() => {}) // Reported through onFailure.
  }

  /** Waits for background tasks and closes the prepared file. */
  async close(): Promise<void> {
    await this.#work
    const ready = await this.#next?.catch(() => undefined)
    await ready?.handle.close()
  }

  async #prepare(sequence: number): Promise<ReadyFile> {
    const spare = this.#spares.pop()
    if (spare === undefined) return this.#create(this.#freeName(sequence), this.#segmentBytes)
    const path = this.#freeName(sequence, spare.path)
    if (path !== spare.path) {
      await this.#fileSystem.rename(spare.path, path)
      this.#namesTaken.delete(spare.path)
    }
    return this.#openReady(path)
  }

  async #remove(path: string): Promise<void> {
    await this.#fileSystem.remove(path)
    this.#namesTaken.delete(path)
  }

  async #create(path: string, sizeBytes: number): Promise<ReadyFile> {
    await createFilled(this.#fileSystem, path, sizeBytes)
    return this.#openReady(path)
  }

  async #openReady(path: string): Promise<ReadyFile> {
    await this.#fileSystem.syncDirectory(this.#directory)
    const handle = await this.#fileSystem.open(path, { mode: 'update', isDurable: true })
    return { path, handle, sizeBytes: await handle.sizeBytes() }
  }

  /**
   * Returns a file name that shows the sequence number to operators. It gets a suffix if the name is taken, which can
   * happen after an oversized segment or a crash.
   */
  #freeName(sequence: number, own?: string): string {
    const stem = stemOf(this.#directory, sequence)
    let path = `${stem}.log`
    for (let extra = 1; this.#namesTaken.has(path) && path !== own; extra++) path = `${stem}-${extra}.log`
    this.#namesTaken.add(path)
    return path
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#work.then(() => {
      if (this.#hasFailed) throw new Error('an earlier operation on the segments has failed')
      return task()
    })
    this.#work = this.#settled(result)
    return result
  }

  /** Resolves when the task has settled. The first failure is reported and stops all background tasks. */
  async #settled(task: Promise<unknown>): Promise<void> {
    try {
      await task
    } catch (error) {
      if (this.#hasFailed) return
      this.#hasFailed = true
      this.#onFailure(asError(error))
    }
  }
}

// A deterministic in-memory disk with the failure modes of a real one: a crash can lose any unsynced sector or
// directory entry, operations can fail, and bits can flip. Tests and the simulator run the real log on it.
//
// Operations are numbered. The effect of each is visible immediately, and durable when the operation completes. After a
// simulated power failure, the current operation takes effect but is not made durable, and it and all later operations
// reject.
import { FileSystemError } from '../storage/errors.ts'
import { directoryOf, type FileHandle, type FileSystem, type OpenOptions } from '../storage/file-system.ts'
import { SimulatedFile, type Survival } from './simulated-file.ts'

export type { Survival }

export type FileOperationKind =
  | 'open'
  | 'read'
  | 'write'
  | 'durable-write'
  | 'sync'
  | 'truncate'
  | 'list'
  | 'rename'
  | 'remove'
  | 'sync-directory'

export interface FileOperation {
  readonly kind: FileOperationKind
  readonly path: string
  /** The sequence number of the operation on this disk, starting at 1. */
  readonly number: number
}

export type DiskFault =
  /**
   * The operation fails without effect. After a failed `sync` or durable write, the data remains unsynced, so it may or
   * may not survive a crash.
   */
  | { readonly kind: 'error'; readonly code: string }
  /** Only the first bytes are written. */
  | { readonly kind: 'short'; readonly bytes: number }
  /** The power fails during the operation. */
  | { readonly kind: 'power-off' }

export interface SimulatedDiskOptions {
  /** Decides for each operation whether it fails. */
  readonly fault?: (operation: FileOperation) => DiskFault | undefined
  /** Awaited before an operation completes; the simulator controls when it resolves. */
  readonly delay?: (operation: FileOperation) => Promise<void>
  /** Writes beyond this size fail with ENOSPC. */
  readonly capacityBytes?: number
}

type Inode = SimulatedFile | 'directory'
interface NameChange {
  readonly directory: string
  readonly removed: string | undefined
  readonly added: { readonly path: string; readonly node: Inode } | undefined
}

export class SimulatedFileSystem implements FileSystem {
  readonly #names: Map<string, Inode>
  readonly #durableNames: Map<string, Inode>
  #unsyncedNames: NameChange[] = []
  #options: SimulatedDiskOptions
  #isOff = false
  #lastWrite: SimulatedFile | undefined
  readonly #counts = new Map<FileOperationKind, number>()
  #operations = 0

  constructor(options: SimulatedDiskOptions = {}, names: ReadonlyMap<string, Inode> = new Map()) {
    this.#options = options
    this.#names = new Map(names)
    this.#durableNames = new Map(names)
  }

  // Test controls

  /** Returns the number of operations of one kind, or of all kinds. */
  count(kind?: FileOperationKind): number {
    return kind === undefined ? this.#operations : (this.#counts.get(kind) ?? 0)
  }

  /** Replaces faults, delays and capacity. */
  configure(options: SimulatedDiskOptions): void {
    this.#options = options
  }

  /** Simulates a power failure: every later operation rejects. */
  powerOff(): void {
    this.#isOff = true
  }

  /** Returns the disk as the next process finds it. This instance must not be used afterwards. */
  crash(survival: Survival, options: SimulatedDiskOptions = {}): SimulatedFileSystem {
    this.#isOff = true
    const names = new Map(this.#durableNames)
    for (const change of this.#unsyncedNames) {
      if (survival.keep === 'none' || (survival.keep === 'random' && survival.prng.chance(1, 2))) continue
      if (change.removed !== undefined) names.delete(change.removed)
      if (change.added !== undefined) names.set(change.added.path, change.added.node)
    }
    const survivors = new Map<SimulatedFile, SimulatedFile>()
    for (const [path, node] of [...names].sort(([a], [b]) => (a < b ? -1 : 1))) {
      if (node === 'directory') continue
      const survivor = survivors.get(node) ?? node.survivor(survival, node === this.#lastWrite)
      survivors.set(node, survivor)
      names.set(path, survivor)
    }
    return new SimulatedFileSystem(options, names)
  }

  /** An independent copy of the visible content, as if everything had been synced. */
  clone(options: SimulatedDiskOptions = {}): SimulatedFileSystem {
    const names = new Map<string, Inode>()
    for (const [path, node] of this.#names) names.set(path, node === 'directory' ? node : node.clone())
    return new SimulatedFileSystem(options, names)
  }

  /** Flips one bit on the medium. */
  flipBit(path: string, byte: number, bit: number): void {
    this.#file(path, 'flip').flipBit(byte, bit)
  }

  /** A copy of the visible content of a file. */
  content(path: string): Buffer {
    return Buffer.from(this.#file(path, 'look at').content)
  }

  /** Creates or replaces a file and makes it durable immediately. */
  plant(path: string, content: Uint8Array): void {
    const file = new SimulatedFile(Buffer.from(content))
    this.#names.set(path, file)
    this.#durableNames.set(path, file)
  }

  paths(): string[] {
    return [...this.#names.keys()].sort()
  }

  // FileSystem implementation

  async open(path: string, options: OpenOptions): Promise<FileHandle> {
    await this.#operate('open', path, () => {
      if (options.mode === 'create') {
        if (this.#names.has(path)) throw new FileSystemError('EEXIST', 'open', path)
        this.#add(path, new SimulatedFile())
      } else {
        this.#file(path, 'open')
      }
    })
    const file = this.#file(path, 'open')
    return new SimulatedFileHandle(path, file, options, (kind, effect, complete) => {
      if (kind === 'write' || kind === 'durable-write') this.#lastWrite = file
      return this.#operate(kind, path, effect, complete)
    })
  }

  async stat(path: string): Promise<{ isDirectory: boolean; sizeBytes: number } | undefined> {
    let node: Inode | undefined
    await this.#operate('list', path, () => (node = this.#names.get(path)))
    if (node === undefined) return undefined
    return { isDirectory: node === 'directory', sizeBytes: node === 'directory' ? 0 : node.content.length }
  }

  async readDirectory(path: string): Promise<readonly string[]> {
    let names: string[] = []
    await this.#operate('list', path, () => {
      this.#directory(path, 'list')
      names = [...this.#names.keys()]
        .filter((name) => directoryOf(name) === path)
        .map((name) => name.slice(path.length + 1))
    })
    return names.sort()
  }

  makeDirectory(path: string): Promise<void> {
    return this.#operate('open', path, () => {
      if (this.#names.get(path) !== 'directory') this.#add(path, 'directory')
    })
  }

  rename(from: string, to: string): Promise<void> {
    return this.#operate('rename', from, () => {
      const node = this.#file(from, 'rename')
      this.#names.delete(from)
      this.#names.set(to, node)
      this.#unsyncedNames.push({ directory: directoryOf(to), removed: from, added: { path: to, node } })
    })
  }

  remove(path: string): Promise<void> {
    return this.#operate('remove', path, () => {
      this.#file(path, 'remove')
      this.#names.delete(path)
      this.#unsyncedNames.push({ directory: directoryOf(path), removed: path, added: undefined })
    })
  }

  syncDirectory(path: string): Promise<void> {
    let covered: NameChange[] = []
    return this.#operate(
      'sync-directory',
      path,
      () => {
        this.#directory(path, 'sync')
        covered = this.#unsyncedNames.filter((change) => change.directory === path)
      },
      () => {
        for (const change of covered) {
          if (change.removed !== undefined) this.#durableNames.delete(change.removed)
          if (change.added !== undefined) this.#durableNames.set(change.added.path, change.added.node)
        }
        this.#unsyncedNames = this.#unsyncedNames.filter((change) => !covered.includes(change))
      },
    )
  }

  async freeBytes(path: string): Promise<number> {
    await this.#operate('list', path, () => {})
    return this.#freeBytes()
  }

  // Internals

  /**
   * Runs one operation in four stages: it injects any fault, applies the visible effect, waits for the delay, and makes
   * the effect durable.
   */
  async #operate(
    kind: FileOperationKind,
    path: string,
    effect: Effect,
    complete: () => void = () => {},
  ): Promise<void> {
    if (this.#isOff) throw new FileSystemError('POWER_OFF', kind, path)
    const operation = { kind, path, number: ++this.#operations }
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1)
    const fault = this.#options.fault?.(operation)
    if (fault?.kind === 'error') throw new FileSystemError(fault.code, kind, path)
    effect({ bytesMax: fault?.kind === 'short' ? fault.bytes : Infinity, freeBytes: this.#freeBytes() })
    if (fault?.kind === 'power-off') this.#isOff = true
    await this.#options.delay?.(operation)
    if (this.#isOff) throw new FileSystemError('POWER_OFF', kind, path)
    if (fault?.kind === 'short') throw new FileSystemError('SHORT_WRITE', kind, path)
    complete()
  }

  #add(path: string, node: Inode): void {
    this.#directory(directoryOf(path), 'create')
    this.#names.set(path, node)
    this.#unsyncedNames.push({ directory: directoryOf(path), removed: undefined, added: { path, node } })
  }

  #file(path: string, operation: string): SimulatedFile {
    const node = this.#names.get(path)
    if (node === 'directory') throw new FileSystemError('EISDIR', operation, path)
    if (node === undefined) throw new FileSystemError('ENOENT', operation, path)
    return node
  }

  /** Throws unless the path is a directory. The root always exists. */
  #directory(path: string, operation: string): void {
    if (path === '/' || this.#names.get(path) === 'directory') return
    throw new FileSystemError(this.#names.has(path) ? 'ENOTDIR' : 'ENOENT', operation, path)
  }

  #freeBytes(): number {
    if (this.#options.capacityBytes === undefined) return Number.MAX_SAFE_INTEGER
    let used = 0
    for (const node of this.#names.values()) if (node !== 'directory') used += node.content.length
    return Math.max(0, this.#options.capacityBytes - used)
  }
}

type Effect = (limits: { readonly bytesMax: number; readonly freeBytes: number }) => void
type Operate = (kind: FileOperationKind, effect: Effect, complete?: () => void) => Promise<void>

/** A handle refers to the file rather than to its name, so a renamed or removed file stays open, as in POSIX. */
class SimulatedFileHandle implements FileHandle {
  readonly path: string
  readonly #file: SimulatedFile
  readonly #options: OpenOptions
  readonly #operate: Operate
  #isClosed = false

  constructor(path: string, file: SimulatedFile, options: OpenOptions, operate: Operate) {
    this.path = path
    this.#file = file
    this.#options = options
    this.#operate = operate
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    let count = 0
    await this.#checked('read', () => {
      count = this.#file.read(target, position)
    })
    return count
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    if (this.#options.mode === 'read') throw new FileSystemError('EBADF', 'write', this.path)
    let number = 0
    await this.#checked(
      this.#options.isDurable ? 'durable-write' : 'write',
      ({ bytesMax, freeBytes }) => {
        const growth = position + bytes.length - this.#file.content.length
        if (growth > freeBytes) throw new FileSystemError('ENOSPC', 'write', this.path)
        number = this.#file.write(bytes.subarray(0, Math.min(bytes.length, bytesMax)), position)
      },
      () => {
        if (this.#options.isDurable) this.#file.syncWrite(number)
      },
    )
  }

  sync(): Promise<void> {
    let upTo = 0
    return this.#checked(
      'sync',
      () => {
        upTo = this.#file.lastWriteNumber
      },
      () => this.#file.syncUpTo(upTo),
    )
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#checked('truncate', () => this.#file.truncate(sizeBytes))
  }

  sizeBytes(): Promise<number> {
    return Promise.resolve(this.#file.content.length)
  }

  close(): Promise<void> {
    this.#isClosed = true
    return Promise.resolve()
  }

  async #checked(kind: FileOperationKind, effect: Effect, complete?: () => void): Promise<void> {
    if (this.#isClosed) throw new FileSystemError('EBADF', kind, this.path)
    await this.#operate(kind, effect, complete)
  }
}

// Manages the states of a running node: receives new ones alongside the current state, and switches between them.
//
//   groups/0/pointer     names the current state and any snapshot marker that the log still lacks
//   groups/0/state/<n>/  one state per directory
//
// The switch is crash-safe because the pointer file is replaced atomically. Whichever state it does not name is removed
// at the next start, except a distrusted state that has no replacement yet.
import { assert } from '../../lib/assert.ts'
import { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import type { Distrust, ReceivedSnapshot, SnapshotSink, StateStorage, StateStore } from '../../node/ports.ts'
import type { LogIndex, SnapshotMeta } from '../../raft/types.ts'
import { FileSystemError } from '../errors.ts'
import { totalBytes } from '../file-system.ts'
import { distrusted, isRepeated, SET_ASIDE, repeatedCorruptionError } from './disk/distrust.ts'
import type { EngineLimiter } from './disk/engine-limiter.ts'
import { classifyPointer, type PointerFile, type StatePointer } from './disk/pointer-file.ts'
import {
  openCurrentState,
  openState,
  type OpenedDirectory,
  type OpenState,
  type StateNumbers,
  type StateStorageOptions,
} from './opening.ts'
import { ReceivedState, StateReceiver } from './snapshots/snapshot-receiver.ts'

/**
 * The maximum number of concurrent snapshot transfers: one from the leader, and one from a former leader that does not
 * yet know that it has been replaced.
 */
const RECEIVERS_MAX = 2

/** A distrusted state is deleted if less space than this is free while its replacement arrives, or afterwards. */
const FREE_BYTES_MIN = { whileReceiving: 128 * 1024 * 1024, onceReplaced: 1024 * 1024 * 1024 }

export const openStateDirectory = async (options: StateStorageOptions): Promise<StateStorage> =>
  new StateDirectory(options, await openCurrentState(options))

class StateDirectory implements StateStorage {
  readonly #options: StateStorageOptions
  readonly #limiter: EngineLimiter
  readonly #pointerFile: PointerFile
  #current: OpenState
  #pointer: StatePointer
  readonly #changes = new ConcurrencyLimiter(1)
  readonly #rewrites = new ConcurrencyLimiter(1)
  #isDistrusted = false
  /** The previous state, kept until the log's snapshot marker is durable. */
  #previous: OpenState | undefined
  /** States up to this number, except the current one, predate the last rewrite or snapshot installation. */
  #outdatedNumber = 0
  readonly #numbers: StateNumbers
  readonly #kept: number[]
  readonly #receivers = new Set<StateReceiver>()

  constructor(options: StateStorageOptions, opened: OpenedDirectory) {
    this.#options = options
    this.#limiter = opened.limiter
    this.#pointerFile = opened.pointerFile
    this.#current = opened.current
    this.#pointer = opened.pointer
    this.#numbers = opened.numbers
    this.#kept = opened.kept
  }

  get current(): StateStore {
    return this.#current.db
  }

  get pendingMarker(): SnapshotMeta | undefined {
    return this.#pointer.pendingMarker
  }

  get receivedIndex(): LogIndex {
    return this.#pointer.receivedIndex
  }

  get isWaiting(): boolean {
    return this.#pointer.isWaiting === true
  }

  get isDistrusted(): boolean {
    return this.#isDistrusted
  }

  async distrust(distrust: Distrust): Promise<void> {
    this.#isDistrusted = true
    const isVerdict = distrust.kind === 'verdict'
    await this.#updatePointer((pointer) => {
      const status = classifyPointer(pointer)
      if (status.kind !== 'distrusted')
        return { ...pointer, distrusted: distrusted(pointer.state, distrust, pointer.distrusted) }
      // A verdict takes precedence, because it rules the state out as a last resort.
      return isVerdict ? { ...pointer, distrusted: { ...status.distrust, ...distrust } } : pointer
    })
    const found = this.#pointer.distrusted!
    // A verdict must outlast the pointer file.
    if (isVerdict) await this.#changes.run(async () => this.#options.store.label?.(found.state, distrust))
    if (isRepeated(found)) throw repeatedCorruptionError(found)
  }

  async receive(spareBytes = 0): Promise<SnapshotSink> {
    for (const receiver of this.#receivers) if (receiver.isOver) this.#receivers.delete(receiver)
    if (this.#receivers.size >= RECEIVERS_MAX) throw new Error(`already receiving ${RECEIVERS_MAX} snapshots`)
    const { store, fileSystem, directory, recordDigest, rowDigest } = this.#options
    // Deleting a small state gains little, so it stays until the disk is nearly full.
    const keptBytes = this.isWaiting ? await this.#keptBytes() : 0
    const keptUntilBytes = Math.min(keptBytes, FREE_BYTES_MIN.whileReceiving)
    if (this.isWaiting) await this.#makeRoom(keptUntilBytes)
    const number = this.#numbers.next()
    const engine = await store.open(number, 'new')
    const receiver = new StateReceiver({ store, number, limiter: this.#limiter, recordDigest, rowDigest }, engine)
    this.#receivers.add(receiver)
    let receivedBytes = 0
    return {
      write: async (chunk) => {
        await receiver.write(chunk)
        receivedBytes += chunk.length
        const neededBytes = Math.min(receivedBytes, spareBytes)
        if (this.isWaiting) await this.#makeRoom(Math.max(keptUntilBytes, neededBytes))
        if (neededBytes > 0 && (await fileSystem.freeBytes(directory)) < neededBytes)
          throw new FileSystemError('ENOSPC', 'write', store.describe(number))
      },
      finish: () => receiver.finish(),
      abort: () => receiver.abort(),
    }
  }

  #keptBytes(): Promise<number> {
    const { store, fileSystem, directory } = this.#options
    const inPlace = this.#kept.map((number) => store.describe(number))
    return totalBytes(fileSystem, [`${directory}/${SET_ASIDE.directory}`, ...inPlace])
  }

  /** Deletes the distrusted states if less than `freeBytesMin` is free. */
  async #makeRoom(freeBytesMin: number): Promise<void> {
    const { store, fileSystem, directory } = this.#options
    if ((await fileSystem.freeBytes(directory)) >= freeBytesMin) return
    await this.#removeKept()
    await store.removeSetAside()
  }

  async #removeKept(): Promise<void> {
    for (const number of this.#kept.splice(0)) await this.#options.store.remove(number)
  }

  async install(received: ReceivedSnapshot): Promise<StateStore> {
    assert(received instanceof ReceivedState, 'install was called with a state that this storage did not receive')
    assert(this.#previous === undefined, 'install was called before finishInstall of the previous state')
    const { number, meta } = received
    const next = await openState(this.#options, this.#limiter, this.#numbers, number)
    const previous = this.#current
    try {
      const { index, term } = next.db.meta
      assert(index === meta.index && term === meta.term, `state ${number} is at ${index}, not at ${meta.index}`)
      await this.#updatePointer(({ distrusted: earlier, erasedIndex }) => ({
        state: number,
        pendingMarker: meta,
        receivedIndex: index,
        distrusted: earlier,
        erasedIndex,
      }))
    } catch (error) {
      await next.db.close()
      throw error
    }
    this.#previous = previous
    this.#current = next
    this.#outdatedNumber = this.#numbers.last
    return next.db
  }

  async finishInstall(): Promise<void> {
    if (this.pendingMarker !== undefined)
      await this.#updatePointer((pointer) => ({ ...pointer, pendingMarker: undefined }))
    const previous = this.#previous
    if (previous === undefined) return
    this.#previous = undefined
    await previous.db.close()
    await this.#options.store.remove(previous.number)
    await this.#removeKept()
    if (this.#pointer.distrusted !== undefined) await this.#makeRoom(FREE_BYTES_MIN.onceReplaced)
  }

  get erasedIndex(): LogIndex {
    return this.#pointer.erasedIndex ?? 0
  }

  rewrite(): Promise<void> {
    return this.#rewrites.run(() => this.#rewrite())
  }

  async #rewrite(): Promise<void> {
    const { store } = this.#options
    const state = this.#current
    const [from, to] = [state.number, this.#numbers.next()]
    /** True once the pointer file may name the new state. */
    let mayBeCurrent = false
    const commit = async (fail: (error: unknown) => void): Promise<void> => {
      await store.sync(to)
      try {
        await this.#updatePointer((pointer) => {
          if (pointer.state !== from || this.#isDistrusted) throw new Error('the state was replaced during its rewrite')
          mayBeCurrent = true
          return { ...pointer, state: to }
        })
      } catch (error) {
        if (mayBeCurrent) fail(error)
        throw error
      }
      state.number = to
      this.#outdatedNumber = this.#numbers.last
    }
    try {
      await state.db.rewrite(to, () => store.open(to, 'new'), commit)
    } finally {
      // If the outcome of the commit is unknown, both states stay, and the next start removes the unused one.
      if (state.number === to) await store.remove(from)
      else if (!mayBeCurrent) await store.remove(to)
    }
  }

  async finishErasure(index: LogIndex): Promise<boolean> {
    const { store, eraseRetired } = this.#options
    const numbers = await store.list()
    if (numbers.some((number) => number <= this.#outdatedNumber && number !== this.#current.number)) return false
    await store.removeSetAside()
    await eraseRetired?.(index)
    await this.#updatePointer((pointer) => ({ ...pointer, erasedIndex: index }))
    return true
  }

  #updatePointer(change: (pointer: StatePointer) => StatePointer): Promise<void> {
    return this.#changes.run(async () => {
      const next = change(this.#pointer)
      await this.#pointerFile.write(next)
      this.#pointer = next
    })
  }
}

// Manages the states of a node: opens the current state, receives new ones alongside it, and switches between them.
//
//   groups/0/pointer     names the current state and any snapshot marker that the log still lacks
//   groups/0/state/<n>/  one state per directory
//
// The switch is crash-safe because the pointer file is replaced atomically. Whichever state it does not name is removed
// at the next start, except a distrusted state that has no replacement yet.
import { assert } from '../../lib/assert.ts'
import type { KvMeta } from '../../kv/types.ts'
import type {
  Clock,
  ClusterConfiguration,
  Logger,
  ReceivedSnapshot,
  SnapshotSink,
  StateStorage,
  StateStore,
} from '../../node/ports.ts'
import type { LogIndex, SnapshotMeta } from '../../raft/types.ts'
import { DAMAGE_ADVICE, FileSystemError } from '../errors.ts'
import { totalBytes, type FileSystem } from '../file-system.ts'
import { ConcurrencyLimiter } from '../../lib/concurrency-limiter.ts'
import { EngineLimiter } from './disk/engine-limiter.ts'
import type { EngineStore, StateEngine } from './disk/engine.ts'
import { StateCorruptionError, StateDirectoryError } from './format/errors.ts'
import { META_KEY } from './format/keys.ts'
import { readMeta } from './format/meta-codec.ts'
import {
  distrusted,
  isFileFault,
  isRepeated,
  LAST_RESORT,
  SET_ASIDE,
  checkNotRepeated,
  repeatedCorruptionError,
} from './disk/distrust.ts'
import { PointerFile, type StatePointer } from './disk/pointer-file.ts'
import { ReceivedState, StateReceiver } from './snapshots/snapshot-receiver.ts'
import { repairedCopy, type TornStateOptions } from './torn-state.ts'
import type { CopiedState } from './snapshots/snapshot-source.ts'
import { StateDb } from './state-db.ts'
import type { StateDbLimits } from './limits.ts'
import { decode, initialiseState, openStoredState } from './disk/stored-state.ts'

/**
 * The maximum number of concurrent snapshot transfers: one from the leader, and one from a former leader that does not
 * yet know that it has been replaced.
 */
const RECEIVERS_MAX = 2

/** A distrusted state is deleted if less space than this is free while its replacement arrives, or afterwards. */
const FREE_BYTES_MIN = { whileReceiving: 128 * 1024 * 1024, onceReplaced: 1024 * 1024 * 1024 }

export interface StateStorageOptions extends TornStateOptions {
  /** The directory of the pointer file. It must exist. */
  readonly directory: string
  readonly fileSystem: FileSystem
  /** The initial state of a new store. */
  readonly initial: { readonly configuration: ClusterConfiguration; readonly meta: KvMeta }
  readonly clock: Clock
  readonly logger: Logger
  readonly limits: StateDbLimits
  /** Replace a corrupt state with an empty one and wait for a snapshot from the leader. Requires other members. */
  readonly mayRepair: boolean
  /** Removes retired contents of the data directory that may hold values erased by a purge up to `index`. */
  readonly eraseRetired?: ((index: LogIndex) => Promise<void>) | undefined
}

interface OpenContext {
  readonly options: StateStorageOptions
  readonly pointerFile: PointerFile
  readonly limiter: EngineLimiter
}

export async function openStateDirectory(options: StateStorageOptions): Promise<StateStorage> {
  const { fileSystem, directory, mayRepair } = options
  const context: OpenContext = {
    options,
    pointerFile: new PointerFile(fileSystem, directory),
    limiter: new EngineLimiter(),
  }
  let pointer: StatePointer | undefined
  try {
    pointer = await findPointer(context)
    if (pointer.distrusted?.state !== pointer.state) {
      try {
        return await openAt(context, pointer)
      } catch (error) {
        pointer = await repairIfTorn(context, pointer, error)
        return await openAt(context, pointer)
      }
    }
    if (!mayRepair)
      throw new StateDirectoryError(
        'DISTRUSTED',
        `the state is not trusted: ${pointer.distrusted.reason}. ${LAST_RESORT}`,
      )
    checkNotRepeated(pointer.distrusted)
  } catch (error) {
    if (!mayRepair || !isCorruption(error)) throw error
    pointer = await markDistrusted(
      context,
      pointer,
      error instanceof StateCorruptionError ? error.reason : error.message,
    )
  }
  return await openAt(context, await replace(context, pointer))
}

const isCorruption = (error: unknown): error is Error =>
  error instanceof StateCorruptionError ||
  (error instanceof StateDirectoryError && error.code === 'INCOMPLETE') ||
  (error instanceof FileSystemError && error.code === 'ENOENT')

/** Switches to a repaired copy if a torn write explains why the state did not open. Otherwise, throws that error. */
async function repairIfTorn(
  { options, pointerFile }: OpenContext,
  pointer: StatePointer,
  error: unknown,
): Promise<StatePointer> {
  const { store, logger } = options
  const isDamaged = error instanceof StateCorruptionError && !(await store.isBlank(pointer.state))
  if (!isDamaged || (await store.isTorn?.(pointer.state)) !== true) throw error
  logger.warn({}, "a write to LevelDB's manifest was interrupted: repairing and verifying a copy of the state")
  const next = { ...pointer, state: await repairedCopy(options, pointer) }
  await pointerFile.write(next)
  return next
}

async function findPointer({ options, pointerFile }: OpenContext): Promise<StatePointer> {
  const found = await pointerFile.read()
  if (found !== undefined) return found
  await checkUnused(options, pointerFile.path)
  await createEmpty(options, 1)
  const first = { state: 1, pendingMarker: undefined, receivedIndex: 0 }
  await pointerFile.write(first)
  return first
}

/** Records that the state cannot be opened. `pointer` is undefined if the pointer file is corrupt or missing. */
async function markDistrusted(
  { options, pointerFile }: OpenContext,
  pointer: StatePointer | undefined,
  reason: string,
): Promise<StatePointer> {
  const state = pointer?.state ?? (await likelyCurrent(options.store))
  const found = distrusted(state, reason, pointer?.distrusted)
  const next = {
    state,
    pendingMarker: undefined,
    receivedIndex: 0,
    // Without the pointer file, the node may have been waiting, and may have distrusted a state before.
    isWaiting: pointer === undefined || pointer.isWaiting,
    distrusted: pointer === undefined ? { ...found, earlierAtMs: 0 } : found,
    erasedIndex: pointer?.erasedIndex,
  }
  await pointerFile.write(next)
  checkNotRepeated(found)
  return next
}

/** Copies and unfinished snapshots have higher numbers than the current state. */
async function likelyCurrent(store: EngineStore): Promise<number> {
  const numbers = await store.list()
  for (const number of numbers) if (!(await store.isBlank(number))) return number
  return numbers[0] ?? 1
}

/**
 * Replaces a distrusted state with an empty one. An older release that ignores `isWaiting` rebuilds the empty state
 * from the log or requests a snapshot.
 */
async function replace({ options, pointerFile }: OpenContext, given: StatePointer): Promise<StatePointer> {
  // The state of an earlier occurrence has had its replacement, unless the node was still waiting for it.
  if (given.isWaiting !== true) await options.store.removeSetAside()
  const numbers = await options.store.list()
  // After the loss of the pointer file, any of them may be the last copy.
  const state = 1 + Math.max(given.state, ...(given.isWaiting === true ? numbers : []))
  if (numbers.includes(state)) await options.store.remove(state)
  await createEmpty(options, state)
  const next = {
    state,
    pendingMarker: undefined,
    receivedIndex: 0,
    isWaiting: true,
    distrusted: given.distrusted,
    erasedIndex: given.erasedIndex,
  }
  await pointerFile.write(next)
  return next
}

async function openAt({ options, pointerFile, limiter }: OpenContext, pointer: StatePointer): Promise<StateStorage> {
  const { store } = options
  const { state, isWaiting = false } = pointer
  const numbers = await store.list()
  if (!numbers.includes(state) || (await store.isBlank(state))) {
    throw new StateCorruptionError(store.describe(state), `it is missing, but ${pointerFile.path} refers to it`)
  }
  for (const number of numbers) {
    if (number === state) continue
    if (isWaiting && number === pointer.distrusted?.state) {
      await store.label?.(number, pointer.distrusted.reason)
      await store.setAside(number)
    } else if (!isWaiting || number > state) {
      options.logger.info({ leftover: store.describe(number) }, 'removing an unused state from an earlier run')
      await store.remove(number)
    }
  }
  const made = new StateNumbers(state)
  const current = await openState(options, limiter, made, state)
  if (isWaiting)
    options.logger.error(
      { reason: pointer.distrusted?.reason },
      `the state of this node cannot be trusted: waiting for a snapshot from the leader, while still voting and replicating the log. ${LAST_RESORT}`,
    )
  const kept = isWaiting ? numbers.filter((number) => number < state) : []
  return new StateDirectory(options, { limiter, pointerFile, numbers: made, current, pointer, kept })
}

/**
 * Called if there is no pointer file. Removes the leftovers of an interrupted first start, and throws if any other
 * state exists.
 */
async function checkUnused(
  { store, initial, fileSystem, directory }: StateStorageOptions,
  path: string,
): Promise<void> {
  for (const number of await store.list()) {
    // A first start creates the vote file after the pointer file.
    const hasStarted = (await fileSystem.stat(`${directory}/vote`)) !== undefined
    if (hasStarted || number !== 1 || !(await isUnused(store, initial.meta.index))) {
      throw new StateDirectoryError(
        'INCOMPLETE',
        `${path} is missing, but ${store.describe(number)} holds a state. Nothing was changed. ${DAMAGE_ADVICE}`,
      )
    }
    await store.remove(number)
  }
}

async function isUnused(store: EngineStore, initialIndex: number): Promise<boolean> {
  if (await store.isBlank(1)) return true
  const engine = await store.open(1, 'existing')
  try {
    const [applied] = await engine.getMany([META_KEY.applied])
    if (applied === undefined) return true
    return decode(store.describe(1), META_KEY.applied, applied, readMeta).index <= initialIndex
  } finally {
    await engine.close()
  }
}

async function createEmpty({ store, initial }: StateStorageOptions, number: number): Promise<void> {
  const engine = await store.open(number, 'new')
  try {
    await initialiseState(engine, initial)
  } finally {
    await engine.close()
  }
  await store.sync(number)
}

/** Assigns numbers to new states and copies. */
class StateNumbers {
  #last: number

  constructor(last: number) {
    this.#last = last
  }

  get last(): number {
    return this.#last
  }

  next(): number {
    return ++this.#last
  }
}

/** An open state and its directory number, which a rewrite changes. */
interface OpenState {
  readonly db: StateDb
  number: number
}

async function openState(
  options: StateStorageOptions,
  limiter: EngineLimiter,
  numbers: StateNumbers,
  number: number,
): Promise<OpenState> {
  const { store, clock, logger, limits, rowDigest, recordDigest } = options
  const engine: StateEngine = await store.open(number, 'existing')
  const where = store.describe(number)
  try {
    const stored = await openStoredState({ engine, limiter, where, rowDigest, logger })
    const copy = (): Promise<CopiedState> => copyState(store, engine, state, numbers.next())
    const db = new StateDb({ engine, stored, where, limiter, clock, logger, limits, recordDigest, rowDigest, copy })
    const state: OpenState = { db, number }
    await db.opened
    return state
  } catch (error) {
    await engine.close()
    throw error
  }
}

/** Copies a state for a snapshot. If a crash leaves the copy behind, the next start removes it. */
async function copyState(store: EngineStore, engine: StateEngine, from: OpenState, to: number): Promise<CopiedState> {
  try {
    await engine.withoutWrites(() => store.copy(from.number, to))
    const copied = await store.open(to, 'existing')
    const dispose = async (): Promise<void> => {
      await copied.close()
      await store.remove(to)
    }
    return { engine: copied, where: store.describe(to), dispose }
  } catch (error) {
    await store.remove(to)
    throw error
  }
}

interface Opened {
  readonly limiter: EngineLimiter
  readonly pointerFile: PointerFile
  readonly numbers: StateNumbers
  readonly current: OpenState
  readonly pointer: StatePointer
  /** The states that a waiting node has distrusted. They stay in place if another one is already set aside. */
  readonly kept: number[]
}

class StateDirectory implements StateStorage {
  readonly #options: StateStorageOptions
  readonly #limiter: EngineLimiter
  readonly #pointerFile: PointerFile
  #current: OpenState
  #pointer: StatePointer
  readonly #changes = new ConcurrencyLimiter(1)
  #isDistrusted = false
  /** The previous state, kept until the log's snapshot marker is durable. */
  #previous: OpenState | undefined
  /** States up to this number, except the current one, predate the last rewrite or snapshot installation. */
  #outdatedNumber = 0
  readonly #numbers: StateNumbers
  readonly #kept: number[]
  readonly #receivers = new Set<StateReceiver>()

  constructor(options: StateStorageOptions, opened: Opened) {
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

  async distrust(reason: string): Promise<void> {
    this.#isDistrusted = true
    await this.#updatePointer((pointer) => {
      const { state, distrusted: earlier } = pointer
      if (earlier?.state !== state) return { ...pointer, distrusted: distrusted(state, reason, earlier) }
      // A verdict takes precedence, because it rules the state out as a last resort.
      return isFileFault(reason) ? pointer : { ...pointer, distrusted: { ...earlier, reason } }
    })
    const found = this.#pointer.distrusted!
    // A verdict must outlast the pointer file.
    if (!isFileFault(reason)) await this.#changes.run(async () => this.#options.store.label?.(found.state, reason))
    if (isRepeated(found)) throw repeatedCorruptionError(found)
  }

  async receive(): Promise<SnapshotSink> {
    for (const receiver of this.#receivers) if (receiver.isOver) this.#receivers.delete(receiver)
    if (this.#receivers.size >= RECEIVERS_MAX) throw new Error(`already receiving ${RECEIVERS_MAX} snapshots`)
    const { store, recordDigest, rowDigest } = this.#options
    // Deleting a small state gains little, so it stays until the disk is nearly full.
    const keptBytes = this.isWaiting ? await this.#keptBytes() : 0
    const makeRoom = (): Promise<void> => this.#makeRoom(Math.min(keptBytes, FREE_BYTES_MIN.whileReceiving))
    if (this.isWaiting) await makeRoom()
    const number = this.#numbers.next()
    const engine = await store.open(number, 'new')
    const receiver = new StateReceiver({ store, number, limiter: this.#limiter, recordDigest, rowDigest }, engine)
    this.#receivers.add(receiver)
    if (!this.isWaiting) return receiver
    return {
      write: (chunk) => receiver.write(chunk).then(makeRoom),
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

  async rewrite(): Promise<void> {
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
      await state.db.rewrite(() => store.open(to, 'new'), commit)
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

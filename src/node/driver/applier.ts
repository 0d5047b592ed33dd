// Applies committed entries in order, one at a time. For each entry it decodes the payload, prefetches the records,
// executes the commands and commits the result to the state. It runs synchronously while everything is in memory.
// Otherwise it waits for the state store and resumes the same entry.
import type { CommandResult } from '../../api/command-results.ts'
import type { EntryBatch } from '../../api/log-entries.ts'
import { decodeEntry } from '../../api/codec/command-codec.ts'
import { assert } from '../../lib/assert.ts'
import {
  type Execution,
  initialMeta,
  keysWrittenBy,
  KvStateMachine,
  type LockChange,
  type CoordinationState,
} from '../../kv/index.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { AwaitedBytes, EntryEffects, KeyChange, KvMeta, StepRequest } from '../../kv/types.ts'
import type { LogEntry, EntryId, LogIndex } from '../../raft/index.ts'
import { decodeConfiguration } from '../configuration-codec.ts'
import type { Clock, ClusterConfiguration, StateStore } from '../ports.ts'
import { applyError } from './apply-error.ts'

/** The effects of one entry, reported right after it was applied. */
export interface AppliedEntry {
  readonly id: EntryId
  /** Undefined for entries without commands (no-op, configuration). */
  readonly batch: EntryBatch | undefined
  readonly results: readonly (readonly CommandResult[])[]
  readonly changes: readonly KeyChange[]
  /** The size of the changes that are missing from the end of `changes`, because they were too large to hold. */
  readonly omittedBytes: number
  /** Locks whose holder or value has changed. */
  readonly lockChanges: readonly LockChange[]
  readonly meta: KvMeta
  /** Set for a configuration entry. */
  readonly configuration?: ClusterConfiguration | undefined
  readonly dataBytes: number
}

export interface ApplierPort {
  readonly awaitedBytes: AwaitedBytes
  onApplied(applied: AppliedEntry): void
  /**
   * Reports that the applied index may have changed. Called when the queue is empty and whenever the applier yields.
   */
  onProgress(): void
  fail(error: unknown): void
}

/** How long the applier runs before it yields to the event loop. */
const SLICE_MS = 8
/**
 * Applied entries are removed from the queue only in batches of this size, because shifting an array takes linear time.
 */
const COMPACT_AFTER = 1_024
/**
 * A disk read also prefetches the keys of later entries, because one more read costs much more than one more key. This
 * limits both the number of those keys and the number of entries.
 */
const PREFETCH_KEYS_MAX = 256

export class Applier {
  readonly #clock: Clock
  readonly #port: ApplierPort
  #store: StateStore
  #machine: KvStateMachine
  #queue: LogEntry[] = []
  #head = 0
  /** The already decoded entries that follow the head of the queue. */
  #decodedAhead: (EntryBatch | undefined)[] = []
  #isRunning = false
  /** The entry that was applied last, or is being applied. */
  #current: LogEntry | undefined
  /** Set while `pause` waits for the current entry to finish. */
  #pauseRequest: PromiseWithResolvers<void> | undefined
  #isPaused = false
  #isStopped = false
  /** True while the current entry is partly applied and is waiting for the disk or yielding. */
  #isMidEntry = false
  /** Callbacks to run after the current entry; at most LIMITS.waitingReadsMax. */
  #boundaryCallbacks: ((isComplete: boolean) => void)[] = []

  constructor(clock: Clock, store: StateStore, port: ApplierPort) {
    this.#clock = clock
    this.#store = store
    this.#machine = new KvStateMachine(store.meta, store.takeRows())
    this.#port = port
  }

  get appliedIndex(): LogIndex {
    return this.#store.meta.index
  }

  /** Leases, sessions and locks. They are consistent only between entries: see `betweenEntries`. */
  get coordination(): CoordinationState {
    return this.#machine.coordination
  }

  /**
   * Calls back when no entry is partly applied: immediately, or at the end of the current entry. Passes false if the
   * applier stops before that.
   */
  betweenEntries(callback: (isComplete: boolean) => void): void {
    if (!this.#isMidEntry) callback(true)
    else if (this.#isStopped) callback(false)
    else this.#boundaryCallbacks.push(callback)
  }

  /** The number of committed entries that have not been applied yet. */
  get backlog(): number {
    return this.#queue.length - this.#head
  }

  enqueue(committed: readonly LogEntry[]): void {
    for (const entry of committed) this.#queue.push(entry)
    this.#run()
  }

  /**
   * Resolves between two entries; nothing is applied until `resume`. Rejects if the current entry cannot be applied.
   */
  pause(): Promise<void> {
    this.#isPaused = true
    if (!this.#isRunning) return Promise.resolve()
    this.#pauseRequest = Promise.withResolvers()
    return this.#pauseRequest.promise
  }

  /**
   * Continues with a new state. Queued entries are dropped, because they are either part of the new state or will be
   * committed again.
   */
  resume(store: StateStore): void {
    assert(this.#isPaused, 'the applier was not paused')
    this.#store = store
    // Drop the old tables first, because there may not be enough memory for both.
    this.#machine = new KvStateMachine(initialMeta(), [])
    this.#machine = new KvStateMachine(store.meta, store.takeRows())
    this.#queue = []
    this.#head = 0
    this.#decodedAhead = []
    this.#isPaused = false
    this.#port.onProgress()
    this.#run()
  }

  stop(): void {
    this.#isStopped = true
    this.#runBoundaryCallbacks(false)
  }

  #run(): void {
    if (this.#isRunning || this.#isPaused || this.#isStopped) return
    this.#isRunning = true
    this.#continue()
  }

  /** Applies until the queue is empty, the disk must be read, or the time slice is used up. */
  #continue(): void {
    try {
      const sliceEndMs = this.#clock.now() + SLICE_MS
      while (this.#head < this.#queue.length) {
        if (this.#isPaused || this.#isStopped) break
        const wait = this.#step()
        if (wait !== undefined) return this.#continueAfter(wait)
        if (this.#clock.now() >= sliceEndMs && this.#head < this.#queue.length) {
          this.#port.onProgress()
          return this.#clock.soon(() => this.#continue())
        }
      }
    } catch (error) {
      return this.#failWith(error)
    }
    this.#isRunning = false
    if (this.#head > 0 && this.#head === this.#queue.length) {
      this.#queue = []
      this.#head = 0
    }
    this.#port.onProgress()
    this.#pauseRequest?.resolve()
    this.#pauseRequest = undefined
  }

  #continueAfter(wait: Promise<void>): void {
    this.#port.onProgress()
    wait.then(
      () => this.#continue(),
      (error: unknown) => this.#failWith(error),
    )
  }

  /** Applies the next entry, or returns a promise to wait for. */
  #step(): Promise<void> | undefined {
    const entry = this.#queue[this.#head]!
    this.#current = entry
    if (entry.index !== this.appliedIndex + 1)
      assert(
        false,
        `entry ${entry.index} cannot be applied to a state at index ${this.appliedIndex}: one was skipped or repeated`,
      )
    const room = this.#store.room()
    if (room !== undefined) return room
    const batch = this.#decodedAhead.length > 0 ? this.#decodedAhead.shift() : decoded(entry)
    if (batch === undefined) {
      const configuration = entry.kind === 'configuration' ? decodeConfiguration(entry.data) : undefined
      const meta = this.#machine.applyNonNormal(entry)
      this.#end(entry, undefined, { results: [], changes: [], omittedBytes: 0, lockChanges: [], meta }, configuration)
      return undefined
    }
    const execution = this.#machine.begin(batch, entry, this.#store, this.#port.awaitedBytes)
    const fetching = this.#execute(execution)
    if (fetching !== undefined) return this.#finishAfter(fetching, execution, entry, batch)
    this.#end(entry, batch, execution.finish())
    return undefined
  }

  /**
   * Executes the commands whose records are in memory. Returns a promise to wait for before the next ones, or undefined
   * when all have been executed.
   */
  #execute(execution: Execution): Promise<void> | undefined {
    for (let wanted = execution.next(); wanted !== undefined; wanted = execution.next()) {
      const fetching = this.#perform(wanted)
      if (fetching !== undefined) return fetching
      execution.execute()
    }
    return undefined
  }

  #perform(wanted: StepRequest): Promise<void> | undefined {
    if (wanted === 'pause') return this.#yield()
    return wanted === 'flush' ? this.#store.flush() : this.#store.prefetch(wanted, this.#keysAhead)
  }

  /**
   * Returns the keys of queued entries, which are prefetched together with the keys of the current entry. After a
   * restart, reading them one entry at a time would dominate the replay time.
   */
  readonly #keysAhead = (): readonly KeyString[] => {
    const keys: KeyString[] = []
    for (let at = this.#head + 1 + this.#decodedAhead.length; at < this.#queue.length; at++) {
      if (keys.length >= PREFETCH_KEYS_MAX || this.#decodedAhead.length >= PREFETCH_KEYS_MAX) break
      const batch = decoded(this.#queue[at]!)
      this.#decodedAhead.push(batch)
      // Push the keys one at a time, because spreading 100,000 arguments overflows the stack.
      if (batch !== undefined) for (const key of keysWrittenBy(batch)) keys.push(key)
    }
    return keys
  }

  /** Yields in the middle of a large command. Its changes are invisible until the entry ends. */
  #yield(): Promise<void> {
    return new Promise((resolve) => this.#clock.soon(resolve))
  }

  async #finishAfter(first: Promise<void>, execution: Execution, entry: LogEntry, batch: EntryBatch): Promise<void> {
    this.#isMidEntry = true
    for (let fetching: Promise<void> | undefined = first; fetching !== undefined;) {
      await fetching
      if (this.#isStopped) return
      execution.execute()
      fetching = this.#execute(execution)
    }
    this.#end(entry, batch, execution.finish())
    this.#isMidEntry = false
    this.#runBoundaryCallbacks(true)
  }

  #runBoundaryCallbacks(isComplete: boolean): void {
    const callbacks = this.#boundaryCallbacks
    this.#boundaryCallbacks = []
    for (const callback of callbacks) callback(isComplete)
  }

  #end(id: LogEntry, batch: EntryBatch | undefined, effects: EntryEffects, configuration?: ClusterConfiguration): void {
    const { results, changes, omittedBytes, lockChanges, meta } = effects
    this.#store.commitEntry(meta, configuration)
    this.#queue[this.#head++] = undefined as never
    if (this.#head >= COMPACT_AFTER && this.#head * 2 >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
    const dataBytes = id.data.length
    this.#port.onApplied({ id, batch, results, changes, omittedBytes, lockChanges, meta, configuration, dataBytes })
  }

  #failWith(cause: unknown): void {
    const error = applyError(this.#current, cause)
    this.stop()
    this.#isRunning = false
    this.#pauseRequest?.reject(error)
    this.#pauseRequest = undefined
    this.#port.fail(error)
  }
}

/** Returns undefined for entries without commands. */
const decoded = ({ kind, data }: LogEntry): EntryBatch | undefined =>
  kind === 'normal' ? decodeEntry(data) : undefined

// EtcdLockQueue mirrors the keys under the name of an etcd lock or election, in order of creation. The oldest key holds
// the lock. All waiters and observers of a name share one mirror and one watch, and a release wakes only the next
// waiter.
import type { KeyEntry } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { rangeOfPrefix } from '../../api/ranges.ts'
import { EMPTY_BYTES, ownBytes, type KeyString } from '../../lib/bytes.ts'
import type { NodeWatchEvent, WatchHandle, WatchSink } from '../../node/facade.ts'
import { Reservation } from '../budget/memory-budget.ts'
import { ValueAccess, type BudgetHost } from '../budget/values.ts'
import { ETCD } from './status.ts'

/** Larger values are not mirrored; they are read when an observer needs them. */
const MIRRORED_BYTES_MAX = 1_024
const timeoutMs = WIRE_LIMITS.timeoutMsDefault

interface Listener {
  /** The listener is not notified before the mirror has reached this revision. */
  readonly minRevision: number
  /** Called when the wait has failed. The listener must then unsubscribe, and must not throw. */
  onFailure(error: unknown): void
}

export interface QueueWaiter extends Listener {
  readonly key: KeyString
  readonly createRevision: number
  /** Called when the waiter's key has become the oldest. The waiter must then unsubscribe. */
  onAcquired(revision: number): void
}

export interface QueueObserver extends Listener {
  /** Returns false to pause until `resume`, which delivers only the latest leader. */
  onLeader(entry: KeyEntry, revision: number): boolean
}

interface Mirrored {
  readonly entry: KeyEntry
  /** False if the value of `entry` was omitted. */
  readonly hasValue: boolean
  isLoading: boolean
}

interface Delivery {
  last: KeyEntry | undefined
  isPaused: boolean
}

export class EtcdLockQueue implements WatchSink {
  readonly #host: BudgetHost
  readonly #prefix: KeyString
  readonly #onUnused: () => void
  /** The keys of the queue. Once the initial entries have all arrived, the map is in order of creation. */
  #keys = new Map<KeyString, Mirrored>()
  /** The revision of `#keys`; 0 while the initial entries are arriving. */
  #revision = 0
  /** Listeners whose `minRevision` the mirror has not reached yet. */
  readonly #pending = new Set<QueueWaiter | QueueObserver>()
  /** The waiters for each key. Several calls wait for the same key if they use the same lease. */
  readonly #waiters = new Map<KeyString, Set<QueueWaiter>>()
  readonly #observers = new Map<QueueObserver, Delivery>()
  #watch: WatchHandle | undefined

  /** `host` does not check permissions, so callers must. `onUnused` is called when the last listener has left. */
  constructor(host: BudgetHost, prefix: KeyString, onUnused: () => void) {
    this.#host = host
    this.#prefix = prefix
    this.#onUnused = onUnused
  }

  /** May notify the listener before it returns. */
  subscribe(listener: QueueWaiter | QueueObserver): void {
    if (listener.minRevision <= this.#revision) return this.#activate(listener)
    this.#pending.add(listener)
    if (this.#watch === undefined) this.#start()
    // Request a progress report, because that revision may have changed a key outside the prefix and yield no event.
    else this.#watch.report()
  }

  unsubscribe(listener: QueueWaiter | QueueObserver): void {
    this.#pending.delete(listener)
    if (isWaiter(listener)) {
      const waiters = this.#waiters.get(listener.key)
      waiters?.delete(listener)
      if (waiters?.size === 0) this.#waiters.delete(listener.key)
    } else this.#observers.delete(listener)
    if (this.#watch === undefined || this.#pending.size + this.#waiters.size + this.#observers.size > 0) return
    this.#watch.cancel()
    this.#watch = undefined
    this.#onUnused()
  }

  resume(observer: QueueObserver): void {
    const delivery = this.#observers.get(observer)
    if (delivery === undefined) return
    delivery.isPaused = false
    this.#announce([[observer, delivery]])
  }

  // --------------------------------------------------------------------------------------------------------- WatchSink

  onInitial(items: readonly KeyEntry[]): boolean {
    for (const entry of items) this.#keys.set(entry.key, mirrored(entry))
    return true
  }

  onSync(revision: number): boolean {
    this.#keys = new Map([...this.#keys].sort(([, a], [, b]) => byCreation(a, b)))
    this.#revision = revision
    for (const key of this.#waiters.keys()) this.#checkWaiters(key)
    this.#announce(this.#observers)
    return this.onProgress(revision)
  }

  onEvents(revision: number, events: readonly NodeWatchEvent[]): boolean {
    const before = this.#first
    // A new key is appended to the map, and an updated key keeps its position.
    for (const { kind, entry } of [...events].sort(byCreation)) {
      if (kind === 'put') this.#keys.set(entry.key, mirrored(entry))
      else this.#keys.delete(entry.key)
    }
    this.#revision = revision
    for (const { kind, entry } of events) if (kind === 'delete') this.#checkWaiters(entry.key)
    const first = this.#first
    if (first !== undefined && first !== before) {
      this.#checkWaiters(first.entry.key)
      this.#announce(this.#observers, events.find(({ entry }) => isSameVersion(entry, first.entry))?.entry)
    }
    return this.onProgress(revision)
  }

  onProgress(revision: number): boolean {
    if (this.#revision === 0) return true
    this.#revision = Math.max(this.#revision, revision)
    for (const listener of this.#pending) {
      if (listener.minRevision > this.#revision) continue
      this.#pending.delete(listener)
      this.#activate(listener)
    }
    return true
  }

  onCompacted(): void {
    this.#start()
  }

  onLagging(): void {
    this.#start()
  }

  onFailure(error: QuorateError): void {
    const waiters = [...this.#waiters.values()].flatMap((some) => Array.from(some))
    for (const listener of [...this.#pending, ...waiters, ...this.#observers.keys()]) listener.onFailure(error)
  }

  // ----------------------------------------------------------------------------------------------------------- private

  get #first(): Mirrored | undefined {
    return this.#keys.values().next().value
  }

  #start(): void {
    this.#keys.clear()
    this.#revision = 0
    const range = rangeOfPrefix(this.#prefix)
    const isForLock = this.#waiters.size > 0 || [...this.#pending].some(isWaiter)
    this.#watch = this.#host.node.watch(
      {
        range,
        fromRevision: undefined,
        wantsInitial: true,
        wantsPrevious: false,
        only: undefined,
        isForLock,
        timeoutMs,
      },
      this,
    )
  }

  #activate(listener: QueueWaiter | QueueObserver): void {
    if (isWaiter(listener)) {
      this.#waiters.set(listener.key, (this.#waiters.get(listener.key) ?? new Set<QueueWaiter>()).add(listener))
      return this.#check(listener)
    }
    this.#observers.set(listener, { last: undefined, isPaused: false })
    this.resume(listener)
  }

  #checkWaiters(key: KeyString): void {
    for (const waiter of this.#waiters.get(key) ?? []) this.#check(waiter)
  }

  #check(waiter: QueueWaiter): void {
    const own = this.#keys.get(waiter.key)
    if (own?.entry.createRevision !== waiter.createRevision) waiter.onFailure(ETCD.leaseNotFound())
    else if (own === this.#first) notify(waiter, () => waiter.onAcquired(this.#revision))
  }

  /**
   * Sends the leader to the observers that have not received it. `complete` is the leader's entry with its value, if
   * available.
   */
  #announce(observers: Iterable<readonly [QueueObserver, Delivery]>, complete?: KeyEntry): void {
    const first = this.#first
    if (first === undefined || this.#revision === 0) return
    const entry = first.hasValue ? first.entry : complete
    for (const [observer, delivery] of observers) {
      if (delivery.isPaused || isSameVersion(delivery.last, first.entry)) continue
      if (entry === undefined) return this.#load(first)
      delivery.last = first.entry
      notify(observer, () => {
        delivery.isPaused = !observer.onLeader(entry, this.#revision)
      })
    }
  }

  #load(leader: Mirrored): void {
    if (leader.isLoading) return
    leader.isLoading = true
    const options = { consistency: 'stale', maxStaleMs: undefined, minRevision: this.#revision, timeoutMs } as const
    const memory = new Reservation(this.#host.budget)
    new ValueAccess(this.#host, this.#host.node, memory, Infinity).read(leader.entry.key, options, (outcome) => {
      // The observers' streams charge the value until it is sent.
      memory.close()
      leader.isLoading = false
      if (outcome instanceof QuorateError) for (const observer of this.#observers.keys()) observer.onFailure(outcome)
      // If the key has changed in the meantime, the watch event for that change notifies the observers.
      else if (leader === this.#first && isSameVersion(outcome.entry, leader.entry))
        this.#announce(this.#observers, outcome.entry)
    })
  }
}

/** Listeners are notified while the node applies an entry. An exception must fail only the listener that threw it. */
function notify(listener: Listener, deliver: () => void): void {
  try {
    deliver()
  } catch (error) {
    listener.onFailure(error)
  }
}

const isWaiter = (listener: QueueWaiter | QueueObserver): listener is QueueWaiter => 'key' in listener

/** Copies the value, which may be a view of a much larger buffer. */
function mirrored(entry: KeyEntry): Mirrored {
  const hasValue = entry.value.length <= MIRRORED_BYTES_MAX
  const value = hasValue && entry.value.length > 0 ? ownBytes(entry.value) : EMPTY_BYTES
  return { entry: { ...entry, value }, hasValue, isLoading: false }
}

const isSameVersion = (a: KeyEntry | undefined, b: KeyEntry): boolean =>
  a?.key === b.key && a.modRevision === b.modRevision

const byCreation = ({ entry: a }: { entry: KeyEntry }, { entry: b }: { entry: KeyEntry }): number =>
  a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1)

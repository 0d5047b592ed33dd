// Waiting for locks and elections, and observing their holders. The queue of a lock is replicated state. This file
// waits until a place in it comes first, and releases the place when the wait ends without the lock.
import { ELECTION_FENCE_VERSION } from '../api/cluster-version.ts'
import type { ClientCommand, LockCommand, LockKind } from '../api/commands.ts'
import type { CommandResult } from '../api/command-results.ts'
import { QuorateError } from '../api/errors.ts'
import { equalBytes, type KeyString } from '../lib/bytes.ts'
import type { LockChange, CoordinationState } from '../kv/index.ts'
import type { LockPlace } from './facade.ts'
import { LIMITS } from './limits.ts'
import type { Clock, Timer } from './ports.ts'
import { overloaded, shuttingDown } from './refusals.ts'
import type { WriteAuthor, WriteCallback } from './writes/pending-write.ts'
import type { Writes } from './writes/writes.ts'

export interface LockPort {
  readonly coordination: CoordinationState
  readonly revision: number
  readonly clusterVersion: number
  /**
   * Calls back when `coordination` is the state of whole entries, possibly synchronously; with false if the node stops
   * before that.
   */
  betweenEntries(look: (isWhole: boolean) => void): void
}

type Outcome = CommandResult | QuorateError
type OnHolder = (holder: LockPlace | undefined, revision: number) => void

/**
 * `asking`: the command that joins the queue is pending. `waiting`: another place holds the lock. `leaving`: the place
 * is being released.
 */
interface Waiter {
  readonly command: LockCommand
  readonly author: WriteAuthor | undefined
  readonly timeoutMs: number
  readonly done: (outcome: Outcome) => void
  stage: 'asking' | 'waiting' | 'leaving' | 'done'
  token: number
  /** The result to answer with once the lock is held. */
  result: CommandResult | undefined
  /** The caller is gone: the place is released as soon as its token is known. */
  isAbandoned: boolean
  timer: Timer | undefined
}

interface Observer {
  readonly onHolder: OnHolder
  /** The holder that it was told last; not set while `isNew`. */
  last: LockPlace | undefined
  isNew: boolean
}

/** Waiters and observers of one lock on this node. */
interface LockListeners {
  readonly kind: LockKind
  readonly name: KeyString
  readonly waiters: Set<Waiter>
  readonly observers: Set<Observer>
}

export class Locks {
  readonly #clock: Clock
  readonly #port: LockPort
  readonly #writes: Pick<Writes, 'submit'>
  readonly #listeners = new Map<string, LockListeners>()
  readonly #waiters = new Set<Waiter>()
  /** The number of `#waiters` of each lock that has any. */
  readonly #waiterCounts = new Map<string, number>()
  #observerCount = 0
  #isClosed = false

  constructor(clock: Clock, port: LockPort, writes: Pick<Writes, 'submit'>) {
    this.#clock = clock
    this.#port = port
    this.#writes = writes
  }

  /** Callers that wait for a lock, or whose place is being released. */
  get waitingCount(): number {
    return this.#waiters.size
  }

  get observerCount(): number {
    return this.#observerCount
  }

  acquire(
    command: LockCommand,
    timeoutMs: number,
    done: (outcome: Outcome) => void,
    author?: WriteAuthor,
  ): { abandon(): void } {
    const refusal = this.#isClosed
      ? shuttingDown()
      : this.#isFull(command)
        ? overloaded('callers waiting for locks')
        : undefined
    if (refusal !== undefined) {
      done(refusal)
      return { abandon: () => {} }
    }
    const waiter: Waiter = {
      command,
      author,
      timeoutMs,
      done,
      stage: 'asking',
      token: 0,
      result: undefined,
      isAbandoned: false,
      timer: undefined,
    }
    this.#waiters.add(waiter)
    this.#countWaiter(command, 1)
    const patientUntilMs = this.#clock.now() + command.waitMs
    this.#writes.submit(command, timeoutMs, (outcome) => this.#onPlace(waiter, outcome, patientUntilMs), author)
    return { abandon: () => this.#abandon(waiter) }
  }

  /** Throws OVERLOADED. */
  observe(kind: LockKind, name: KeyString, onHolder: OnHolder): { cancel(): void } {
    if (this.#observerCount >= LIMITS.lockObserversMax) throw overloaded('observers of locks')
    this.#observerCount++
    const listeners = this.#listenersOf(kind, name)
    const observer: Observer = { onHolder, last: undefined, isNew: true }
    listeners.observers.add(observer)
    this.#clock.soon(() => {
      this.#port.betweenEntries((isWhole) => {
        if (isWhole && listeners.observers.has(observer) && observer.isNew) this.#notify(listeners, observer)
      })
    })
    return {
      cancel: () => {
        if (!listeners.observers.delete(observer)) return
        this.#observerCount--
        this.#removeIfEmpty(listeners)
      },
    }
  }

  /**
   * Wraps the callback of a write. Below cluster version 6, apply rejects the fence of an election's leader as if the
   * token were stale. The caller gets an error that names the real cause instead.
   */
  explainFence(command: ClientCommand, done: WriteCallback): WriteCallback {
    const fence = 'fence' in command ? command.fence : undefined
    if (fence === undefined || this.#port.clusterVersion >= ELECTION_FENCE_VERSION) return done
    return (outcome, course) => {
      const isLeader = this.#port.coordination.lock('election', fence.lock).holder?.token === fence.token
      done(isLeader && isFenced(outcome) ? new QuorateError('UPGRADE_PENDING', NO_ELECTION_FENCE) : outcome, course)
    }
  }

  /** An applied entry has changed the holders of these locks, or their values. */
  onApplied(changes: readonly LockChange[]): void {
    for (const { kind, name } of changes) {
      const listeners = this.#listeners.get(idOf(kind, name))
      if (listeners !== undefined) this.#update(listeners)
    }
  }

  /** A snapshot was installed: any lock may have changed. */
  onInstalled(): void {
    for (const listeners of this.#listeners.values()) this.#update(listeners)
  }

  /** Ends all waits. Places are released while writes are still possible. */
  close(): void {
    this.#isClosed = true
    for (const waiter of this.#waiters) if (waiter.stage === 'waiting') this.#leave(waiter, shuttingDown())
  }

  /** The first caller of a lock may use the reserve, so that contention for some locks does not block the others. */
  #isFull({ kind, name }: LockCommand): boolean {
    const reserve = this.#waiterCounts.has(idOf(kind, name)) ? 0 : LIMITS.reservedWaitingLocks
    return this.#waiters.size >= LIMITS.waitingLocksMax + reserve
  }

  #countWaiter({ kind, name }: LockCommand, change: 1 | -1): void {
    const id = idOf(kind, name)
    const count = (this.#waiterCounts.get(id) ?? 0) + change
    if (count === 0) this.#waiterCounts.delete(id)
    else this.#waiterCounts.set(id, count)
  }

  /** The command that joins the queue has its result, or failed. */
  #onPlace(waiter: Waiter, outcome: Outcome, patientUntilMs: number): void {
    const place = outcome instanceof QuorateError ? undefined : queuePlaceOf(outcome)
    if (place === undefined) return this.#answer(waiter, outcome)
    waiter.token = place.token
    waiter.result = outcome as CommandResult
    if (waiter.isAbandoned) return this.#leave(waiter, shuttingDown())
    // The queue may have changed since the result: by later commands of the same entry, or because the result is that
    // of an old request.
    if (this.#isHolder(waiter)) return this.#answerHeld(waiter)
    // A new request was granted. The result of a repeated one is old: the lock may be lost since.
    if (place.isHeld && waiter.result.kind === 'lock') return this.#answer(waiter, outcome)
    if (!this.#isQueued(waiter))
      return this.#answer(waiter, withoutPlace(outcome as CommandResult, this.#port.revision))
    if (this.#isClosed) return this.#leave(waiter, shuttingDown())
    waiter.stage = 'waiting'
    this.#listenersOf(waiter.command.kind, waiter.command.name).waiters.add(waiter)
    const patienceMs = patientUntilMs - this.#clock.now()
    waiter.timer = this.#clock.after(patienceMs, () => this.#leave(waiter, undefined))
  }

  /**
   * Releases the place, then answers with the error, or with `locked` when the wait is over. When the caller of a
   * repeatable command goes, its place stays: a repeat on another node may have been told that it holds the lock.
   */
  #leave(waiter: Waiter, error: QuorateError | undefined): void {
    if (waiter.stage === 'leaving' || waiter.stage === 'done') return
    if (error !== undefined && waiter.command.once !== undefined)
      return this.#answer(waiter, new QuorateError(error.code, MAYBE_QUEUED, { outcome: 'unknown' }))
    waiter.stage = 'leaving'
    this.#removeWaiter(waiter)
    this.#release(waiter, error)
  }

  /**
   * When only the wait is over, the place is released only if it still waits. Once it has come first, a repeat of this
   * request may have been told, on any node, that it holds the lock. Apply decides which of the two came first.
   */
  #release(waiter: Waiter, error: QuorateError | undefined): void {
    const { kind, name, once } = waiter.command
    const limits = error === undefined ? { onlyWaiting: true } : {}
    const unlock = { op: 'unlock', kind, name, token: waiter.token, ...limits } as const
    const done = (outcome: Outcome): void => {
      if (!(outcome instanceof QuorateError)) {
        if (outcome.kind === 'refused' && outcome.reason === 'held') {
          // The request cannot be repeated, and its caller went while the place was being released.
          if (waiter.isAbandoned && once === undefined) return this.#release(waiter, shuttingDown())
          return this.#answerHeld(waiter)
        }
        const { revision } = outcome
        return this.#answer(waiter, error ?? { kind: 'refused', revision, reason: 'locked' })
      }
      const unknown = new QuorateError((error ?? outcome).code, MAYBE_QUEUED, { outcome: 'unknown' })
      const isKept = outcome.outcome === 'not-applied'
      if (!isKept || error !== undefined) return this.#answer(waiter, unknown)
      // The place may have come first at that moment, and nothing will release it.
      this.#port.betweenEntries((isWhole) => {
        if (isWhole && this.#isHolder(waiter)) this.#answerHeld(waiter)
        else this.#answer(waiter, unknown)
      })
    }
    // Also if the account may not lock any more: nobody else would release the place.
    const author = { account: waiter.author?.account ?? '', refusal: () => undefined }
    this.#writes.submit(unlock, waiter.timeoutMs, done, author)
  }

  #abandon(waiter: Waiter): void {
    waiter.isAbandoned = true
    if (waiter.stage === 'waiting') this.#leave(waiter, shuttingDown())
  }

  #update(listeners: LockListeners): void {
    const holder = this.#port.coordination.lock(listeners.kind, listeners.name).holder
    for (const waiter of listeners.waiters) if (waiter.token === holder?.token) this.#answerHeld(waiter)
    for (const observer of listeners.observers) {
      if (observer.isNew || !isSame(observer.last, holder)) this.#notify(listeners, observer)
    }
  }

  #notify({ kind, name }: LockListeners, observer: Observer): void {
    observer.isNew = false
    observer.last = this.#port.coordination.lock(kind, name).holder
    observer.onHolder(observer.last, this.#port.revision)
  }

  #isHolder({ command, token }: Waiter): boolean {
    return this.#port.coordination.lock(command.kind, command.name).holder?.token === token
  }

  #isQueued({ command, token }: Waiter): boolean {
    return this.#port.coordination.lock(command.kind, command.name).queue.some((place) => place.token === token)
  }

  #answerHeld(waiter: Waiter): void {
    this.#answer(waiter, withHeld(waiter.result!, this.#port.revision))
  }

  #answer(waiter: Waiter, outcome: Outcome): void {
    if (waiter.stage === 'done') return
    waiter.stage = 'done'
    this.#removeWaiter(waiter)
    this.#waiters.delete(waiter)
    this.#countWaiter(waiter.command, -1)
    if (!waiter.isAbandoned) waiter.done(outcome)
  }

  #removeWaiter(waiter: Waiter): void {
    waiter.timer?.cancel()
    waiter.timer = undefined
    const listeners = this.#listeners.get(idOf(waiter.command.kind, waiter.command.name))
    if (listeners?.waiters.delete(waiter) === true) this.#removeIfEmpty(listeners)
  }

  #listenersOf(kind: LockKind, name: KeyString): LockListeners {
    const id = idOf(kind, name)
    let listeners = this.#listeners.get(id)
    if (listeners === undefined) {
      listeners = { kind, name, waiters: new Set(), observers: new Set() }
      this.#listeners.set(id, listeners)
    }
    return listeners
  }

  #removeIfEmpty({ kind, name, waiters, observers }: LockListeners): void {
    if (waiters.size + observers.size === 0) this.#listeners.delete(idOf(kind, name))
  }
}

const MAYBE_QUEUED = 'The place in the queue of the lock may still be taken; it is released when its lease expires.'

const NO_ELECTION_FENCE =
  'A leadership cannot be used as a fence until the upgrade of the cluster is finished. Run quorate upgrade finish, or use a lock.'

function isFenced(outcome: Outcome): boolean {
  if (outcome instanceof QuorateError) return false
  const result = outcome.kind === 'replayed' ? outcome.result : outcome
  return result.kind === 'refused' && result.reason === 'fenced'
}

const idOf = (kind: LockKind, name: KeyString): string => `${kind}/${name}`

type Place = Extract<CommandResult, { kind: 'lock' }>

/** The place in the queue, from a new or a repeated result. */
function queuePlaceOf(result: CommandResult): Place | undefined {
  if (result.kind === 'replayed') return queuePlaceOf(result.result)
  return result.kind === 'lock' ? result : undefined
}

function withHeld(result: CommandResult, revision: number): CommandResult {
  if (result.kind === 'replayed') return { ...result, revision, result: withHeld(result.result, revision) }
  return result.kind === 'lock' ? { ...result, revision, isHeld: true } : result
}

/** The place was released or has expired since the first request: waiting for it would be useless. */
function withoutPlace(result: CommandResult, revision: number): CommandResult {
  const refused: CommandResult = { kind: 'refused', revision, reason: 'locked' }
  return result.kind === 'replayed' ? { ...result, result: refused } : refused
}

function isSame(a: LockPlace | undefined, b: LockPlace | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  return a.token === b.token && equalBytes(a.value, b.value)
}

// The work that a graceful shutdown stops or waits for. A client passes through three phases:
//
//   open ──► draining ──► flushing
//
// While it is draining, only running `withLock` functions may start locked work. Once all locked work has ended, it is
// flushing: it rejects new writes, because a steady stream of them would keep the client from ever being idle.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { WriteKind } from '../connection/call-host.ts'
import type { ClientClock } from '../connection/transport.ts'
import { shutdownError } from '../errors/client-error.ts'

interface LockedCall {
  isRunning: boolean
}

/** Tells nested locks from new ones. All clients share it, because a function may take locks in several stores. */
const LOCKED_CALL = new AsyncLocalStorage<LockedCall>()

/** Calls the function of `withLock`. */
export async function asLockedCall<T>(body: () => Promise<T> | T): Promise<T> {
  const call: LockedCall = { isRunning: true }
  try {
    return await LOCKED_CALL.run(call, body)
  } finally {
    call.isRunning = false
  }
}

interface Stoppable {
  shutDown(): void
}

/** Work that a shutdown waits for. */
type TrackedWork =
  /** A call of `withLock`, or the function of a leader. */
  | { readonly kind: 'with-lock' | 'leader' }
  /** It is stopped, but not while the `withLock` function that started it is running. */
  | { readonly kind: 'waiter'; readonly object: Stoppable }
  /** A registration or a candidacy. It is stopped immediately. One that starts during the shutdown is like a waiter. */
  | { readonly kind: 'background'; readonly object: Stoppable }

export class Drain {
  #phase: 'open' | 'draining' | 'flushing' = 'open'
  #isClosed = false
  #work = 0
  #writes = 0
  /** The objects that have not been told to stop, each with the function that protects it for as long as it runs. */
  readonly #objects = new Map<Stoppable, LockedCall | undefined>()
  readonly #locked = new Set<Promise<unknown>>()
  readonly #listeners = new Set<() => void>()
  #family: () => readonly Drain[] = () => [this]

  get hasBegun(): boolean {
    return this.#phase !== 'open'
  }

  /** Throws if a shutdown forbids the caller to start locked work or a registration. */
  admit(name: string): void {
    if (this.#phase === 'open' || (this.#phase === 'draining' && LOCKED_CALL.getStore()?.isRunning === true)) return
    throw shutdownError(name)
  }

  /** Makes a shutdown wait until `running` has settled. */
  track(running: Promise<unknown>, work: TrackedWork): void {
    this.#work++
    const caller = LOCKED_CALL.getStore()
    if (work.kind === 'with-lock') this.#locked.add(running)
    if (work.kind === 'waiter') this.#objects.set(work.object, caller)
    if (work.kind === 'background') this.#objects.set(work.object, this.hasBegun ? caller : undefined)
    const end = (): void => {
      this.#work--
      this.#locked.delete(running)
      if ('object' in work) this.#objects.delete(work.object)
      this.#notify()
    }
    running.then(end, end)
  }

  /** Resolves when none of the clients that shut down together has a call of `withLock` left. */
  async whenUnlocked(): Promise<void> {
    const calls = this.#family().flatMap((drain) => Array.from(drain.#locked))
    if (calls.length > 0) await Promise.allSettled(calls).then(() => this.whenUnlocked())
  }

  /** Pair it with `endWrite`. */
  beginWrite(name: string, kind: WriteKind): void {
    if (this.#phase === 'flushing' && kind === 'new') throw shutdownError(name)
    this.#writes++
  }

  endWrite(): void {
    if (--this.#writes === 0) this.#notify()
  }

  /** Runs a write between `beginWrite` and `endWrite`, at the cost of another promise. */
  async write<T>(name: string, kind: WriteKind, start: () => Promise<T>): Promise<T> {
    this.beginWrite(name, kind)
    try {
      return await start()
    } finally {
      this.endWrite()
    }
  }

  close(): void {
    this.#isClosed = true
    this.#notify()
  }

  /** Makes the client of a store, opened during a shutdown, a part of it. */
  follow(parent: Drain): void {
    this.#phase = parent.#phase
    if (parent.hasBegun) this.#family = parent.#family
    for (const listener of parent.#listeners) this.#listeners.add(listener)
  }

  /**
   * Drains a client and those of its stores together, because a function may use all of them. Resolves with true when
   * they are idle, and with false if the time is up or the first one is closed before that.
   */
  static run(family: () => readonly [Drain, ...Drain[]], clock: ClientClock, graceMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const check = (): void => {
        const all = family()
        for (const drain of all) drain.#stopObjects()
        const hasWork = all.some((drain) => drain.#work > 0)
        if (!hasWork) for (const drain of all) drain.#phase = 'flushing'
        const isIdle = !hasWork && all.every((drain) => drain.#writes === 0)
        if (isIdle || all[0].#isClosed) end(isIdle)
      }
      const end = (isIdle: boolean): void => {
        timer.cancel()
        for (const drain of family()) drain.#listeners.delete(check)
        resolve(isIdle)
      }
      const timer = clock.after(graceMs, () => end(false))
      for (const drain of family()) {
        if (drain.#phase === 'open') drain.#phase = 'draining'
        drain.#family = family
        drain.#listeners.add(check)
      }
      check()
    })
  }

  #stopObjects(): void {
    for (const [object, caller] of this.#objects) {
      if (caller?.isRunning === true) continue
      this.#objects.delete(object)
      object.shutDown()
    }
  }

  #notify(): void {
    if (this.hasBegun) for (const listener of this.#listeners) listener()
  }
}

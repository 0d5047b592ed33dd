// The queue of a semaphore or read-write lock, as one client sees it. All waiters of that client share one listing and
// one watch, which end when the last of them leaves.
//
// A view can be older than a waiter, so it cannot tell whether the waiter's key exists. Each waiter reads its own key
// linearizably, and asks the view only about the keys ahead of it:
//
//   the view is at revision 40 and admits the key created at 35, and a read at 50 finds that key: it may proceed
//
// This is safe because new keys join at the end, so the rivals ahead of a key can only become fewer.
import { isOtherStore, type StoreIdentity } from '../../api/store-identity.ts'
import { retryTransient, Supervisor } from '../connection/supervisor.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../entries/entry.ts'
import { follow, type WatchEvent } from '../watches/change-feed.ts'
import { isPassedOver, isUnclaimed, SilentWaiters } from './silent-waiters.ts'

/**
 * Matches a waiter's key after the prefix. Applications may store other keys under the same prefix, such as the jobs
 * that a semaphore named `jobs` protects.
 */
const WAITER_KEY = /^(?:permit|read|write)\/[0-9a-f]{16}$/

export interface KeyQueue {
  readonly prefix: string
  /** A waiter may proceed if fewer than this many rivals are ahead of it. */
  readonly permits: number
}

export const subjectOf = ({ prefix }: KeyQueue): string => `the wait under ${JSON.stringify(prefix)}`

const viewsOfClient = new WeakMap<ClientCore, Map<string, QueueView>>()

export class QueueView {
  readonly supervisor: Supervisor
  readonly #core: ClientCore
  readonly #queue: KeyQueue
  readonly #silent: SilentWaiters
  /** The client's own waiters, by their keys. */
  readonly #members = new Map<string, { readonly waiter: Supervisor; readonly wake: () => void }>()
  /** The keys that have not been passed over. After the listing, they are in the order of their creation. */
  #entries = new Map<string, Entry>()
  /** The keys that may proceed, as of the last complete revision of `#store`. */
  #turns = new Map<string, Entry>()
  #store: StoreIdentity | undefined
  #failure: { readonly error: unknown } | undefined

  /** Returns the client's view of the queue. The caller must call `awaitTurn` immediately, which also closes it. */
  static of(core: ClientCore, queue: KeyQueue, waiter: Supervisor): QueueView {
    const views = viewsOfClient.getOrInsertComputed(core, () => new Map())
    const name = `${queue.permits} ${queue.prefix}`
    return views.getOrInsertComputed(name, () => new QueueView(core, queue, waiter, () => views.delete(name)))
  }

  private constructor(core: ClientCore, queue: KeyQueue, { name, timeoutMs }: Supervisor, onEnd: () => void) {
    const onProblem = (problem: Error): void => this.#members.forEach(({ waiter }) => waiter.forward(problem))
    this.#core = core
    this.#queue = queue
    this.supervisor = new Supervisor(core, { name, subject: subjectOf(queue), timeoutMs, onProblem, isNested: true })
    // The waiter has reached the cluster, so the first requests are not timed like those of an object that is opening.
    this.supervisor.markLive()
    this.#silent = new SilentWaiters(core, this.supervisor)
    core.context.abortListeners.add(this.supervisor.signal, onEnd)
    const follower = { restart: () => this.#entries.clear(), apply: this.#apply.bind(this) }
    follow(core, this.supervisor, { prefix: queue.prefix, policy: retryTransient }, follower).catch(
      (error: unknown) => {
        this.#failure = { error }
        this.supervisor.close()
        for (const { wake } of this.#members.values()) wake()
      },
    )
  }

  /** Resolves with the waiter's key when it may proceed or was passed over, or with undefined if the key is gone. */
  async awaitTurn(waiter: Supervisor, key: string): Promise<Entry | undefined> {
    const { supervisor } = this
    const unlisten = waiter.context.abortListeners.add(waiter.signal, () => this.#members.get(key)?.wake())
    if (waiter.newDeadline().timeoutMs > supervisor.newDeadline().timeoutMs) supervisor.timeoutMs = waiter.timeoutMs
    if (supervisor.state === 'degraded') waiter.report(`${subjectOf(this.#queue)} is delayed`, supervisor.lastError)
    try {
      while (this.#failure === undefined) {
        // The waiter subscribes before it reads, so that either the read or the view notices a removal of its key.
        const woken = new Promise<void>((wake) => this.#members.set(key, { waiter, wake }))
        const own = await waiter.attempts.call((options) => this.#core.get(key, options))
        waiter.markLive()
        if (own === undefined || isPassedOver(own)) return own
        if (!this.#admits(own)) await woken
        if (this.#admits(own)) return own
      }
      throw this.#failure.error
    } finally {
      unlisten()
      this.#members.delete(key)
      if (this.#members.size === 0) supervisor.close()
    }
  }

  #admits({ keyText, createRevision }: Entry): boolean {
    const isSameKey = this.#turns.get(keyText)?.createRevision === createRevision
    return isSameKey && !isOtherStore(this.#store, this.#core.context.store.identity)
  }

  #apply(event: WatchEvent, isComplete: boolean, store: StoreIdentity | undefined): void {
    const isPassing = event.kind === 'put' && isPassedOver(event.entry)
    if (event.kind === 'sync') {
      this.#entries = new Map([...this.#entries].sort(([, a], [, b]) => a.createRevision - b.createRevision))
      for (const [key, { wake }] of this.#members) if (!this.#entries.has(key)) wake()
    } else if (event.kind === 'delete' || isPassing) {
      this.#entries.delete(event.keyText)
      this.#members.get(event.keyText)?.wake()
    } else if (WAITER_KEY.test(event.keyText.slice(this.#queue.prefix.length))) {
      this.#entries.set(event.keyText, event.entry)
    }
    // The revision that deletes a predecessor's key may delete the next key, too.
    if (!isComplete) return
    this.#turns = admitted(this.#entries, this.#queue)
    this.#store = store
    for (const key of this.#turns.keys()) this.#members.get(key)?.wake()
    this.#silent.update([...this.#turns.values()].filter(isUnclaimed), isPassing)
  }
}

/** Returns the waiters that may proceed. A reader waits only for the writers ahead of it, and any other for all. */
function admitted(entries: ReadonlyMap<string, Entry>, { prefix, permits }: KeyQueue): Map<string, Entry> {
  const turns = new Map<string, Entry>()
  let writers = 0
  for (const [key, entry] of entries) {
    const rivals = key.startsWith('read/', prefix.length) ? writers : turns.size
    if (rivals >= permits) break
    if (key.startsWith('write/', prefix.length)) writers++
    turns.set(key, entry)
  }
  return turns
}

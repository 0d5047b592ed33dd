// A candidate that campaigns again whenever it has lost the leadership.
import type { ClientCore } from '../core.ts'
import { hasCode, retryAll, Supervisor, type ErrorPolicy } from '../connection/supervisor.ts'
import { keyText, type Key } from '../entries/keys.ts'
import { Leadership } from './leadership.ts'
import { discardLease } from './lease-renewal.ts'
import { acquire, type HeldLock, type LockOptions } from './lock-queue.ts'

export interface LeadOptions extends Omit<LockOptions, 'waitMs'> {
  /** Timeout for each request, in milliseconds (1 to 60,000). Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Closes the candidacy. */
  readonly signal?: AbortSignal | undefined
}

type Work = (leadership: Leadership) => unknown

/** A lost leadership, a failure of `work` and the end of the longest wait all lead to another campaign. */
const policy: ErrorPolicy = (failure) =>
  hasCode(failure.error, 'LEASE_NOT_FOUND') || hasCode(failure.error, 'LOCKED') ? 'restart' : retryAll(failure)

/** A candidacy in an election. It lasts until it is closed, its `signal` is aborted or the client is closed. */
export class Candidacy implements AsyncDisposable {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #subject: string
  readonly #ended: Promise<void>
  #held: HeldLock | undefined

  constructor(core: ClientCore, name: Key, work: Work, options: LeadOptions & { readonly value: Uint8Array }) {
    this.#core = core
    this.#subject = `the candidate in the election ${JSON.stringify(keyText(name))}`
    const supervisor = new Supervisor(core, { ...options, name: 'lead', subject: this.#subject })
    this.#supervisor = supervisor
    const attempt = async (): Promise<never> => {
      this.#held = await acquire(core, { kind: 'election', name }, { ...options, signal: supervisor.signal })
      return this.#lead(new Leadership(core, name, this.#held), this.#held, work)
    }
    this.#ended = supervisor.endAfter(supervisor.run(attempt, policy))
    core.finishBeforeClosing(this.#ended)
  }

  /** Whether this candidate leads now. */
  get isLeader(): boolean {
    return this.#held?.lease.signal.aborted === false
  }

  /** Resigns or leaves the queue. Aborts `leadership.signal`, but does not wait for `work` to return. */
  async close(): Promise<void> {
    this.#supervisor.close()
    await this.#ended
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Runs `work` until the leadership ends, and then throws the reason. */
  async #lead(leadership: Leadership, { lease }: HeldLock, work: Work): Promise<never> {
    const supervisor = this.#supervisor
    const { abortListeners } = this.#core.context
    const resign = (): void => lease.abandon('the candidate was closed')
    const unlisten = abortListeners.add(supervisor.signal, resign)
    if (supervisor.signal.aborted) resign()
    supervisor.markLive()
    if (!lease.signal.aborted) {
      const ended = new Promise<void>((resolve) => void abortListeners.add(lease.signal, resolve))
      void this.#work(leadership, work, () => lease.abandon('the function of the leader failed'))
      await ended
    }
    unlisten()
    // The entry may have outlived the client's trust in it, and would delay the next leader by its TTL.
    const failure = await discardLease(this.#core, lease, supervisor.timeoutMs)
    if (failure !== undefined) supervisor.report(`${this.#subject} has stopped leading, but could not resign`, failure)
    throw lease.signal.reason
  }

  async #work(leadership: Leadership, work: Work, onFailure: () => void): Promise<void> {
    try {
      await work(leadership)
    } catch (error) {
      // An operation that was aborted with the leadership's signal is the normal way for `work` to stop.
      const { aborted, reason } = leadership.signal
      if (aborted && (error === reason || (error instanceof Error && error.cause === reason))) return
      this.#supervisor.report(`the function of ${this.#subject} failed`, error)
      onFailure()
    }
  }
}

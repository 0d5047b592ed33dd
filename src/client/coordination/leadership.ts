// The leadership of an election, as its holder sees it.
import type { ClientCore } from '../core.ts'
import { hasCode } from '../connection/supervisor.ts'
import { valueBytes } from '../options/commands.ts'
import { keyString, type Key } from '../entries/keys.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { CallOptions } from '../options/options.ts'
import { setIssuer } from '../errors/issuer.ts'
import { rejectionError } from '../errors/result-errors.ts'
import { writeAsIssued } from '../keys/issuing-store.ts'
import { leaveQueue } from './lock.ts'
import type { HeldLock } from './lock-queue.ts'

/**
 * The leadership of an election. The client keeps it alive until `resign`. Pass it as `fence` to the writes that only
 * the leader may make.
 */
export class Leadership {
  /** The name of the election. */
  readonly name: Key
  /** The fencing token. Each leader has a higher token than the previous one. */
  readonly token: number
  readonly #core: ClientCore
  readonly #held: HeldLock
  readonly #signal: AbortSignal

  /** `signal` must be aborted no later than that of the lease. */
  constructor(core: ClientCore, name: Key, held: HeldLock, signal = held.lease.signal) {
    this.#signal = signal
    this.#core = core
    this.name = name
    this.token = held.token
    this.#held = held
    setIssuer(this, core.context.store.identity)
  }

  /**
   * This signal is aborted after `resign`, or when leadership may have been lost. Stop acting as the leader when this
   * happens. A loss is noticed as quickly as with `Lock.signal`.
   */
  get signal(): AbortSignal {
    return this.#signal
  }

  /** Changes the value that observers see. Rejects with NOT_FOUND if the leadership is lost. */
  async proclaim(value: string | Uint8Array, options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    const { name, token } = this
    const command = { op: 'proclaim', name: keyString(name), token, value: valueBytes(value) } as const
    await writeAsIssued(this.#core, command, 'proclaim', { ...options, fence: this }).catch((error: unknown) => {
      throw hasCode(error, 'PRECONDITION_FAILED') ? rejectionError('proclaim', 'token-not-found', 0) : error
    })
  }

  /**
   * Gives up leadership. Succeeds even if it was already lost. The call can reject during an outage or after the client
   * was closed. The leadership then expires within one TTL, because the client stops renewing it. If writes with this
   * leadership as their `fence` are still pending, that TTL counts from when they have settled.
   */
  async resign(options: CallOptions = {}): Promise<void> {
    checkOptions(options, ALLOWED.call)
    await leaveQueue(this.#core, { kind: 'election', name: this.name, held: this }, this.#held.lease, options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign()
  }
}

// Held locks, and the holders and waiters of locks and elections as others see them. lock-queue.ts acquires them.
import { deferred } from '../../lib/deferred.ts'
import { UPKEEP } from '../connection/call-host.ts'
import { Mismatch, parseShape } from '../../api/json/shape.ts'
import { electionLeader, LockInfoAnswer, type LockPlace } from '../../api/json/coordination.ts'
import { isOtherStore } from '../../api/store-identity.ts'
import { parseDocument, rejectField, successfulJson } from '../connection/responses.ts'
import type { ClientCore } from '../core.ts'
import { decodeText, parseJsonText } from '../entries/entry.ts'
import { ownValueOfJson } from '../entries/json.ts'
import { keyString, keyText, type Key } from '../entries/keys.ts'
import { issuerOf, setIssuer } from '../errors/issuer.ts'
import type { Lease } from './lease.ts'
import { discardLease } from './lease-renewal.ts'
import { pathOf, type HeldLock, type LockIdentity } from './lock-queue.ts'
import { readRequest, type ClientRequest } from '../connection/requests.ts'
import { ALLOWED, toleratedOptions } from '../options/option-checks.ts'
import type { CallOptions } from '../options/options.ts'
import { hasCode } from '../connection/supervisor.ts'
import { warn } from '../errors/warning.ts'

/** The locks whose `release` has been called. Their signals do not mean that they were lost. */
export const RELEASED = new WeakSet<Lock>()

/** It is not a property, so that applications do not see it. A subclass of Client may return other kinds of lock. */
let leaseOf: (lock: Lock) => Lease | undefined

/**
 * A held lock. The client keeps it alive until `release` is called. Pass it as `fence` to the writes that it protects.
 */
export class Lock {
  /** The name under which the lock was acquired. */
  readonly name: Key
  /** The fencing token. Each holder has a higher token than the previous one. */
  readonly token: number
  readonly #core: ClientCore
  readonly #lease: Lease

  static {
    leaseOf = (lock) => (#lease in lock ? lock.#lease : undefined)
  }

  constructor(core: ClientCore, name: Key, held: HeldLock) {
    this.#core = core
    this.name = name
    this.token = held.token
    this.#lease = held.lease
    setIssuer(this, core.context.store.identity)
  }

  /**
   * This signal is aborted after `release`, or when the lock may have been lost. Stop the protected work when this
   * happens. It is aborted before the lock can expire, unless the event loop is blocked. If someone else releases the
   * lock, or the store is restored from a backup, the client notices only at the next renewal. It renews three times
   * per TTL. Another client may hold the lock by then, so pass the lock as `fence` to your writes.
   */
  get signal(): AbortSignal {
    return this.#lease.signal
  }

  /**
   * Releases the lock. Succeeds even if the lock was already lost. The call can reject during an outage or after the
   * client was closed. The lock then expires within one TTL, because the client stops renewing it. If writes with this
   * lock as their `fence` are still pending, that TTL counts from when they have settled.
   */
  async release(options: CallOptions = {}): Promise<void> {
    const valid = toleratedOptions(this.#core.checks, options, ALLOWED.call)
    RELEASED.add(this)
    await leaveQueue(this.#core, { kind: 'lock', name: this.name, held: this }, this.#lease, valid)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}

/** Calls `body` once the lock is acquired, and then releases the lock, whether `body` returns or throws. */
export async function runLocked<T>(
  core: ClientCore,
  acquiring: Promise<Lock>,
  body: (lock: Lock) => Promise<T> | T,
  timeoutMs: number | undefined,
): Promise<T> {
  const started = deferred<void>()
  core.finishBeforeClosing(started.promise)
  let lock: Lock
  try {
    lock = await acquiring
    // One response can grant many locks, and the function of an earlier one may have closed the client.
    const lease = core.isClosed ? leaseOf(lock) : undefined
    if (lease !== undefined) await discardLease(core, lease, timeoutMs)
    core.assertOpen()
  } finally {
    started.resolve()
  }
  try {
    return await body(lock)
  } finally {
    // Rejecting here would hide the result of `body`, and a retryable error would invite the caller to run it again.
    await lock.release({ timeoutMs }).catch((error: unknown) => {
      warn(`the lock ${keyText(lock.name)} was not released, and may stay held until it expires`, error)
    })
  }
}

export async function leaveQueue(
  core: ClientCore,
  { kind, name, held }: LockIdentity & { readonly held: { readonly token: number } },
  lease: Lease,
  options: CallOptions,
): Promise<void> {
  lease.abandon(`the ${kind} was released`)
  const call = { ...options, name: 'release', ...UPKEEP, onlyIn: issuerOf(held) }
  const unlock = { op: 'unlock', kind, name: keyString(name), token: held.token } as const
  // In a store that was restored or created again, the same token may belong to another holder. Lease IDs are unique.
  const revoke = (): Promise<unknown> =>
    core.write({ op: 'lease-revoke', lease: lease.id }, { ...call, onlyIn: undefined })
  try {
    if (isOtherStore(call.onlyIn, core.context.store.identity)) await revoke()
    else
      await core
        .write(unlock, call)
        .catch((error: unknown) => (hasCode(error, 'PRECONDITION_FAILED') ? revoke() : Promise.reject(error)))
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND') && !hasCode(error, 'LEASE_NOT_FOUND')) throw error
  }
}

export interface LockInfo {
  /** Undefined if the lock is free. */
  readonly holder: LockPlace | undefined
  /**
   * The waiters, starting with the next holder. Waiters that lost their turn because they stopped renewing their lease
   * come last. They are listed even if the lock is free.
   */
  readonly queue: readonly LockPlace[]
}

export const lockInfoRequest = (name: Key): ClientRequest<LockInfo> =>
  readRequest('lock', pathOf({ kind: 'lock', name }), (response) => {
    const { holder, queue } = parseDocument(LockInfoAnswer, response)
    return { holder: holder ?? undefined, queue }
  })

/** The leader of an election. */
export interface Leader {
  /** The fencing token. Each leader has a higher token than the previous one. */
  readonly token: number
  /** The campaign's `owner` option, followed by `/` and a random ID. */
  readonly owner: string
  /** The value that the leader has published. */
  readonly value: Uint8Array
  /** Decodes the value as UTF-8. Throws a TypeError if it is not valid UTF-8. */
  text(): string
  /** Parses the value as JSON. Throws a SyntaxError if it is not valid JSON. */
  json(): unknown
}

class ElectionLeader implements Leader {
  readonly token: number
  readonly owner: string
  readonly value: Uint8Array

  constructor({ token, owner }: LockPlace, value: Uint8Array) {
    this.token = token
    this.owner = owner
    this.value = value
  }

  text(): string {
    return decodeText(this.value)
  }

  json(): unknown {
    return parseJsonText(this.text())
  }
}

export const leaderRequest = (name: Key): ClientRequest<Leader | undefined> =>
  readRequest('election', pathOf({ kind: 'election', name }), (response) => {
    const { leader } = successfulJson(response)
    return leader === null ? undefined : (leaderOf(leader) ?? rejectField(response, 'leader'))
  })

export function leaderOf(value: unknown): Leader | undefined {
  const leader = parseShape(electionLeader, value)
  if (leader instanceof Mismatch) return undefined
  const proclaimed = ownValueOfJson(leader)
  return proclaimed && new ElectionLeader(leader, proclaimed)
}

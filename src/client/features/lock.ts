// Acquires locks and election leadership. A queue position is tied to the request's connection, and the node removes it
// when that connection closes. If the node fails, the position may be orphaned; the client then finds it by its unique
// owner name and releases it.
import { isObject } from '../../lib/objects.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { LockKind } from '../../api/commands.ts'
import { asBuffer } from '../../lib/bytes.ts'
import { successfulJson, unexpected } from '../network/responses.ts'
import { ClientError, argumentError } from '../values/client-error.ts'
import type { ClientCore } from '../core.ts'
import { decodeText } from '../values/entry.ts'
import { isCount, valueOfJson } from '../values/json.ts'
import { keyString, keyText, nameTarget } from '../values/keys.ts'
import type { Key } from '../values/keys.ts'
import { heldLease, keepAlive } from './lease.ts'
import type { GrantedLease, Lease } from './lease.ts'
import { readRequest } from '../network/requests.ts'
import type { ClientRequest } from '../network/requests.ts'
import type { CallOptions } from '../values/options.ts'
import { pause } from '../network/pause.ts'
import { randomId } from '../values/random-id.ts'
import { backoffMs } from '../network/retry-policy.ts'
import type { TransportResponse } from '../network/transport.ts'
import { warn } from '../values/warning.ts'

export interface LockOptions extends CallOptions {
  /** TTL in milliseconds. The lock is lost if the client cannot renew it within this time. Default: 15,000. */
  readonly ttlMs?: number | undefined
  /**
   * Maximum time to wait in the queue in milliseconds, in addition to `timeoutMs`. With 0, the call rejects with LOCKED
   * immediately if the lock is held. Default: one day.
   */
  readonly waitMs?: number | undefined
  /** Identifies the holder in `lockInfo` and the CLI, up to 200 bytes. Default: the host name and process ID. */
  readonly owner?: string | undefined
}

export const LOCK_TTL_MS_DEFAULT = 15_000
const OWNER_BYTES_MAX = 200

/** The head of a queue, which holds the lock. */
export interface HeldLock {
  readonly token: number
  readonly lease: Lease
}

/**
 * A held lock. The client keeps it alive until `release` is called. Pass it as `fence` to the writes that it protects.
 */
export class Lock {
  readonly name: Key
  /** The fencing token. Each holder has a higher token than the previous one. */
  readonly token: number
  readonly #core: ClientCore
  readonly #lease: Lease

  constructor(core: ClientCore, name: Key, held: HeldLock) {
    this.#core = core
    this.name = name
    this.token = held.token
    this.#lease = held.lease
  }

  /**
   * This signal is aborted after `release`, or when the lock may have been lost. It is aborted before another client
   * can acquire the lock. Stop the protected work when this happens.
   */
  get signal(): AbortSignal {
    return this.#lease.signal
  }

  /** Releases the lock. Succeeds even if it was already lost. */
  async release(options: CallOptions = {}): Promise<void> {
    await leaveQueue(this.#core, { kind: 'lock', name: this.name, held: this }, this.#lease, options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}

/** Calls `body` and then releases the lock, whether `body` returns or throws. */
export async function runLocked<T>(
  lock: Lock,
  body: (lock: Lock) => Promise<T> | T,
  timeoutMs: number | undefined,
): Promise<T> {
  try {
    return await body(lock)
  } finally {
    // Rejecting here would hide the result of `body`, and a retryable error would invite the caller to run it again.
    await lock.release({ timeoutMs }).catch((error: unknown) => {
      warn(`the lock ${keyText(lock.name)} was not released and will expire after its TTL`, error)
    })
  }
}

interface Queue {
  readonly kind: LockKind
  readonly name: Key
}

export async function leaveQueue(
  core: ClientCore,
  { kind, name, held }: Queue & { readonly held: { readonly token: number } },
  lease: Lease,
  options: CallOptions,
): Promise<void> {
  lease.abandon(`the ${kind} was released`)
  await unlock(core, { kind, name }, held.token, options)
}

async function unlock(core: ClientCore, { kind, name }: Queue, token: number, options: CallOptions): Promise<void> {
  try {
    const command = { op: 'unlock', kind, name: keyString(name), token } as const
    await core.write(command, { ...options, name: 'release', isRepeatable: true })
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'NOT_FOUND') throw error
  }
}

type QueueOptions = LockOptions & { readonly value?: Uint8Array }

/** Joins the queue and waits to reach its head. Rejects with LOCKED after `waitMs`. */
export async function acquire(core: ClientCore, queue: Queue, options: QueueOptions): Promise<HeldLock> {
  // Reserve the resource slot first, so that an acquired lock cannot exceed the client's limit.
  const releaseSlot = core.register({ close: () => {} })
  try {
    return await enqueue(core, queue, { ...options, releaseSlot })
  } finally {
    releaseSlot()
  }
}

async function enqueue(
  core: ClientCore,
  queue: Queue,
  options: QueueOptions & Pick<GrantedLease, 'releaseSlot'>,
): Promise<HeldLock> {
  const { clock, prng } = core.context
  const { ttlMs = LOCK_TTL_MS_DEFAULT, waitMs = WIRE_LIMITS.waitMsMax, timeoutMs = core.timeoutMs, signal } = options
  if (Buffer.byteLength(options.owner ?? '') > OWNER_BYTES_MAX)
    throw argumentError('BAD_PARAMETER', `the option owner must have at most ${OWNER_BYTES_MAX} bytes`)
  const untilMs = clock.now() + waitMs
  for (let attempt = 0; ; attempt++) {
    // Each attempt has a unique owner name, which identifies its queue position if it is orphaned.
    const owner = `${options.owner ?? core.context.processName}/${randomId(core.prng)}`
    const leftMs = Math.max(0, Math.ceil(untilMs - clock.now()))
    const sentAtMs = clock.now()
    try {
      const request = lockRequest(queue, { ttlMs, waitMs: leftMs, owner, timeoutMs, value: options.value })
      const { token, lease } = await core.run(request, { timeoutMs: leftMs + timeoutMs, signal })
      return await held(core, { token, lease, ttlMs, sentAtMs, releaseSlot: options.releaseSlot })
    } catch (error) {
      if (!(error instanceof ClientError) || error.outcome !== 'unknown' || signal?.aborted === true) throw error
      if (!error.retryable && error.code !== 'UNEXPECTED_ANSWER' && error.code !== 'LEASE_NOT_FOUND') throw error
      const isPastDeadline = clock.now() >= untilMs
      // Once `waitMs` has passed, only the rest of `timeoutMs` is available for cleanup.
      const releaseMs = isPastDeadline ? Math.floor(sentAtMs + leftMs + timeoutMs - clock.now()) : timeoutMs
      if (releaseMs > 0) await releaseOwn(core, queue, owner, { timeoutMs: releaseMs, signal })
      if (isPastDeadline) throw error
      await pause(core.context, backoffMs(attempt, 0, prng), signal)
    }
  }
}

/** Starts the keep-alives. After a long wait the remaining TTL is unknown, so an immediate keep-alive resets it. */
async function held(core: ClientCore, facts: GrantedLease & { readonly token: number }): Promise<HeldLock> {
  const { token, lease, ttlMs } = facts
  const { clock } = core.context
  let { sentAtMs } = facts
  if (clock.now() - sentAtMs > ttlMs / 3) {
    sentAtMs = clock.now()
    try {
      await keepAlive(core, lease, { timeoutMs: Math.max(1, Math.min(core.timeoutMs, Math.floor(ttlMs))) })
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'LEASE_NOT_FOUND') throw error
      // The lock expired before it was returned to the caller. This error causes another attempt.
      throw new ClientError('LEASE_NOT_FOUND', 'the lock expired before the response arrived; use a longer ttlMs', {
        outcome: 'unknown',
        retryable: true,
        cause: error,
      })
    }
  }
  return { token, lease: heldLease(core, { ...facts, sentAtMs }) }
}

const pathOf = ({ kind, name }: Queue): string => `/v1/${kind === 'lock' ? 'locks' : 'elections'}/${nameTarget(name)}`

interface LockFacts {
  readonly ttlMs: number
  readonly waitMs: number
  readonly owner: string
  readonly timeoutMs: number
  readonly value: Uint8Array | undefined
}

function lockRequest(queue: Queue, facts: LockFacts): ClientRequest<{ token: number; lease: string }> {
  const { ttlMs, waitMs, owner, timeoutMs, value } = facts
  const body = { ttl: `${ttlMs}ms`, wait: `${waitMs}ms`, owner, ...(value === undefined ? {} : valueField(value)) }
  return {
    name: queue.kind === 'lock' ? 'lock' : 'campaign',
    kind: 'write',
    method: 'POST',
    path: pathOf(queue),
    // `timeout` limits the time to join the queue. `wait`, in the body, limits the time spent in it.
    query: [`timeout=${timeoutMs}ms`],
    headers: { 'content-type': 'application/json' },
    body: () => Buffer.from(JSON.stringify(body)),
    takesTimeout: false,
    isApart: true,
    parse: (response) => {
      const { token, lease } = successfulJson(response)
      if (!isCount(token) || typeof lease !== 'string')
        throw unexpected(response, 'the body has no "token" or no "lease"')
      return { token, lease }
    },
  }
}

/** Encodes a value as a JSON field: text if it is valid UTF-8, and base64url otherwise. */
function valueField(value: Uint8Array): { value: string } | { value64: string } {
  try {
    return { value: decodeText(value) }
  } catch {
    return { value64: asBuffer(value).toString('base64url') }
  }
}

/** The holder of a lock, or one of its waiters. */
export interface LockPlace {
  /** The fencing token. */
  readonly token: number
  /** The request's `owner` option, followed by `/` and a random ID. */
  readonly owner: string
  /** ID of the lease that holds this queue position. */
  readonly lease: string
}

export interface LockInfo {
  /** Undefined if the lock is free. */
  readonly holder: LockPlace | undefined
  /** The waiters, starting with the next holder. */
  readonly queue: readonly LockPlace[]
}

export const lockInfoRequest = (name: Key): ClientRequest<LockInfo> =>
  readRequest('lock', pathOf({ kind: 'lock', name }), (response) => {
    const { holder, queue } = successfulJson(response)
    if (!Array.isArray(queue)) throw unexpected(response, 'the body has no "queue"')
    const waiter = (value: unknown): LockPlace => waiterOf(value) ?? rejectWaiter(response)
    return { holder: holder === null ? undefined : waiter(holder), queue: (queue as unknown[]).map(waiter) }
  })

const rejectWaiter = (response: TransportResponse): never => {
  throw unexpected(response, 'a queue entry lacks a field')
}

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
    return JSON.parse(this.text()) as unknown
  }
}

export const leaderRequest = (name: Key): ClientRequest<Leader | undefined> =>
  readRequest('election', pathOf({ kind: 'election', name }), (response) => {
    const { leader } = successfulJson(response)
    return leader === null ? undefined : (leaderOf(leader) ?? rejectWaiter(response))
  })

function waiterOf(value: unknown): LockPlace | undefined {
  if (!isObject(value)) return undefined
  const { token, owner, lease } = value
  if (!isCount(token) || typeof owner !== 'string' || typeof lease !== 'string') return undefined
  return { token, owner, lease }
}

export function leaderOf(value: unknown): Leader | undefined {
  const waiter = waiterOf(value)
  const proclaimed = isObject(value) ? valueOfJson(value) : undefined
  return waiter === undefined || proclaimed === undefined ? undefined : new ElectionLeader(waiter, proclaimed)
}

/**
 * Releases the queue position of an attempt whose response was lost. If that fails, the position expires after its TTL.
 */
async function releaseOwn(core: ClientCore, queue: Queue, owner: string, options: CallOptions): Promise<void> {
  try {
    const waiters =
      queue.kind === 'lock' ? await lockWaiters(core, queue.name, options) : await leaders(core, queue.name, options)
    for (const waiter of waiters) if (waiter.owner === owner) await unlock(core, queue, waiter.token, options)
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
  }
}

async function lockWaiters(core: ClientCore, name: Key, options: CallOptions): Promise<readonly LockPlace[]> {
  const { holder, queue } = await core.run(lockInfoRequest(name), options)
  return holder === undefined ? queue : [holder, ...queue]
}

async function leaders(core: ClientCore, name: Key, options: CallOptions): Promise<readonly Leader[]> {
  const leader = await core.run(leaderRequest(name), options)
  return leader === undefined ? [] : [leader]
}

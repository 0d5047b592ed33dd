// Leases with automatic keep-alives. The client considers a lease lost once 90% of its TTL has passed since the last
// successful request was sent, so the lease's signal is aborted before the store can expire it.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { ClientError, argumentError } from '../values/client-error.ts'
import { unexpectedResultError } from '../values/result-errors.ts'
import type { AcceptedResult, ClientCore } from '../core.ts'
import type { ClientClock, RoutineTimer } from '../network/transport.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { CallOptions } from '../values/options.ts'
import { randomId } from '../values/random-id.ts'

export interface LeaseOptions extends CallOptions {
  /** TTL in milliseconds. The lease expires if it is not renewed within this time. */
  readonly ttlMs: number
}

const KEEP_ALIVE = {
  /** Maximum interval between keep-alives. It prevents timer overflow and ensures that a lost lease is detected. */
  everyMsMax: 600_000,
  /** Bounds on the delay after a failed keep-alive, which is 5% of the TTL. */
  againMsMin: 50,
  againMsMax: 1_000,
} as const

/**
 * A lease. Its keys are deleted when it expires or is revoked. The client keeps it alive until `revoke` is called. If
 * the client is closed first, the lease expires after its TTL.
 */
export class Lease {
  readonly id: string
  /** TTL in milliseconds. */
  readonly ttlMs: number
  readonly #core: ClientCore
  readonly #controller = new AbortController()
  readonly #unregister: () => void
  /** The time after which the lease is considered lost. */
  #expiresMs: number
  #expiry: { cancel(): void } | undefined
  #renewal: { cancel(): void } | undefined

  /** `sentAtMs` is when the request that granted or renewed the lease was sent. */
  constructor(core: ClientCore, id: string, ttlMs: number, sentAtMs: number) {
    this.#core = core
    this.id = id
    this.ttlMs = ttlMs
    this.#expiresMs = sentAtMs + ttlMs * 0.9
    this.#unregister = core.register({
      close: () => this.#end('the client was closed; the lease will expire after its TTL'),
    })
    this.#scheduleExpiry()
    this.#scheduleRenewal(sentAtMs + Math.min(ttlMs / 3, KEEP_ALIVE.everyMsMax), { renews: this.id })
  }

  /**
   * This signal is aborted when the lease is revoked or may have been lost. It is aborted before the store can expire
   * the lease.
   */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Milliseconds until `signal` is aborted if no further keep-alive succeeds. 0 if the lease is lost. */
  get remainingMs(): number {
    return this.signal.aborted ? 0 : Math.max(0, this.#expiresMs - this.#core.context.clock.now())
  }

  /** Revokes the lease and atomically deletes its keys. Succeeds even if the lease no longer exists. */
  async revoke(options: CallOptions = {}): Promise<void> {
    this.#end('the lease was revoked')
    try {
      await this.#core.write({ op: 'lease-revoke', lease: this.id }, { ...options, name: 'revoke', isRepeatable: true })
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'LEASE_NOT_FOUND') throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.revoke()
  }

  /** Stops the keep-alives without notifying the store. */
  abandon(why: string): void {
    this.#end(why)
  }

  /** Schedules the local expiry. If a response took longer than the TTL, the lease expires immediately. */
  #scheduleExpiry(): void {
    const { clock } = this.#core.context
    this.#expiry?.cancel()
    const leftMs = this.#expiresMs - clock.now()
    if (leftMs <= 0) return this.#end('the lease could not be renewed in time')
    this.#expiry = whileHeld(
      clock,
      Math.min(leftMs, KEEP_ALIVE.everyMsMax),
      () => this.#scheduleExpiry(),
      'liveness-check',
    )
  }

  #scheduleRenewal(atMs: number, routine?: RoutineTimer): void {
    if (this.signal.aborted) return
    const { clock } = this.#core.context
    this.#renewal?.cancel()
    this.#renewal = whileHeld(clock, Math.max(0, atMs - clock.now()), () => void this.#renew(), routine)
  }

  async #renew(): Promise<void> {
    const { clock } = this.#core.context
    const sentAtMs = clock.now()
    const timeoutMs = Math.max(1, Math.min(WIRE_LIMITS.timeoutMsMax, Math.floor(this.#expiresMs - sentAtMs)))
    try {
      const result = await keepAlive(this.#core, this.id, { timeoutMs, signal: this.signal })
      this.#expiresMs = Math.max(this.#expiresMs, sentAtMs + result.ttlMs * 0.9)
      if (this.signal.aborted) return
      this.#scheduleExpiry()
      this.#scheduleRenewal(sentAtMs + Math.min(result.ttlMs / 3, KEEP_ALIVE.everyMsMax), { renews: this.id })
    } catch (error) {
      if (this.signal.aborted) return
      if (!(error instanceof ClientError)) throw error
      if (error.code === 'LEASE_NOT_FOUND') this.#end('the lease no longer exists', error)
      else
        this.#scheduleRenewal(
          clock.now() + Math.min(KEEP_ALIVE.againMsMax, Math.max(KEEP_ALIVE.againMsMin, this.ttlMs / 20)),
        )
    }
  }

  #end(why: string, cause?: ClientError): void {
    if (this.signal.aborted) return
    this.#expiry?.cancel()
    this.#renewal?.cancel()
    this.#unregister()
    const facts = { outcome: 'not-applied', retryable: false, cause } as const
    this.#controller.abort(new ClientError('LEASE_NOT_FOUND', why, facts))
  }
}

const whileHeld = (clock: ClientClock, ...timer: Parameters<ClientClock['after']>): { cancel(): void } =>
  clock.whileHeld?.(...timer) ?? clock.after(...timer)

/** Grants a lease. The client chooses the ID, so that the store can recognize a retry. */
export async function grantLease(core: ClientCore, options: LeaseOptions): Promise<Lease> {
  checkOptions(options, ALLOWED.lease)
  const { ttlMs } = options
  if (ttlMs === undefined) throw argumentError('BAD_PARAMETER', 'the option ttlMs is required for a lease')
  const releaseSlot = core.register({ close: () => {} })
  try {
    const { lease, sentAtMs } = await grant(core, { ...options, ttlMs })
    return heldLease(core, { lease, ttlMs, sentAtMs, releaseSlot })
  } finally {
    releaseSlot()
  }
}

async function grant(core: ClientCore, options: LeaseOptions): Promise<{ lease: string; sentAtMs: number }> {
  const { ttlMs, timeoutMs, signal } = options
  for (;;) {
    const lease = randomId(core.prng)
    const sentAtMs = core.context.clock.now()
    try {
      await core.write({ op: 'lease-grant', lease, ttlMs }, { name: 'lease', isRepeatable: true, timeoutMs, signal })
    } catch (error) {
      // After a retry, the conflict is with our own earlier attempt. On the first attempt, another client has this ID,
      // so pick a new one.
      if (!(error instanceof ClientError) || error.code !== 'CONFLICT') throw error
      if (error.attempts === 1) continue
    }
    return { lease, sentAtMs }
  }
}

export interface GrantedLease {
  readonly lease: string
  readonly ttlMs: number
  readonly sentAtMs: number
  /** Releases the resource slot that was reserved for the request. The lease registers its own. */
  readonly releaseSlot: () => void
}

/** Creates the Lease for a successful grant. Throws LEASE_NOT_FOUND if the response took longer than the TTL. */
export function heldLease(core: ClientCore, { lease: id, ttlMs, sentAtMs, releaseSlot }: GrantedLease): Lease {
  releaseSlot()
  const lease = new Lease(core, id, ttlMs, sentAtMs)
  if (!lease.signal.aborted) return lease
  throw new ClientError('LEASE_NOT_FOUND', 'the lease expired before the response arrived; use a longer ttlMs', {
    outcome: 'unknown',
    retryable: true,
  })
}

/**
 * Renews a lease. Keep-alives are idempotent, so they need no session. They bypass the call queue, where the lease
 * could expire.
 */
export async function keepAlive(
  core: ClientCore,
  lease: string,
  options: CallOptions,
): Promise<Extract<AcceptedResult, { kind: 'lease' }>> {
  const result = await core.write(
    { op: 'lease-keep-alive', lease },
    { ...options, name: 'keepAlive', isRepeatable: true, isUrgent: true },
  )
  if (result.kind !== 'lease') throw unexpectedResultError('keepAlive', result)
  return result
}

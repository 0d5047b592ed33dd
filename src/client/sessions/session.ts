// Assigns sequence numbers to a client's writes. The store keeps the result for each number until the client
// acknowledges it, and returns that result for a retry instead of applying the write again (Ongaro's Raft dissertation,
// section 6.3).
import { assert } from '../../lib/assert.ts'
import type { SessionId } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { StoreIdentity } from '../../api/store-identity.ts'
import { SYSTEM_CLOCK, type ClientClock } from '../connection/transport.ts'

export const SESSION = {
  /** The store expires a session after this much idle time. */
  ttlMs: 300_000,
  /** The TTL of a client's first session. It is short, because many clients write once and are never closed. */
  firstTtlMs: 80_000,
  /** Maximum gap between the lowest unresolved sequence number and the next one, for ordinary writes. */
  windowMax: 900,
  /** The same for requests to join a queue, which busy writers must not starve. The store keeps this many results. */
  reserveMax: 1_000,
} as const

/**
 * How long a session takes new writes after its last use. Even a write with the longest timeout then ends before the
 * session expires. A tenth of the TTL allows for the difference between the clocks.
 */
const usableMsOf = (ttlMs: number): number => 0.9 * ttlMs - WIRE_LIMITS.timeoutMsMax

/** Unlike the monotonic clock, this time continues while the machine sleeps. */
export const wallMsOf = (clock: ClientClock): number =>
  clock === SYSTEM_CLOCK ? Date.now() : (clock.wallMs?.() ?? clock.now())

export class ClientSession {
  readonly id: SessionId
  /** Sessions do not survive a restore, so a write in this session cannot be applied in any other store. */
  readonly store: StoreIdentity | undefined
  /** The lowest unresolved number, or the next number if there is none. */
  #lowest = 1
  /** Resolved numbers above `#lowest`. The set stays small, because most responses arrive in order. */
  readonly #resolvedAbove = new Set<number>()
  #next = 1
  #advanced: PromiseWithResolvers<void> | undefined
  readonly #ttlMs: number
  /** When the last successful request was sent. The store counts the TTL from a later time. */
  #usedAtMs: number
  /** From this time, the client has proved to be long-lived, and deserves a session with the full TTL. */
  readonly #outgrownAtMs: number

  constructor(id: SessionId, ttlMs: number, openedAtMs: number, store?: StoreIdentity) {
    this.id = id
    this.store = store
    this.#ttlMs = ttlMs
    this.#usedAtMs = openedAtMs
    this.#outgrownAtMs = ttlMs < SESSION.ttlMs ? openedAtMs + usableMsOf(ttlMs) : Infinity
  }

  /** Whether new writes may get numbers. An outgrown session continues until no write depends on it. */
  isUsable(nowMs: number): boolean {
    return nowMs < this.#usedAtMs + usableMsOf(this.#ttlMs) && (nowMs < this.#outgrownAtMs || !this.isIdle)
  }

  hasExpired(nowMs: number): boolean {
    return nowMs >= this.#usedAtMs + this.#ttlMs
  }

  /** Records a response to a request that was sent in this session at `sentAtMs`. */
  used(sentAtMs: number): void {
    this.#usedAtMs = Math.max(this.#usedAtMs, sentAtMs)
  }

  /** Counts idle time that the monotonic clock has missed. It is only an estimate, so it never proves an expiry. */
  slept(ms: number): void {
    this.#usedAtMs -= Math.min(ms, usableMsOf(this.#ttlMs))
  }

  /** Whether all numbers are resolved. */
  get isIdle(): boolean {
    return this.#lowest === this.#next
  }

  get hasCapacity(): boolean {
    return this.#next - this.#lowest < SESSION.windowMax
  }

  get hasReserve(): boolean {
    return this.#next - this.#lowest < SESSION.reserveMax
  }

  /** Resolves when the lowest unresolved number is resolved. */
  whenAdvanced(): Promise<void> {
    return (this.#advanced ??= Promise.withResolvers<void>()).promise
  }

  get acknowledgedBelow(): number {
    return this.#lowest
  }

  /** Allocates the next sequence number. */
  take(): number {
    assert(this.hasReserve, 'the session has too many unresolved numbers')
    return this.#next++
  }

  /** Marks a write as settled, so that it will not be retried. Call it once per sequence number. */
  resolve(sequence: number): void {
    const above = this.#resolvedAbove
    if (sequence !== this.#lowest) {
      above.add(sequence)
      return
    }
    this.#lowest++
    while (above.size > 0 && above.delete(this.#lowest)) this.#lowest++
    this.#advanced?.resolve()
    this.#advanced = undefined
  }
}

// Assigns sequence numbers to a client's writes. The store keeps the result for each number until the client
// acknowledges it, and returns that result for a retry instead of applying the write again (Ongaro's Raft dissertation,
// section 6.3).
import { assert } from '../../lib/assert.ts'
import type { SessionId } from '../../api/commands.ts'
import type { StoreIdentity } from '../../api/store-identity.ts'

export const SESSION = {
  /** The store expires a session after this much idle time. */
  ttlMs: 300_000,
  /**
   * How long the client keeps using a session after sending the last successful request. It is 90% of the TTL minus the
   * maximum write timeout, so every write finishes before its session expires.
   */
  usableMs: 210_000,
  /**
   * Maximum gap between the lowest unresolved sequence number and the next one. The store keeps 1,000 results per
   * session.
   */
  windowMax: 900,
} as const

export class ClientSession {
  readonly id: SessionId
  /** Sessions do not survive a restore, so a write in this session cannot be applied in any other store. */
  readonly store: StoreIdentity | undefined
  /** The lowest unresolved number, or the next number if there is none. */
  #lowest = 1
  /** Resolved numbers above `#lowest`. The set stays small, because most responses arrive in order. */
  readonly #resolvedAbove = new Set<number>()
  #next = 1
  #usableUntilMs: number

  constructor(id: SessionId, usedAtMs: number, store?: StoreIdentity) {
    this.id = id
    this.store = store
    this.#usableUntilMs = usedAtMs + SESSION.usableMs
  }

  isUsable(nowMs: number): boolean {
    return nowMs < this.#usableUntilMs
  }

  /** Records a response to a request that was sent in this session at `sentAtMs`. */
  used(sentAtMs: number): void {
    this.#usableUntilMs = Math.max(this.#usableUntilMs, sentAtMs + SESSION.usableMs)
  }

  get hasCapacity(): boolean {
    return this.#next - this.#lowest < SESSION.windowMax
  }

  get acknowledgedBelow(): number {
    return this.#lowest
  }

  /** Allocates the next sequence number. */
  take(): number {
    assert(this.hasCapacity, 'the session has too many unresolved numbers')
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
  }
}

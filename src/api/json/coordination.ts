// The response bodies that describe leases, locks and elections.
import { WIRE_LIMITS } from '../limits.ts'
import { pageFields, valueFields } from './entries.ts'
import { count, leaseId, list, object, optional, orNull, refined, text, type Infer } from './shape.ts'

export interface LeaseSummary extends Infer<typeof leaseSummary> {}
const leaseSummary = object({
  /** 16 hexadecimal digits. */
  id: leaseId,
  /** The granted TTL in milliseconds. */
  ttlMs: count,
  /** Milliseconds until the lease expires unless it is renewed, according to the node. */
  remainingMs: count,
  /** Number of keys attached to the lease. */
  keyCount: count,
  /** The account that owns the lease, if any. */
  account: optional(text),
})

export const LeaseInfoAnswer = object({
  ...leaseSummary.properties,
  keys: list(text),
  /** The keys that are not valid UTF-8, in base64url. */
  keys64: optional(list(text)),
})

export const LeasesAnswer = object({
  /** Ordered by id. */
  leases: list<LeaseSummary>(leaseSummary),
  ...pageFields,
})

/** The holder of a lock, or one of its waiters. */
export interface LockPlace extends Infer<typeof waiter> {}
export const waiter = object({
  /**
   * The fencing token, which is higher than all earlier ones. A waiter that loses its turn gets a new token when it
   * moves to the end of the queue.
   */
  token: refined(count, { minimum: 1 }),
  /** The `owner` given in the lock request. The TypeScript client appends `/` and a random ID. */
  owner: refined(text, { maxLength: WIRE_LIMITS.ownerBytesMax }),
  /** ID of the lease that holds this queue position. */
  lease: leaseId,
})

export const nameFields = { name: optional(text), name64: optional(text) }

export const LockInfoAnswer = object({
  ...nameFields,
  holder: orNull<LockPlace>(waiter),
  queue: list<LockPlace>(waiter),
})

export const electionLeader = object({ ...waiter.properties, ...valueFields })

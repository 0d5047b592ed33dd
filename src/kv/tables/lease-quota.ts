// Counts leases and their keys by class, and decides whether there is room for more. All classes share one limit. From
// cluster version 6, each class except `ttl` also has a reserve that the other classes cannot use, so that keys with a
// TTL cannot prevent clients from acquiring locks.
import { SINCE } from '../../api/replay-rules.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import type { LeaseFields } from './rows.ts'

/**
 * The classes of leases, most urgent first. `lock` and `election` leases belong to a queue entry. `short` and `long`
 * leases were granted to a client; etcd's locks and the client's semaphores use short ones. A `ttl` lease belongs to a
 * key with a time to live.
 */
export const LEASE_CLASSES = ['lock', 'election', 'short', 'long', 'ttl'] as const
export type LeaseClass = (typeof LEASE_CLASSES)[number]

/** The class of a lease that does not belong to a lock or an election. */
export function classOf({ isPrivate, ttlMs }: Pick<LeaseFields, 'isPrivate' | 'ttlMs'>): LeaseClass {
  if (isPrivate) return 'ttl'
  return ttlMs <= KV_LIMITS.shortLeaseMsMax ? 'short' : 'long'
}

export const perClass = <T>(create: () => T): Record<LeaseClass, T> =>
  Object.fromEntries(LEASE_CLASSES.map((name) => [name, create()])) as Record<LeaseClass, T>

/** Memory of a lease, and of an attached key without its name. */
const LEASE_BYTES = 500
const KEY_BYTES = 90

class Usage {
  leases = 0
  keys = 0
  keyBytes = 0
}

export class LeaseQuota {
  readonly #total = new Usage()
  readonly #byClass = perClass(() => new Usage())

  countLease(leaseClass: LeaseClass, change: 1 | -1): void {
    this.#total.leases += change
    this.#byClass[leaseClass].leases += change
  }

  countKey(leaseClass: LeaseClass, key: KeyString, change: 1 | -1): void {
    const own = this.#byClass[leaseClass]
    this.#total.keys += change
    this.#total.keyBytes += change * key.length
    own.keys += change
    own.keyBytes += change * key.length
  }

  /** The approximate memory of the leases and keys of one class, or of all classes. */
  memoryBytes(leaseClass?: LeaseClass): number {
    const { leases, keys, keyBytes } = leaseClass === undefined ? this.#total : this.#byClass[leaseClass]
    return leases * LEASE_BYTES + keys * KEY_BYTES + keyBytes
  }

  admitsLease(leaseClass: LeaseClass, clusterVersion: number): boolean {
    if (this.#total.leases < KV_LIMITS.leasesMax) return true
    return hasReserve(leaseClass, clusterVersion) && this.#byClass[leaseClass].leases < KV_LIMITS.reservedLeases
  }

  /**
   * Whether a key that has no lease may be attached to one. The first key of a lease is exempt from the limit on the
   * number of keys, because the limit on leases already bounds the number of first keys.
   */
  admitsKey(leaseClass: LeaseClass, isFirst: boolean, clusterVersion: number): boolean {
    const { keys, keyBytes } = this.#total
    if (clusterVersion < SINCE.leaseReserves) return keys < KV_LIMITS.attachedKeysMax
    if (keyBytes < KV_LIMITS.attachedBytesMax && (isFirst || keys < KV_LIMITS.attachedKeysMax)) return true
    const own = this.#byClass[leaseClass]
    return (
      hasReserve(leaseClass, clusterVersion) &&
      own.keys < KV_LIMITS.reservedLeases &&
      own.keyBytes < KV_LIMITS.reservedKeyBytes
    )
  }
}

const hasReserve = (leaseClass: LeaseClass, clusterVersion: number): boolean =>
  clusterVersion >= SINCE.leaseReserves && leaseClass !== 'ttl'

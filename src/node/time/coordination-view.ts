// Presents leases and locks to callers. The remaining time of a lease is an estimate, from which clients also judge
// whether a waiter is silent. Log entries alone decide what expires.
import type { LeaseId } from '../../api/commands.ts'
import type { CoordinationState } from '../../kv/index.ts'
import type { NodeLeaseInfo, NodeLeaseSummary, CoordinationView } from '../facade.ts'

type Lease = NonNullable<ReturnType<CoordinationState['lease']>>

/** Omits the keys, because sorting those of every lease would block the event loop. */
const summaryOf = ({ lease, account, ttlMs, expiresAtMs, keyCount }: Lease, timeMs: number): NodeLeaseSummary => ({
  lease,
  account,
  ttlMs,
  remainingMs: remaining(expiresAtMs, timeMs),
  keyCount,
})

const infoOf = ({ lease, account, ttlMs, expiresAtMs, keys }: Lease, timeMs: number): NodeLeaseInfo => ({
  lease,
  account,
  ttlMs,
  remainingMs: remaining(expiresAtMs, timeMs),
  keys,
})

const remaining = (expiresAtMs: number, timeMs: number): number => Math.max(0, expiresAtMs - timeMs)

export function remainingOf(coordination: CoordinationState, lease: LeaseId, timeMs: number): number | undefined {
  const found = coordination.lease(lease)
  return found && remaining(found.expiresAtMs, timeMs)
}

export function coordinationView(coordination: CoordinationState, timeMs: number): CoordinationView {
  return {
    leases: (after, max, account) => coordination.leases(after, max, account).map((lease) => summaryOf(lease, timeMs)),
    lease: (id) => {
      const lease = coordination.lease(id)
      return lease && infoOf(lease, timeMs)
    },
    lock: (kind, name) => coordination.lock(kind, name),
    heldLocks: (after, max, matches) =>
      coordination.heldLocks(after, max, matches).map(({ kind, name, holder, waiting }) => ({
        kind,
        name,
        holder,
        waiting,
        remainingMs: remainingOf(coordination, holder.lease, timeMs) ?? 0,
      })),
  }
}

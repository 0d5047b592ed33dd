// Presents leases and locks to callers. The remaining time of a lease is an estimate, from which clients also judge
// whether a waiter is silent. Log entries alone decide what expires.
import type { ClientCommand, LeaseId } from '../../api/commands.ts'
import { SINCE } from '../../api/replay-rules.ts'
import type { CoordinationState } from '../../kv/index.ts'
import { expiryOf } from '../../kv/tables/timer-rows.ts'
import type { HeldLockState, LeaseFilter, LiveQueueEntry, KeyTimer } from '../../kv/types.ts'
import type { AbandonedLock, NodeLeaseInfo, NodeLeaseSummary, CoordinationView, LockSummary } from '../facade.ts'
import { possibleChains } from './lock-chains.ts'
import type { LockTimes } from './lock-times.ts'

const LISTED_WAITERS = 3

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

const leaseOfTimer = (lease: LeaseId, timer: KeyTimer, { timerTotals }: CoordinationState): Lease => ({
  lease,
  account: timer.account,
  ttlMs: timer.ttlMs,
  expiresAtMs: expiryOf(timer, timerTotals),
  keyCount: 1,
  keys: [timer.key],
})

const remaining = (expiresAtMs: number, timeMs: number): number => Math.max(0, expiresAtMs - timeMs)

export function remainingOf(
  coordination: CoordinationState,
  lease: LeaseId,
  timeMs: number,
  expiresAtMs = coordination.lease(lease)?.expiresAtMs,
): number | undefined {
  return expiresAtMs === undefined ? undefined : remaining(expiresAtMs, timeMs)
}

export interface InspectedState {
  readonly coordination: CoordinationState
  readonly clusterVersion: number
  readonly timeMs: number
  readonly times: LockTimes
  /** The timer that was read for this inspection. */
  readonly timer: KeyTimer | undefined
}

export function coordinationView({
  coordination,
  clusterVersion,
  timeMs,
  times,
  timer,
}: InspectedState): CoordinationView {
  // The leases of short TTLs are omitted along with the timers, so that a listing does not depend on the TTL.
  const listsTtls = clusterVersion < SINCE.timers
  const isListed =
    (account: string | undefined): LeaseFilter =>
    (lease) =>
      (listsTtls || !lease.isPrivate) && (account === undefined || lease.account === account || lease.account === '')
  return {
    leases: (after, max, account) =>
      coordination.leases(after, max, isListed(account)).map((lease) => summaryOf(lease, timeMs)),
    lease: (id) => {
      const lease = coordination.lease(id) ?? (timer && leaseOfTimer(id, timer, coordination))
      return lease && infoOf(lease, timeMs)
    },
    lock: (kind, name) => coordination.lock(kind, name),
    heldLocks: (after, max, matches) =>
      summariesOf(coordination.heldLocks(after, max, matches), coordination, timeMs, times),
  }
}

function summariesOf(
  locks: readonly HeldLockState[],
  coordination: CoordinationState,
  timeMs: number,
  times: LockTimes,
): LockSummary[] {
  const ageOf = (atMs: number): number => Math.max(0, Math.floor(timeMs - atMs))
  const waitedMs = (entry: LiveQueueEntry): number => ageOf(times.joinedAtMs(entry))
  const chains = possibleChains([...coordination.liveQueues()], waitedMs)
  return locks.map((lock) => {
    const { kind, name, holder, waiting } = lock
    const [head, ...waiters] = coordination.liveQueue(kind, name).slice(0, 1 + LISTED_WAITERS)
    const awaited = chains.get(holder.token)
    return {
      kind,
      name,
      holder,
      account: head!.lease.account,
      heldMs: ageOf(times.heldSinceMs(lock)),
      waiting,
      waiters: waiters.map((waiter) => {
        const { token, lease, owner } = waiter
        return { token, lease: lease.id, owner, account: lease.account, waitedMs: waitedMs(waiter) }
      }),
      possiblyWaitsFor: awaited && { name: awaited.name, waitedMs: waitedMs(awaited) },
      remainingMs: remainingOf(coordination, holder.lease, timeMs) ?? 0,
    }
  })
}

/** The lock whose queue a waiter leaves with this command, if any. */
export function abandonedLockOf(coordination: CoordinationState, command: ClientCommand): AbandonedLock | undefined {
  const entry =
    command.op === 'lease-revoke'
      ? coordination.liveEntryOf(command.lease)
      : command.op === 'unlock'
        ? coordination.liveQueue(command.kind, command.name).find(({ token }) => token === command.token)
        : undefined
  if (entry?.kind !== 'lock') return undefined
  const [holder] = coordination.liveQueue('lock', entry.name)
  return holder === entry ? undefined : { name: entry.name, holder: holder?.owner }
}

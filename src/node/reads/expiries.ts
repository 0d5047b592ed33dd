// Decides when the entries of a read expire, and which of them it must omit. From cluster version 11, a key is gone
// once the applied state has reached the expiry of its timer, however late its deletion is.
//
// Timers have no history, so the timer of an entry may be gone by the time that it is looked up. For example, the
// second page of a listing at revision 7 finds `a` and `b` with timers that no longer exist:
//
//   revision 8   `a` is written with a new TTL   `a` has existed all along, so the page has it, with the new expiry
//   revision 9   `b` expires                     the page omits `b`, which may have been overdue at revision 7
import { callNode } from '../../api/call-node.ts'
import type { KeyEntry } from '../../api/command-results.ts'
import { QuorateError } from '../../api/errors.ts'
import { SINCE } from '../../api/replay-rules.ts'
import { expiryOf, timerNumberOf } from '../../kv/tables/timer-rows.ts'
import type { KeyRecord, KvMeta } from '../../kv/types.ts'
import { shuttingDown, stateUnreadable } from '../errors.ts'
import type { LatestRecord } from '../ports.ts'
import { nextTimerMs } from '../state-ports.ts'
import { readTimers, type TimerPort } from './timers.ts'

export type ExpiringEntry = Pick<KeyEntry, 'key' | 'lease' | 'createRevision' | 'modRevision'> & {
  expiresAtMs?: number | undefined
}

type ExpiredEntries = ReadonlySet<ExpiringEntry>

/** How often a read follows a key whose lease keeps changing. After that, it reports a remaining time of 0. */
const FOLLOWS_MAX = 4
/** A listing must outpace the deletion of a backlog. The limit is for memory, because each read can return a value. */
const FOLLOWED_TOGETHER = 16

/** A timer is overdue if it expires at or before this cluster time. */
export const overdueThroughMs = ({ clusterVersion, clusterTimeMs }: KvMeta): number =>
  clusterVersion >= SINCE.overdueKeys ? clusterTimeMs : -Infinity

/** False if no key is overdue in the current state. It needs no read. */
export const mayHaveOverdueKeys = ({ coordination, store }: TimerPort): boolean =>
  nextTimerMs(coordination, store) <= overdueThroughMs(store.meta)

/**
 * Sets `expiresAtMs` in the entries that have a lease, and passes on those that have expired. Calls back synchronously
 * if their leases and timers are in memory.
 */
export function addExpiries(
  port: TimerPort,
  entries: readonly ExpiringEntry[],
  done: (outcome: ExpiredEntries | QuorateError) => void,
  followsLeft = FOLLOWS_MAX,
): void {
  // The time is taken before the timers. A later time could be past an expiry that a renewal has since postponed.
  const throughMs = overdueThroughMs(port.store.meta)
  const leased = entries.filter(({ lease }) => lease !== '')
  if (leased.length === 0) return done(new Set())
  const { timerTotals } = port.coordination
  const numbers = leased.map(({ lease }) => timerNumberOf(lease, timerTotals.lastNumber))
  readTimers(
    port,
    numbers.filter((number) => number !== undefined),
    (timers) => {
      if (timers instanceof QuorateError) return done(timers)
      const expired = new Set<ExpiringEntry>()
      const changed: ExpiringEntry[] = []
      let next = 0
      for (const [nth, entry] of leased.entries()) {
        const timer = numbers[nth] === undefined ? undefined : timers[next++]
        entry.expiresAtMs = timer ? expiryOf(timer, timerTotals) : port.coordination.lease(entry.lease)?.expiresAtMs
        if (entry.expiresAtMs === undefined) changed.push(Object.assign(entry, { expiresAtMs: 0 }))
        else if (timer !== undefined && entry.expiresAtMs <= throughMs) expired.add(entry)
      }
      if (changed.length === 0 || followsLeft === 0) return done(expired)
      const onError = (error: unknown): void => done(error instanceof QuorateError ? error : stateUnreadable(error))
      // oxlint-disable-next-line promise/no-callback-in-promise -- the common case must call back synchronously
      void followChanges(port, changed, expired, followsLeft - 1).then(done, onError)
    },
  )
}

/** `addExpiries` as a promise. */
export const findExpired = (
  port: TimerPort,
  entries: readonly ExpiringEntry[],
  followsLeft?: number,
): Promise<ExpiredEntries> => callNode((done) => addExpiries(port, entries, done, followsLeft))

/** Decides about entries whose leases are gone, from what has become of their keys. Adds to `expired`. */
async function followChanges(
  port: TimerPort,
  entries: readonly ExpiringEntry[],
  expired: Set<ExpiringEntry>,
  followsLeft: number,
): Promise<ExpiredEntries> {
  const follow = async (entry: ExpiringEntry): Promise<void> => {
    const { store } = port
    // The store reports its own failure through `onFailure`. It also closes when a snapshot replaces it.
    const check = (): Promise<boolean> => hasExpired(port, entry, followsLeft)
    if (await check().catch((error: unknown) => (store === port.store ? Promise.reject(error) : check())))
      expired.add(entry)
  }
  for (let from = 0; from < entries.length; from += FOLLOWED_TOGETHER)
    await Promise.all(entries.slice(from, from + FOLLOWED_TOGETHER).map(follow))
  return expired
}

/** If the key still exists and has a lease, the entry gets the expiry of that lease. */
async function hasExpired(port: TimerPort, entry: ExpiringEntry, followsLeft: number): Promise<boolean> {
  const latest = await new Promise<LatestRecord>((resolve, reject) => {
    port.betweenEntries((isComplete) => {
      if (!isComplete) return reject(shuttingDown())
      port.store.read(entry.key, (found) => (found instanceof Error ? reject(found) : resolve(found)))
    })
  })
  if (latest !== undefined && isVersionOf(entry, latest)) {
    const { key, createRevision, lease, at } = latest
    const current: ExpiringEntry = { key, createRevision, lease, modRevision: at.revision }
    // The lease may be the same, if the first lookup ran in the middle of an entry that moved it to the disk.
    const isExpired = (await findExpired(port, [current], followsLeft)).size > 0
    entry.expiresAtMs = current.expiresAtMs ?? 0
    return isExpired
  }
  if (port.store.meta.clusterVersion < SINCE.overdueKeys || timerNumberOf(entry.lease) === undefined) return false
  // Only an expiry leaves a tombstone with a lease, and no trace after a compaction.
  return (await deletionOf(port, entry, latest))?.lease !== ''
}

const isVersionOf = (entry: ExpiringEntry, record: KeyRecord): boolean =>
  record.value !== undefined && record.createRevision === entry.createRevision

/** Searches the key's later changes for the first deletion. Returns undefined if they have been compacted. */
async function deletionOf({ store }: TimerPort, entry: ExpiringEntry, latest: LatestRecord): Promise<LatestRecord> {
  let later = latest
  while (later?.predecessor !== undefined && later.predecessor.revision > entry.modRevision) {
    const { skip, predecessor } = later
    const skipped = skip !== undefined && skip.revision > entry.modRevision ? await store.recordAt(skip) : undefined
    const earlier = skipped !== undefined && !isVersionOf(entry, skipped) ? skipped : await store.recordAt(predecessor)
    if (earlier !== undefined && isVersionOf(entry, earlier)) break
    later = earlier
  }
  return later
}

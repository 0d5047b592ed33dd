// Decides which keys a read may omit, and which it must omit, because they have expired.
//
// A key expires in the first entry whose cluster time reaches the expiry of its timer, or in the entry that removes its
// lease. For example, entry 7 makes `a` overdue, and entry 9 deletes it:
//
//   a read that ends before any node has applied entry 7   must return `a`
//   a read that is in progress at that time                may return or omit it
//   a read on a node that had already applied entry 7      must omit it
//   a read of an earlier revision                          must return it
import type { KeyEntry } from '../../../src/api/command-results.ts'
import { SINCE } from '../../../src/api/replay-rules.ts'
import type { LogIndex } from '../../../src/raft/index.ts'
import type { State } from '../../kv/model-state.ts'

/** A read of the current state. That includes the later pages of a listing, although their revision is fixed. */
export interface CurrentRead {
  /** The node has applied at least this entry before it reads. */
  readonly after: LogIndex
  /** The store's revision in the response. */
  readonly revision: number
}

interface Expiry {
  /** The key as it was when it expired. */
  readonly entry: KeyEntry
  readonly index: LogIndex
  /** The store's revision after that log entry. */
  readonly revision: number
  /** False if it was deleted in the log entry in which it expired. */
  readonly wasOverdue: boolean
  deletedAt: LogIndex
}

export class ExpiredKeys {
  /** By key, and then by create revision. An expired key never returns with the same create revision. */
  readonly #expiries = new Map<string, Map<number, Expiry>>()

  /** Called for a key that a log entry has deleted along with its lease. `state` follows that entry. */
  onDeleted(entry: KeyEntry, index: LogIndex, state: State): void {
    if (state.version >= SINCE.overdueKeys) this.#note(entry, index, state, false).deletedAt = index
  }

  afterEntry(index: LogIndex, state: State, timeMs: number): void {
    for (const entry of overdueIn(state, timeMs)) this.#note(entry, index, state, true)
  }

  #note(entry: KeyEntry, index: LogIndex, { revision }: State, wasOverdue: boolean): Expiry {
    return this.#expiries
      .getOrInsertComputed(entry.key, () => new Map())
      .getOrInsert(entry.createRevision, { entry, index, revision, wasOverdue, deletedAt: Infinity })
  }

  /** The entry in which the key has expired, or Infinity if it has not. */
  indexOf(entry: KeyEntry): LogIndex {
    return this.#expiryOf(entry)?.index ?? Infinity
  }

  /** Whether a read that began after this entry can have omitted the key. */
  mayHaveHidden(key: string, after: LogIndex): boolean {
    return (
      this.#expiries
        .get(key)
        ?.values()
        .some(({ deletedAt }) => deletedAt > after) === true
    )
  }

  /** `stored` is the key at the revision that was read. Without `read`, that is an earlier revision. */
  mayOmit(stored: KeyEntry, read: CurrentRead | undefined): boolean {
    return read !== undefined && this.#expiryOf(stored) !== undefined
  }

  /** A key that got its timer after the revision that is read may still be returned. */
  mustOmit(stored: KeyEntry, read: CurrentRead | undefined): boolean {
    const expiry = this.#expiryOf(stored)
    if (read === undefined || expiry?.wasOverdue !== true || expiry.entry.lease !== stored.lease) return false
    return expiry.index <= read.after || expiry.revision < read.revision
  }

  #expiryOf({ key, createRevision, lease }: KeyEntry): Expiry | undefined {
    return lease === '' ? undefined : this.#expiries.get(key)?.get(createRevision)
  }
}

export const entriesOf = ({ live }: State, lease: string): KeyEntry[] =>
  [...live.values()].filter((entry) => entry.lease === lease)

/** A timer that several keys share is a lease in memory, so its keys are never overdue. */
export function overdueIn(state: State, timeMs: number): KeyEntry[] {
  if (state.version < SINCE.overdueKeys) return []
  return [...state.leases]
    .filter(([, { isTimer, expiresAtMs }]) => isTimer === true && expiresAtMs <= timeMs)
    .map(([id]) => entriesOf(state, id))
    .filter((entries) => entries.length === 1)
    .flat()
}

/** A copy of the state in which these keys are overdue. */
export function withOverdue(state: State, entries: readonly KeyEntry[]): State {
  if (entries.length === 0) return state
  const [live, leases] = [new Map(state.live), new Map(state.leases)]
  for (const entry of entries) {
    const lease = `timer of ${entry.key}`
    live.set(entry.key, { ...entry, lease })
    leases.set(lease, { ttlMs: 0, expiresAtMs: 0, isPrivate: true, isTimer: true })
  }
  return { ...state, live, leases }
}

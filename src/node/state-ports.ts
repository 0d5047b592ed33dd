// Ports to the state on disk: the state machine's database, and the directory of states.
import type { KeyString } from '../lib/bytes.ts'
import type { KeyRange } from '../api/commands.ts'
import type { Purges } from '../kv/purges.ts'
import type { Change, Digest, KeyRecord, KvMeta, KvState, ReadSet, Revision, RevisionId, RowKey } from '../kv/types.ts'
import type { ClusterConfiguration, MemberInfo } from './configuration.ts'
import type { EntryId, LogIndex, SnapshotMeta } from '../raft/index.ts'

/** The record of the latest change of a key, which may be a tombstone; undefined when there is none. */
export type Found = KeyRecord | undefined

/**
 * The state of the state machine: LevelDB, and in front of it a table in memory with the changes that are not yet
 * written. A disk failure is final and reported through `onFailure`.
 */
export interface StateStore extends KvState {
  /** As of the last committed entry. */
  readonly configuration: ClusterConfiguration
  /** After the last committed entry. */
  readonly meta: KvMeta
  /** As of the last committed entry. Check each past record against them after reading it. */
  readonly purges: Purges
  /** The rows of leases, sessions and locks as of opening. Call it once; the caller owns them. */
  takeRows(): ReadonlyMap<RowKey, Uint8Array>
  /**
   * Loads the records that the next commands of an entry will read, in addition to those of its earlier commands.
   * Undefined when all of them are in memory. They stay in memory until `commitEntry`. If a disk read is necessary, it
   * also loads the keys named by `ahead` into the cache, for later entries.
   */
  prefetch(wanted: ReadSet, ahead?: () => readonly KeyString[]): Promise<void> | undefined
  put(change: Change): void
  /** Ends an entry, which may have brought a configuration. Changes since the last call belong to it. */
  commitEntry(meta: KvMeta, configuration?: ClusterConfiguration): void
  /** Undefined when the table can take another entry; otherwise resolves when it can. */
  room(): Promise<void> | undefined
  /**
   * The latest record as of the last committed entry. Calls back once, synchronously if the record is in memory. An
   * error is final for this store.
   */
  read(key: KeyString, done: (outcome: Found | Error) => void): void
  /**
   * Pins the state as of the last committed entry, for listings and past revisions. Must be closed, or space is never
   * reclaimed.
   */
  openView(): StateView
  /**
   * The changes of revision `from` and later as of the last committed entry, whole revisions in order; `undefined` when `from`
   * is below the compact revision. Recent ones are still in memory.
   */
  changesFrom(from: Revision, bounds: { recordsMax: number; bytesMax: number }): Promise<HistoryPage | undefined>
  /** The first record that is left at or above a revision, compacted or not. It tells times. */
  recordFrom(from: Revision): Promise<KeyRecord | undefined>
  /** One past record, for the previous value of an event; undefined when it was compacted. */
  recordAt(at: RevisionId): Promise<KeyRecord | undefined>
  /** The last ones, oldest first. Members compare them. */
  readonly checkpoints: readonly DigestCheckpoint[]
  /** The last durable entry. */
  readonly persisted: EntryId
  /** Called after each completed batch. */
  onPersisted(callback: (persisted: EntryId) => void): void
  onFailure(callback: (error: Error) => void): void
  /** Starts to remove history below the compact revision, throttled and in the background. */
  removeHistory(compactRevision: Revision): void
  /** Pins the state as of the last durable entry. Must be closed, or space is never reclaimed. */
  openSnapshot(): Promise<StateSnapshot>
  /**
   * Reads the whole state slowly and compares it with its digest. Resolves at the end, or when the store closes. Damage is reported through
   * `onFailure`.
   */
  scrub(): Promise<void>
  /** Resolves when everything committed so far is durable. */
  drain(): Promise<void>
  stats(): {
    readonly dbBytes: number
    readonly tableBytes: number
    readonly cacheBytes: number
    /** What the cache would need to know all keys. With less, some writes read from disk first. */
    readonly cacheWantedBytes: number
  }
  close(): Promise<void>
}

/** The digest after one entry. */
export interface DigestCheckpoint {
  readonly index: LogIndex
  readonly digest: Digest
}

export interface HistoryPage {
  readonly records: readonly KeyRecord[]
  /** All changes up to this revision are in `records` or came before `from`. */
  readonly through: Revision
}

/** `prefix` stands for all keys that begin with it. */
export type ListItem =
  | { readonly kind: 'record'; readonly record: KeyRecord }
  | { readonly kind: 'prefix'; readonly prefix: KeyString }

export interface ListQuery {
  readonly range: KeyRange
  /** At most the view's, at least its compact revision. */
  readonly revision: Revision
  readonly reverse: boolean
  /** Values and origins are not needed: items may lack them. */
  readonly keysOnly?: boolean | undefined
  readonly itemsMax: number
  /** Limit on the bytes of keys and values. A page has at least one item, however large. */
  readonly bytesMax: number
  /** Rolls keys up below the first occurrence of `text` after the first `offset` bytes of the key. */
  readonly separator: { readonly text: KeyString; readonly offset: number } | undefined
  /** Only these keys. A page ends after some thousand keys, whatever it has found. Not together with `separator`. */
  readonly matches?: ((key: KeyString) => boolean) | undefined
}

export interface ListPage {
  readonly items: readonly ListItem[]
  /** The part of the range that is not yet listed. It may contain no keys. */
  readonly rest: KeyRange | undefined
}

/** A part of the history of a range. */
export interface ChangesQuery {
  readonly range: KeyRange
  /** Only changes before this one. */
  readonly below: RevisionId
  /** Only changes of this revision and later ones. */
  readonly since: Revision
  readonly recordsMax: number
  /** Limit on the bytes of keys and values. A page has at least one record, however large. */
  readonly bytesMax: number
  /** Gives up if more keys than this must be scanned. By default, the limit of the store applies. */
  readonly keysMax?: number
}

export interface ChangedKeysQuery {
  readonly range: KeyRange
  /** Only keys that were written or deleted after this revision. */
  readonly after: Revision
  readonly limit: number
}

export interface ChangedKey {
  readonly key: KeyString
  /** False if the range has no key, existing or deleted, that starts with this key and a slash. */
  readonly mayHaveChildren: boolean
}

export interface ChangedKeysPage {
  /** In key order. A page can be empty although `rest` is set. */
  readonly keys: readonly ChangedKey[]
  /** The part of the range that has not been scanned yet. */
  readonly rest: KeyRange | undefined
}

export interface ChangesPage {
  /** Newest first. Deletions have no value. */
  readonly records: readonly KeyRecord[]
  /** There may be earlier ones. */
  readonly isMore: boolean
}

/** A pinned state: readable at its revision and at earlier ones that are not compacted, while writes go on. */
export interface StateView {
  /** Those of the state, including later ones than the view. */
  readonly purges: Purges
  readonly revision: Revision
  readonly compactRevision: Revision
  /**
   * True when the view has lost track of keys that were deleted, compacted and written anew while it was open. Its
   * results are invalid once the store is compacted beyond the revision asked for.
   */
  readonly missesBuriedKeys: boolean
  /** The record that was current at that revision; undefined if there was none, or a tombstone. */
  get(key: KeyString, revision: Revision): Promise<KeyRecord | undefined>
  /**
   * The record that was current at a revision below the compact one, if the past of the key still has it. Undefined if that is not known: the key may
   * have had another value, or none.
   */
  kept(key: KeyString, revision: Revision): Promise<KeyRecord | undefined>
  list(query: ListQuery): Promise<ListPage>
  count(range: KeyRange, revision: Revision): Promise<number>
  /**
   * Changes up to the view's revision, back to the one that was current at its compact revision, and before it what the pasts of the keys have.
   * Undefined if the range has too many keys.
   */
  changes(query: ChangesQuery): Promise<ChangesPage | undefined>
  /** Includes deleted keys whose deletion is still known. May include keys that were changed after the view's revision. */
  changedKeys(query: ChangedKeysQuery): Promise<ChangedKeysPage>
  close(): Promise<void>
}

/** A pinned state to be sent to a follower. The chunks carry their own checksums and are opaque to the transport. */
export interface StateSnapshot {
  readonly meta: SnapshotMeta
  readonly state: KvMeta
  readonly members: readonly MemberInfo[]
  chunks(): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

/** Writes a received state into a new directory, which the pointer file does not name yet. */
export interface SnapshotReceiver {
  write(chunk: Uint8Array): Promise<void>
  /** Verifies count, checksums and digest and makes the directory durable. Rejects with the reason otherwise. */
  finish(): Promise<ReceivedSnapshot>
  abort(): Promise<void>
}

export interface ReceivedSnapshot {
  readonly meta: SnapshotMeta
  discard(): Promise<void>
}

/** The directory of states. The pointer file names the current one. */
export interface StateStorage {
  readonly current: StateStore
  /**
   * Set when a crash interrupted an installation: the state with this meta is current, but the log has no marker for
   * it.
   */
  readonly pendingMarker: SnapshotMeta | undefined
  /** The entry after which another member sent this state; 0 if this node computed all of it. */
  readonly receivedIndex: LogIndex
  /** The current state is empty, and stands for one that was given up: this node waits for another one from the leader. */
  readonly isWaiting: boolean
  /** The current state was given up: nothing may be answered from it. */
  readonly isDistrusted: boolean
  /**
   * Gives the current state up: the next start replaces it. Resolves when durable. Rejects after the second one within a day: then this node
   * must stop, and the error says what to do.
   */
  distrust(reason: string): Promise<void>
  receive(): Promise<SnapshotReceiver>
  /**
   * Opens the received state, makes it current (pointer file with the note *marker pending*) and syncs the directory.
   * The old store stays open.
   */
  install(received: ReceivedSnapshot): Promise<StateStore>
  /** Call when the log's marker is durable: clears the note, and closes and removes the old state. */
  finishInstall(): Promise<void>
  /** No file of this node has a value that a purge up to this entry has erased. */
  readonly erasedIndex: LogIndex
  /**
   * Moves the current state to new files without the values that are purged so far, and removes its old files. The
   * state stays in use. A received state needs no rewrite for the purges that it came with.
   */
  rewrite(): Promise<void>
  /**
   * Call when the log and the current state have no values that a purge up to `index` has erased. Removes states that
   * were set aside, and raises `erasedIndex`. Resolves with false, and does nothing, while an older copy is in use.
   */
  finishErasure(index: LogIndex): Promise<boolean>
}

// Limits on admission and replication. Every queue is bounded, and rejects or drops requests when it is full. Limits
// that affect the results of apply are in kv/limits.ts instead.
import { WIRE_LIMITS } from '../api/limits.ts'

const KiB = 1024
const MiB = 1024 * KiB

export const LIMITS = {
  /** Size of the commands in one entry. A larger command gets an entry of its own. */
  batchBytesMax: 1 * MiB,
  /**
   * The number of values that the commands of one entry may read. Results can hold them until the entry is applied.
   * Range scans and lease removals count as several reads (see `applyCostOf`).
   */
  batchValueReadsMax: 64,
  /** The estimated work that a node may have proposed but not yet applied (admission/cost.ts). */
  backlog: { capacity: 4 * MiB, allowance: 32 * KiB, largeFrom: 64 * KiB },
  /** Size of one encoded command. With its overhead, it must fit into `peerFrameBytesMax`. */
  commandBytesMax: WIRE_LIMITS.txnBytesMax,
  /** Commands that this node has accepted but not yet completed. Further commands fail with OVERLOADED. */
  inflightCommandsMax: 20_000,
  /** Total size of those commands. It also limits a leader's uncommitted entries. */
  inflightBytesMax: 64 * MiB,
  /** Coordination commands may exceed the two limits above by these amounts, so that other writes cannot block them. */
  reservedCommands: 1_000,
  reservedCommandBytes: 4 * MiB,
  /** Commands up to this size may use the reserve for light clients (admission/reserve.ts). */
  smallCommandBytesMax: 4 * KiB,
  /**
   * Longer keys are not written while memory is short. LevelDB's index holds up to one name in memory for each block
   * of 4 KiB, so its size grows with the square of their length.
   */
  shortKeyBytesMax: 512,
  /** Requests that are queued while there is no leader. */
  heldRequestsMax: 10_000,
  /** Reads that are waiting for a read index or a revision. */
  waitingReadsMax: 20_000,

  /** Open listings and streams, each of which pins the state. */
  openListingsMax: 1_000,
  /** Size of the keys and values in one page of a listing. A page always has at least one entry, however large. */
  pageBytesMax: 4 * MiB,
  /**
   * A page that may be partial ends after this time, or after this share of its request's remaining time. The step in
   * progress must still complete, and the client sends a second request after a third of its timeout.
   */
  partialPageMsMax: 500,
  partialPageTimeShare: 1 / 8,
  /**
   * Size of one page of a stream. Pages are small, because encoding and sending one blocks the event loop. The state
   * store reads 128 keys per turn, and the item limit leaves a margin below that.
   */
  streamPageItemsMax: 112,
  streamPageBytesMax: 256 * KiB,
  /**
   * Size of one page of a watch's initial entries. These pages are larger, because a slow reader makes the node pin the
   * state again for each one.
   */
  watchInitialItemsMax: 1_000,
  watchInitialBytesMax: 1 * MiB,

  /** Open watches. Further watches fail with OVERLOADED. */
  watchersMax: 10_000,
  /** Additional watches for etcd clients that are waiting for a lock or an election. */
  reservedWatchers: 1_000,
  /** Undelivered events of a paused watch. Beyond this, the watch ends and reports the revision to resume from. */
  watcherLagBytesMax: 1 * MiB,
  /** The window of recent events that is kept while watches exist, for readers that pause briefly. */
  watchWindowBytesMax: 4 * MiB,
  watchWindowRevisionsMax: 4_096,
  /** The size of a history page, for watches that have fallen behind the window. */
  watchPageRecordsMax: 1_000,
  watchPageBytesMax: 1 * MiB,
  /** The latest pages, which are kept while watches catch up. */
  watchRecentPagesBytesMax: 4 * MiB,
  /** Summaries of the pages that have been read. With short keys, this covers more than a million changes. */
  watchOutlineBytesMax: 4 * MiB,
  /** Pages of entries that are read concurrently, by all watches together. */
  watchPagesMax: 16,
  /** A past revision whose events exceed this size is delivered in parts, if the watch accepts them. */
  watchPartBytes: 4 * MiB,
  /**
   * Total size of the previous values in one revision's events. Without this limit, the events of a range deletion
   * could be arbitrarily large.
   */
  watchPreviousBytesMax: 16 * MiB,

  /** Lock waiters. Further waiters fail with OVERLOADED. */
  waitingLocksMax: 10_000,
  /** Extra waiter slots, reserved for locks that have no other waiter on this node. */
  reservedWaitingLocks: 1_000,
  /** Observers of locks and elections. Further observers fail with OVERLOADED. */
  lockObserversMax: 10_000,

  /** Size of the entries in one append message. */
  appendBytesMax: 1 * MiB,
  /** Unacknowledged append messages per peer. This is enough to fill a high-latency link. */
  inflightAppendsMax: 512,
  inflightAppendBytesMax: 16 * MiB,
  /**
   * The tail of the log that is kept in memory. Peers that are further behind are served from disk
   * (src/node/README.md#the-log-in-memory).
   */
  memoryLogBytesMax: 2 * MiB,
  /** Committed entries that have not been applied yet. Beyond this, proposals are rejected. */
  unappliedBytesMax: 16 * MiB,
  /**
   * Entries kept beyond the normal log retention, for peers that are receiving a snapshot and for scheduled backups.
   * Beyond this, sending another snapshot is better than filling the disk.
   */
  logHeldBytesMax: 2 * 1024 * MiB,

  /** Size of one frame between nodes: the largest command, its overhead and some margin. */
  peerFrameBytesMax: 4 * MiB,
  /** Raft messages queued for one peer's socket. Further messages are dropped and counted. */
  peerQueueBytesMax: 32 * MiB,

  /** The longest time that a log write takes on a slow but working disk: two syncs of one second, and a margin. */
  slowLogWriteMsMax: 2_500,

  /**
   * How long a request waits for a leader before it fails with NO_LEADER. It never waits longer than half its timeout.
   */
  leaderWaitMsMax: 2_000,
} as const

/**
 * After this time, a node is stalled or behind. It is longer than the default timeout of a request, and than any step
 * on supported hardware: three consecutive syncs of 1 s, or the largest entry on a link of 10 Mbit/s.
 */
export const STALL_MS = 8_000

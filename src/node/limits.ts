// Limits of admission and replication. A full queue refuses or drops requests; it never grows.
// Limits that can change a result of apply are not here, but in the replicated state.

const KiB = 1024
const MiB = 1024 * KiB

export const LIMITS = {
  /** Commands of one entry. A larger single command gets an entry of its own. */
  batchBytesMax: 1 * MiB,
  /**
   * Values that the commands of one entry may read from the state. All of them are in memory until the entry is
   * applied. Range scans and expiring leases count as several (api/operations.ts).
   */
  batchValueReadsMax: 64,
  /** One encoded command. With its overhead it must fit into `peerFrameBytesMax`. */
  commandBytesMax: 3 * MiB,
  /** Commands accepted by this node and not yet answered; beyond it OVERLOADED. */
  inflightCommandsMax: 20_000,
  /** Bytes of these commands. Also limits the uncommitted entries of a leader. */
  inflightBytesMax: 64 * MiB,
  /** Coordination commands may exceed these two limits by this much, so that other writes cannot block them. */
  reservedCommands: 1_000,
  reservedCommandBytes: 4 * MiB,
  /** Requests that wait while there is no leader. */
  heldRequestsMax: 10_000,
  /** Reads that wait for a read index or for a revision. */
  waitingReadsMax: 20_000,

  /** Open listings and streams. Each pins the state. */
  openListingsMax: 1_000,
  /** Keys and values of one page of a listing. A page has at least one entry, however large. */
  pageBytesMax: 4 * MiB,
  /**
   * One page of a stream. Encoding and sending it blocks the event loop, so pages are small. The state reads 128 keys a
   * turn; the rest is margin.
   */
  streamPageItemsMax: 112,
  streamPageBytesMax: 256 * KiB,
  /**
   * One page of the initial entries of a watch. Larger, because the state is pinned again for each page when the reader
   * is slow.
   */
  watchInitialItemsMax: 1_000,
  watchInitialBytesMax: 1 * MiB,

  /** Open watches; beyond it OVERLOADED. */
  watchersMax: 10_000,
  /** Additional watches for clients of etcd's API that wait for a lock or an election. */
  reservedWatchers: 1_000,
  /** Undelivered events of a paused watch; beyond it the watch ends with the revision to resume from. */
  watcherLagBytesMax: 1 * MiB,
  /** Recent revisions kept as events while there are watches, for readers that pause briefly. */
  watchWindowBytesMax: 4 * MiB,
  watchWindowRevisionsMax: 4_096,
  /**
   * One page of history, read for a watch that is behind the recent revisions, and the number of pages read at the same
   * time.
   */
  watchPageRecordsMin: 32,
  watchPageRecordsMax: 1_000,
  watchPageBytesMax: 1 * MiB,
  watchPagesMax: 16,
  /** Previous values in the events of one revision. A deleted range may have any number of bytes. */
  watchPreviousBytesMax: 16 * MiB,

  /** Callers waiting for a lock; beyond it OVERLOADED. */
  waitingLocksMax: 10_000,
  /** Additional callers, each of which is the only one on this node that asks for its lock. */
  reservedWaitingLocks: 1_000,
  /** Observers of locks and elections; beyond it OVERLOADED. */
  lockObserversMax: 10_000,

  /** Entries of one append message. */
  appendBytesMax: 1 * MiB,
  /** Unacknowledged append messages for each peer: enough to fill a link with a long round trip. */
  inflightAppendsMax: 512,
  inflightAppendBytesMax: 16 * MiB,
  /**
   * The end of the log that is kept in memory. Peers that are further behind are served from disk
   * (docs/decisions/memory.md).
   */
  memoryLogBytesMax: 2 * MiB,
  /** Committed entries not yet applied; beyond it proposals are refused. */
  unappliedBytesMax: 16 * MiB,
  /**
   * Entries kept beyond the retention of the log for peers that receive a snapshot, and for scheduled backups. Beyond it,
   * another snapshot is cheaper than a full disk.
   */
  logHeldBytesMax: 2 * 1024 * MiB,

  /** One frame between nodes: the largest command, its overhead, and some margin. */
  peerFrameBytesMax: 4 * MiB,
  /** Raft messages waiting for the socket of one peer; beyond it they are dropped and counted. */
  peerQueueBytesMax: 32 * MiB,

  /** How long a request waits for a leader before NO_LEADER: this, or half of its timeout if that is shorter. */
  leaderWaitMsMax: 2_000,
} as const

// Limits that affect the results of the state machine. All nodes at one cluster version must use the same values, so
// they are not configurable, and a release may change them only together with the cluster version.

export const KV_LIMITS = {
  /** The largest value that `append` may produce. */
  valueBytesMax: 1_572_864,
  /** The value limit below cluster version 6. */
  valueBytesMaxV5: 1_048_576,
  /** Maximum number of keys that one command may change, and that one range of a command may read. */
  commandKeysMax: 50_000,
  /** Total number of keys that the ranges of one transaction may read. */
  txnKeysMax: 100_000,
  /** Total size of the values that the comparisons and operations of one transaction may read. */
  txnReadBytesMax: 4 * 1_048_576,
  /** Keys attached to one lease. They are all deleted in a single revision. */
  leaseKeysMax: 50_000,
  /** Keys attached to all leases. Their names are kept in memory. */
  attachedKeysMax: 1_000_000,
  /** Total size of the names of attached keys. Applies from cluster version 6. */
  attachedBytesMax: 128 * 1_048_576,
  leasesMax: 100_000,
  /**
   * From cluster version 6, each lease class (tables/lease-quota.ts) is guaranteed this many leases and this many keys,
   * even when other classes have exhausted the shared limits.
   */
  reservedLeases: 10_000,
  /** Total size of the key names in one class's reserve. */
  reservedKeyBytes: 4 * 1_048_576,
  /** A granted lease with at most this TTL belongs to the class `short`. */
  shortLeaseMsMax: 60_000,
  /** From cluster version 10, a key with a longer TTL has a timer on disk instead of a lease in memory. */
  memoryTtlMsMax: 10_000,
  /** Length of one lock's queue, including the holder. */
  lockQueueMax: 1_000,
  /** The sessions that can always be opened. Below cluster version 8, this is also the limit. */
  sessionsMax: 10_000,
  /** The limit on sessions from cluster version 8. */
  sessionsMaxV8: 100_000,
  /**
   * Beyond `sessionsMax`, a session is opened only while the stored results are smaller than this. An abandoned session
   * keeps its last result, and such results must not use up `resultsBytesMax`, which every session needs for writing.
   */
  moreSessionsResultBytesMax: 192 * 1_048_576,
  /** Unacknowledged results of one session. */
  sessionResultsMax: 1_000,
  /** Size of one stored result. */
  resultBytesMax: 16 * 1_024,
  /** Total size of the results stored for sessions and idempotency keys. */
  resultsBytesMax: 256 * 1_048_576,
  idempotencyKeysMax: 100_000,
  /** From cluster version 6, coordination commands may exceed the two limits above by these amounts. */
  reservedResultBytes: 16 * 1_048_576,
  reservedIdempotencyKeys: 10_000,
  /** How long an idempotency key is stored, in cluster time. */
  idempotencyMs: 10 * 60 * 1_000,
  /** The maximum number of accounts. The same limit applies separately to roles and to tokens. */
  accountsMax: 10_000,
  /** Leases and sessions that one `expire` command may list. */
  expireMax: 100,
  /** Retained versions of one key. */
  retainedVersionsMax: 32,
  /** Total size of the retained versions of all keys. */
  retainedBytesMax: 512 * 1_048_576,
  /** The part of `retainedBytesMax` that deleted keys may use below cluster version 9. */
  deletionsBytesMax: 64 * 1_048_576,
  /** That part from cluster version 9. */
  deletionsBytesMaxV9: 128 * 1_048_576,
  /** Added to the size of each retained version. */
  versionOverheadBytes: 512,
  /** A value is short-lived if it is replaced within this many seconds of cluster time. */
  shortLivedS: 10,
  /** Short-lived values are retained only while the total size of all retained versions is below this. */
  shortLivedBytesMax: 4 * 1_048_576,
  /**
   * A key with more changes than this counts as busy. When a short-lived value of a busy key is replaced, the value is
   * not retained, and the key's oldest retained version is evicted.
   */
  busyKeyChanges: 1_000,
} as const

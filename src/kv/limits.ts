// The limits that decide results of the state machine. They are part of the replicated cluster version: all nodes of one version must have the
// same ones. A release may change them only together with the version. They are not configurable.

export const KV_LIMITS = {
  /** The largest value that `append` makes. Bytes. */
  valueBytesMax: 1_572_864,
  /** The same limit below cluster version 6. */
  valueBytesMaxV5: 1_048_576,
  /** Keys that one command may change, or read in one range. */
  commandKeysMax: 50_000,
  /** Keys that all ranges of one transaction may read together. */
  txnKeysMax: 100_000,
  /** Values that the compares and operations of one transaction may read together. Bytes. */
  txnReadBytesMax: 4 * 1_048_576,
  /** Keys of one lease. They are deleted in one revision. */
  leaseKeysMax: 50_000,
  /** Keys of all leases together. They are kept in memory. */
  attachedKeysMax: 1_000_000,
  /** From cluster version 6: the names of these keys together, without their values. Bytes. */
  attachedBytesMax: 128 * 1_048_576,
  leasesMax: 100_000,
  /**
   * From cluster version 6: a class of leases (lease-quota.ts) can have this many leases and as many keys, even if the
   * other classes have reached the shared limits.
   */
  reservedLeases: 10_000,
  /** The names of the keys in the reserve of one class. Bytes. */
  reservedKeyBytes: 4 * 1_048_576,
  /** A granted lease with at most this time to live is in the class `short`. Milliseconds. */
  shortLeaseMsMax: 60_000,
  /** Places in the queue of one lock, including the holder's. */
  lockPlacesMax: 1_000,
  sessionsMax: 10_000,
  /** Unacknowledged results of one session. */
  sessionResultsMax: 1_000,
  /** A single remembered result. Bytes. */
  resultBytesMax: 16 * 1_024,
  /** All remembered results, of sessions and of idempotency keys. They are kept in memory. Bytes. */
  resultsBytesMax: 256 * 1_048_576,
  idempotencyKeysMax: 100_000,
  /** From cluster version 6: coordination commands may exceed the two limits above by this much. */
  reservedResultBytes: 16 * 1_048_576,
  reservedIdempotencyKeys: 10_000,
  /** How long an idempotency key is remembered, in cluster time. Milliseconds. */
  idempotencyMs: 10 * 60 * 1_000,
  /** Accounts, and as many roles and tokens. */
  accountsMax: 10_000,
  /** Leases and sessions that one `expire` command may name. */
  expireMax: 100,
  /** Values in the past of a key. */
  pastValuesMax: 32,
  /** What all pasts may have together. Bytes. */
  pastBytesMax: 512 * 1_048_576,
  /** The share of that for deleted keys. Bytes. */
  deletionsBytesMax: 64 * 1_048_576,
  /** Each value counts as its bytes and these. */
  pastValueBytes: 512,
  /** A value that was replaced sooner, in cluster time, is brief. Seconds. */
  pastBriefS: 10,
  /** Brief values enter a past only while all pasts have less than this. Bytes. */
  pastBriefBytesMax: 4 * 1_048_576,
  /** A key with more changes is busy: its brief values do not enter its past, and make the others leave. */
  pastBriefChangesMax: 1_000,
} as const

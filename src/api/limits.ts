// The documented request limits. Servers enforce them, and clients check them early. They apply only at admission: a
// command that is already in the log is never checked against them again.

export const WIRE_LIMITS = {
  /** A percent-encoded key must fit into a 16 KiB request line. */
  keyBytesMax: 4_096,
  /** An entry is sent as one message, so a larger value would delay heartbeats on a slow link. */
  valueBytesMax: 1_572_864,
  /** The value limit below cluster version 6. */
  valueBytesMaxV5: 1_048_576,
  contentTypeBytesMax: 255,
  /** Applies to requests without a `timeout` parameter. */
  timeoutMsDefault: 5_000,
  /** The largest accepted `timeout` parameter. */
  timeoutMsMax: 60_000,
  /**
   * Operations in a transaction, counting both branches and all nested transactions. The same limit applies to
   * comparisons.
   */
  txnOperationsMax: 128,
  /** The limit across all protocols. etcd allows 128 operations per branch, and some of them translate into two. */
  anyTxnOperationsMax: 512,
  /** Nesting depth of transactions, including the outermost one. Apply recurses once per level. */
  txnDepthMax: 8,
  /** Commands and reads in one batch. */
  batchCommandsMax: 1_000,
  /**
   * Values that commands without a session may return in one batch. All results are buffered until the last is ready.
   */
  batchValuesMax: 64,
  /** Total size of the values read by one batch. Further reads are omitted, but the first is always returned. */
  batchReadBytesMax: 2_097_152,
  /** Entries in one page of a listing, or in one read inside a transaction. */
  pageEntriesMax: 1_000,
  pageEntriesDefault: 100,
  /** Ten years, for leases and keys. Adding it to any cluster time still yields a safe integer. */
  ttlMsMax: 315_360_000_000,
  /** One day. An idle session keeps its results in memory for this long. */
  sessionTtlMsMax: 86_400_000,
  /** One day. Limits how long a request may wait for a lock or for a key to change. */
  waitMsMax: 86_400_000,
  /** Length of the `Idempotency-Key` header. */
  idempotencyKeyBytesMax: 128,
  /** Length of an idempotency key including its scope, as the state machine stores it. */
  scopedKeyBytesMax: 384,
  lockNameBytesMax: 1_024,
  /** Length of a lock owner's description in UTF-8. */
  ownerBytesMax: 256,
  /** Size of an election's value, such as an address. All of these values are held in memory. */
  proclaimedBytesMax: 4_096,
} as const

// The documented limits of requests. Servers enforce them, and clients check them early. They apply at admission only: a command in the
// log is never checked against them again.

export const WIRE_LIMITS = {
  /** A key must fit into a request line of 16 KiB, percent-encoded. Bytes. */
  keyBytesMax: 4_096,
  /** An entry is sent as one message: a larger value would delay heartbeats on a slow link. Bytes. */
  valueBytesMax: 1_572_864,
  /** The same limit below cluster version 6. */
  valueBytesMaxV5: 1_048_576,
  /** Bytes. */
  contentTypeBytesMax: 255,
  /** Time for a request without the parameter `timeout`. Milliseconds. */
  timeoutMsDefault: 5_000,
  /** Maximum of `timeout`. Milliseconds. */
  timeoutMsMax: 60_000,
  /** Operations of a transaction, in both branches and all nested transactions together. Comparisons have the same limit. */
  txnOperationsMax: 128,
  /** The same for any protocol: etcd allows 128 in each branch, and some of its operations translate into two. */
  anyTxnOperationsMax: 512,
  /** Levels of nested transactions, the outermost included. Apply recurses for each level. */
  txnDepthMax: 8,
  /** Commands and reads of one batch. */
  batchCommandsMax: 1_000,
  /** Values that commands without a session may return in one batch. All results wait in memory for the last one. */
  batchValuesMax: 64,
  /** Values of all reads of one batch together, unless the first one is larger. The other reads are left out. Bytes. */
  batchReadBytesMax: 2_097_152,
  /** Entries of one page of a listing, and of one read in a transaction. */
  pageEntriesMax: 1_000,
  pageEntriesDefault: 100,
  /** Of leases and keys: ten years. The sum with any cluster time is a safe integer. Milliseconds. */
  ttlMsMax: 315_360_000_000,
  /** One day. An unused session keeps its results in memory for this time. Milliseconds. */
  sessionTtlMsMax: 86_400_000,
  /** How long a request may wait for a lock or for a change of a key. One day. Milliseconds. */
  waitMsMax: 86_400_000,
  /** The header `Idempotency-Key`. Bytes. */
  idempotencyKeyBytesMax: 128,
  /** The same with its scope, as the state machine stores it. Bytes. */
  onceKeyBytesMax: 384,
  /** Bytes. */
  lockNameBytesMax: 1_024,
  /** The description of a client that asks for a lock. Bytes of UTF-8. */
  ownerBytesMax: 256,
  /** The value of an election, such as an address. All of them are held in memory. Bytes. */
  proclaimedBytesMax: 4_096,
} as const

// The rules that have changed, each with the first cluster version that has it. No request is served under the rules
// before CLUSTER_VERSION_MIN. They remain for old states, and for old log entries, which must be replayed with the
// results that their clients have already received.
export const SINCE = {
  /** An operation appends to a value. */
  append: 2,
  /** Members can be added and removed. */
  membership: 3,
  /** Accounts and permissions exist. */
  accounts: 4,

  /** An administrator with a token that never expires must remain. */
  permanentAdministrator: 5,
  /** Revoking a lease requires write permission on its keys. */
  leaseKeyPermissions: 5,
  /** A change has a time, an author and a note, and compaction retains versions of each key. */
  history: 5,
  /** A transaction can sort a range, and change a key while keeping its value or lease. */
  etcdOperations: 5,

  /** A value may grow to 1.5 MiB instead of 1 MiB. */
  largeValues: 6,
  /** Locks and keys with a TTL have separate limits on leases and attached keys. */
  leaseReserves: 6,
  /** Locks and leases can use a reserve of deduplication records. */
  deduplicationReserve: 6,
  /** The earlier values of a key can be purged. */
  purge: 6,
  /** Revisions can be skipped. */
  advanceRevision: 6,
  /** The token of an election's leader is a valid fence. */
  electionFences: 6,
  /** Deletions are retained along with the versions of their keys. */
  retainedDeletions: 6,
  /** The state has a catalog of stores. */
  stores: 6,

  /** The TTL of a waiter that renews its lease does not restart when it acquires the lock. */
  renewedWaiters: 7,
  /** A put that renews a key's TTL keeps the key's lease. */
  renewedTtls: 7,

  /** The table of sessions is larger. */
  moreSessions: 8,
  /** A waiter may have to claim its lock, and is passed over if it is silent. */
  claims: 8,
  /** A put that renews a key's TTL keeps the key's lease only if the value is unchanged. */
  sameValueRenewals: 8,
  /** `add` accepts a number that ends in a newline. */
  counterNewlines: 8,

  /** Retained deletions have twice the space, of which a queue takes only a share. */
  deletionShares: 9,

  /** A key with a long TTL has a timer on disk instead of a lease in memory. */
  timers: 10,
  /** The cursors of listings are signed. */
  signedCursors: 10,

  /** A key whose timer is overdue counts as missing, and a restore keeps the remaining time of each timer. */
  overdueKeys: 11,
  /** A key's TTL can be kept, restarted and changed without its lease, and results report it. */
  keyTtls: 11,
  /** `add` can have bounds and a TTL. */
  boundedCounters: 11,
} as const

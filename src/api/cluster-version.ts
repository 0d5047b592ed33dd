// The cluster version: a replicated number. It decides what members write to the log, to their disks and to each other, so that two
// releases work in one cluster. Until it is raised, every member can go back to the older release.

/** The highest version that this release supports. It supports all lower ones, too. */
export const CLUSTER_VERSION_MAX = 6

/** From this version on, members can change. */
export const MEMBERSHIP_VERSION = 3

/** From this version on, members encrypt what they send to each other, and accounts can have permissions. */
export const SECURITY_VERSION = 4

/**
 * From this version on, apply knows more of accounts: an administrator whose token expires is not the last one, and ending a lease takes the
 * right to write its keys.
 */
export const RIGHTS_VERSION = 5

/** From this version on, each change has its time and its author. */
export const HISTORY_VERSION = 5

/** From this version on, apply enforces the revised limits on values, transactions and leases. */
export const LIMITS_VERSION = 6

/** From this version on, the earlier values of a key can be purged. */
export const PURGE_VERSION = 6

/** From this version on, revisions can be skipped. */
export const ADVANCE_VERSION = 6

/** From this version on, the token of an election's leader is a valid fence. */
export const ELECTION_FENCE_VERSION = 6

/** From this version on, deletions are retained along with the versions of their keys. */
export const RETAINED_DELETIONS_VERSION = 6

/** What each version brings, for `quorate upgrade status`. */
export const CLUSTER_VERSION_BRINGS: Readonly<Record<number, string>> = {
  2: 'append, which adds to the end of a value',
  3: 'members that change while the cluster runs',
  4: 'encrypted connections between members, accounts and permissions',
  5: "time, author and reason of each change; the last values of each key; stricter rules for the last administrator and for leases; transactions of etcd's clients in any order",
  6: 'values of up to 1.5 MiB; purge; reverts of deleted keys after compaction; fencing with elections; separate limits for locks and keys with a TTL',
}

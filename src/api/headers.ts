// HTTP header names that the client and the server share.

/** With the value `true`, a node rejects or ends a stream if it has no leader (NO_LEADER) or is behind (TOO_STALE). */
export const REQUIRE_LEADER_HEADER = 'Quorate-Require-Leader'

/** Replaces `Quorate-Leader` if the node knows no leader. A proxy may remove that header, but not this one. */
export const NO_LEADER_HEADER = 'Quorate-No-Leader'

/**
 * Marks a batch of keep-alives. The value is the number of milliseconds for which the node may hold the batch, so that
 * it shares a log entry with others.
 */
export const RENEWAL_DELAY_HEADER = 'Quorate-Renewal-Delay'

/** The longest time for which a node holds a batch of keep-alives. */
export const RENEWAL_DELAY_MS_MAX = 500

/** In the response to such a batch, one digit per keep-alive: 1 if its lease has keys, and otherwise 0. */
export const LEASE_KEYS_HEADER = 'Quorate-Lease-Keys'

/** On an event stream. If it breaks, the client should wait a random time of up to this many milliseconds. */
export const RECONNECT_SPREAD_HEADER = 'Quorate-Reconnect-Spread'

/**
 * With the value `true`, a watch sends progress events even while it is busy, with the node's clock. A client can then
 * tell how old the events are that it reads.
 */
export const HEARTBEAT_HEADER = 'Quorate-Heartbeat'

/**
 * With the value `true`, a node that is slow to read a page of a listing returns the part that it has, with a cursor.
 * Otherwise the request may time out although the node makes progress.
 */
export const PARTIAL_PAGE_HEADER = 'Quorate-Partial-Page'

/** Raises the `limit` of a page, even beyond its maximum. */
export const PAGE_LIMIT_HEADER = 'Quorate-Page-Limit'

/**
 * Marks the first read of a transaction. The value is the number of its earlier attempts that read this key first,
 * wrote it, and had a conflict. The node may delay the read until it is this transaction's turn.
 */
export const CONFLICTS_HEADER = 'Quorate-Conflicts'

/**
 * Asks for all reads of a batch at one revision: the given one, or `latest`. A node that supports this sets the header
 * in its response.
 */
export const SNAPSHOT_HEADER = 'Quorate-Snapshot'

/**
 * With the value `true`, marks a batch of the first reads of several transactions. The node omits the keys at which
 * transactions take turns, so that the client can read them with `Quorate-Conflicts`. A node that supports this sets
 * the header in its response.
 */
export const FIRST_READS_HEADER = 'Quorate-First-Reads'

/** The name of the client, which `/v1/clients` shows. It is UTF-8, and may be percent-encoded. */
export const CLIENT_HEADER = 'Quorate-Client'

/**
 * With the value `true`, a read at a revision continues a read of the current state, such as a transaction. Its entries
 * then have their remaining TTL, and it omits the keys that have expired since.
 */
export const CURRENT_HEADER = 'Quorate-Current'

/** With the value `true`, the results in a batch have remaining TTLs. A client of release 0.14.0 cannot decode them. */
export const RESULT_TTLS_HEADER = 'Quorate-Result-Ttls'

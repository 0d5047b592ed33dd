// HTTP header names that the client and the server share.

/** With the value `true`, a node rejects or ends a stream if it has no leader (NO_LEADER) or is behind (TOO_STALE). */
export const REQUIRE_LEADER_HEADER = 'Quorate-Require-Leader'

// HTTP header names that the client and the server share.

/** With the value `true`, a node that has lost contact with the leader rejects or ends a stream with NO_LEADER. */
export const REQUIRE_LEADER_HEADER = 'Quorate-Require-Leader'

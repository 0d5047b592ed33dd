// Derives the election timeout that the links need from their round-trip times. On a local network the result is below
// the configured timeout, and has no effect.
import type { RaftNode } from '../../raft/index.ts'
import { voterIds } from '../../raft/quorum.ts'
import type { PeerTransport } from '../ports.ts'
import { TICK_MS } from './ticker.ts'

/** TCP needs a few round trips to recover from a lost packet, and delivers nothing meanwhile. */
const ROUND_TRIPS = 6
/** Bounds the time of a failover, however long the queues of a link were before. */
const TIMEOUT_MS_MAX = 3_000

/** A follower depends only on the link to its leader. Any other node may need a response from every voter. */
export function neededTimeoutTicks(raft: RaftNode, transport: Pick<PeerTransport, 'roundTripMs'>): number {
  const { leaderId, isLeader, confState } = raft
  const peers = leaderId === undefined || isLeader ? voterIds(confState) : [leaderId]
  let roundTripMs = 0
  for (const peer of peers) roundTripMs = Math.max(roundTripMs, transport.roundTripMs?.(peer) ?? 0)
  return Math.floor(Math.min(ROUND_TRIPS * roundTripMs, TIMEOUT_MS_MAX) / TICK_MS)
}

// Derives the election timeout that this node needs from the round-trip times of its links, and from the pauses of its
// peers. On a local network with enough CPU time, the result is below the configured timeout, and has no effect.
import type { Message, NodeId, RaftNode } from '../../raft/index.ts'
import { voterIds } from '../../raft/quorum.ts'
import type { PeerTransport } from '../ports.ts'
import { TICK_MS } from './ticker.ts'

/** TCP needs a few round trips to recover from a lost packet, and delivers nothing meanwhile. */
const ROUND_TRIPS = 6
/** A throttled process pauses for one scheduling period at first, and for several as its load grows. */
const PAUSES = 5
const PAUSE_HALF_LIFE_TICKS = 5_000 / TICK_MS
/** Bounds the time of a failover, however slow the cluster was before. */
const TIMEOUT_TICKS_MAX = 3_000 / TICK_MS

export class ElectionTimeout {
  readonly #raft: RaftNode
  readonly #transport: Pick<PeerTransport, 'roundTripMs'>
  readonly #heartbeatTicks: number
  /** Silence is measured in ticks, like the election timer, so a stall of this process does not count. */
  #ticks = 0
  /** The last message of the leader, or on the leader, of each follower. */
  readonly #heard = new Map<NodeId, { term: number; atTick: number }>()
  /** The longest recent delay of a heartbeat or its response. It rises immediately, and decays. */
  #pauseTicks = 0

  constructor(raft: RaftNode, transport: Pick<PeerTransport, 'roundTripMs'>, heartbeatTicks: number) {
    this.#raft = raft
    this.#transport = transport
    this.#heartbeatTicks = heartbeatTicks
  }

  /** A follower depends only on the link to its leader. Any other node may need a response from every voter. */
  get neededTicks(): number {
    const { leaderId, isLeader, confState } = this.#raft
    const peers = leaderId === undefined || isLeader ? voterIds(confState) : [leaderId]
    let ticks = PAUSES * this.#pauseTicks
    for (const peer of peers)
      ticks = Math.max(ticks, (ROUND_TRIPS * (this.#transport.roundTripMs?.(peer) ?? 0)) / TICK_MS)
    return Math.floor(Math.min(ticks, TIMEOUT_TICKS_MAX))
  }

  /** Infinity if there is no leader, or this node is the leader. */
  get ticksSinceLeaderHeard(): number {
    const { leaderId } = this.#raft
    return this.#ticks - ((leaderId === undefined ? undefined : this.#heard.get(leaderId)?.atTick) ?? -Infinity)
  }

  onTicks(count: number): void {
    this.#ticks += count
    this.#pauseTicks *= 0.5 ** (count / PAUSE_HALF_LIFE_TICKS)
  }

  /** Call after the core has accepted a message. */
  onMessage({ from, term }: Message): void {
    const raft = this.#raft
    if (!raft.isLeader && from !== raft.leaderId) return
    const last = this.#heard.get(from)
    if (last?.term !== term) return void this.#heard.set(from, { term, atTick: this.#ticks })
    const silentTicks = this.#ticks - last.atTick
    last.atTick = this.#ticks
    // A silence that outlasts every election timer is an outage, and says nothing about the time after it.
    if (silentTicks >= 2 * raft.timeoutTicks) return
    const pauseTicks = Math.min(silentTicks - this.#heartbeatTicks, TIMEOUT_TICKS_MAX / PAUSES)
    this.#pauseTicks = Math.max(this.#pauseTicks, pauseTicks)
  }

  /** The time without a connection is not a pause. */
  onConnection(peer: NodeId): void {
    this.#heard.delete(peer)
  }
}

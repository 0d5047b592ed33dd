// Derives the election timeout that this node needs from the round-trip times of its links, and from recent pauses. On
// a local network with enough CPU time, the result is below the configured timeout, and has no effect.
//
// A pause is half of the configured timeout or more without contact: with the leader, or on the leader, with a quorum.
// It does not matter which process was throttled. Each pause at most doubles the timeout, and the first has no effect,
// so neither a garbage collection nor a restart slows down the next failover. Only a pause that has caused a needless
// election counts in full. A short partition cannot be told from such a pause.
import type { Message, NodeId, RaftNode } from '../../raft/index.ts'
import { isQuorum, voterIds } from '../../raft/quorum.ts'
import type { PeerTransport } from '../ports.ts'
import { TICK_MS } from './ticker.ts'

/** TCP needs a few round trips to recover from a lost packet, and delivers nothing meanwhile. */
const ROUND_TRIPS = 6
/** A throttled process pauses for longer as its load grows. */
const PAUSE_WEIGHT = 3
const HALF_LIFE_MS = 5_000
/** Bounds the time of a failover, however slow the cluster was before. */
export const ADAPTED_TIMEOUT_MS_MAX = 3_000

/** The last contact in a term. Until the first, it has no leader, and its time is Infinity. */
interface Contact {
  readonly term: number
  readonly leaderId: NodeId | undefined
  readonly atMs: number
}

export class ElectionTimeout {
  readonly #raft: RaftNode
  readonly #transport: Pick<PeerTransport, 'roundTripMs'>
  readonly #configuredMs: number
  #contact: Contact = { term: 0, leaderId: undefined, atMs: Infinity }
  /** The last contact with a leader that was replaced because of its silence. */
  #former: Contact | undefined
  #lastPauseMs = 0
  /** On the leader, the peers that it has heard since the last contact. */
  #heard: NodeId[] = []
  /** The timeout that was needed after the last pause. */
  #peak = { ms: 0, atMs: -Infinity }

  constructor(raft: RaftNode, transport: Pick<PeerTransport, 'roundTripMs'>, configuredTicks: number) {
    this.#raft = raft
    this.#transport = transport
    this.#configuredMs = configuredTicks * TICK_MS
  }

  /** A follower depends only on the link to its leader. Any other node may need a response from every voter. */
  neededTicks(nowMs: number): number {
    const { leaderId, isLeader, confState } = this.#raft
    const peers = leaderId === undefined || isLeader ? voterIds(confState) : [leaderId]
    let ms = this.#forPausesMs(nowMs)
    for (const peer of peers) ms = Math.max(ms, ROUND_TRIPS * (this.#transport.roundTripMs?.(peer) ?? 0))
    return Math.floor(Math.min(ms, ADAPTED_TIMEOUT_MS_MAX) / TICK_MS)
  }

  /** Call after the core has handled a message. */
  onMessage(message: Message, isAccepted: boolean, nowMs: number): void {
    const { isLeader, leaderId, term } = this.#raft
    if (term !== this.#contact.term) this.#onNewTerm(nowMs)
    if (message.from === this.#former?.leaderId) this.#onFormerLeader(this.#former, nowMs)
    if (!isAccepted) return
    if (isLeader ? !this.#completesQuorum(message.from) : message.from !== leaderId) return
    const silentMs = nowMs - this.#contact.atMs
    this.#contact = { term, leaderId, atMs: nowMs }
    if (silentMs < this.#configuredMs / 2) return
    this.#lastPauseMs = silentMs
    this.#raise(Math.min(PAUSE_WEIGHT * silentMs, Math.max(this.#forPausesMs(nowMs), this.#configuredMs)), nowMs)
  }

  /** A paused process keeps its connections, so a silence that includes a reconnection is no pause. */
  onConnection(peer: NodeId): void {
    const { term, leaderId } = this.#contact
    if (peer === this.#former?.leaderId) this.#former = undefined
    if (leaderId === peer || leaderId === this.#raft.id) this.#contact = { term, leaderId: undefined, atMs: Infinity }
  }

  #onNewTerm(nowMs: number): void {
    const last = this.#contact
    this.#contact = { term: this.#raft.term, leaderId: undefined, atMs: Infinity }
    if (last.leaderId === this.#raft.id) {
      // A leader that resumes may read old responses before it learns of its successor.
      const hasJustResumed = nowMs - this.#peak.atMs < this.#configuredMs
      this.#onNeedlessElection(Math.max(nowMs - last.atMs, hasJustResumed ? this.#lastPauseMs : 0), nowMs)
    } else if (nowMs - last.atMs >= this.#configuredMs) this.#former = last
  }

  /** Any message from a replaced leader shows that it was alive. It may have learned of its successor first. */
  #onFormerLeader({ atMs }: Contact, nowMs: number): void {
    this.#onNeedlessElection(nowMs - atMs, nowMs)
    this.#former = undefined
  }

  /** A shorter silence has not caused the election, and no timeout would have outlasted a longer one. */
  #onNeedlessElection(silentMs: number, nowMs: number): void {
    if (silentMs >= this.#configuredMs && silentMs <= ADAPTED_TIMEOUT_MS_MAX)
      this.#raise(PAUSE_WEIGHT * silentMs, nowMs)
  }

  #raise(byMs: number, nowMs: number): void {
    this.#peak = { ms: Math.min(this.#forPausesMs(nowMs) + byMs, ADAPTED_TIMEOUT_MS_MAX), atMs: nowMs }
    this.#raft.reportNeededTimeout(this.neededTicks(nowMs))
  }

  #completesQuorum(peer: NodeId): boolean {
    const { confState, id } = this.#raft
    if (!this.#heard.includes(peer)) this.#heard.push(peer)
    if (!isQuorum(confState, [id, ...this.#heard])) return false
    this.#heard = []
    return true
  }

  #forPausesMs(nowMs: number): number {
    return this.#peak.ms * 0.5 ** ((nowMs - this.#peak.atMs) / HALF_LIFE_MS)
  }
}

// Tracks, on the leader, how long each peer has been responsive or unresponsive, and whether it keeps up with the log.
import type { LogIndex, NodeId, PeerStatus, RaftNode, Term } from '../../raft/index.ts'
import type { Clock } from '../ports.ts'

interface Observed {
  isAlive: boolean
  /** When `isAlive` last changed, or when this node became the leader. */
  sinceMs: number
}

export interface HealthLimits {
  /** The interval between Raft ticks. */
  readonly tickMs: number
  readonly electionTimeoutMs: number
}

export class PeerHealth {
  readonly #raft: RaftNode
  readonly #clock: Clock
  readonly #limits: HealthLimits
  readonly #observed = new Map<NodeId, Observed>()
  #peers = new Map<NodeId, PeerStatus>()
  #term: Term = 0
  /** Samples of the last log index, oldest first. The first sample is about one election timeout old. */
  #marks: { readonly atMs: number; readonly index: LogIndex }[] = []

  constructor(raft: RaftNode, clock: Clock, limits: HealthLimits) {
    this.#raft = raft
    this.#clock = clock
    this.#limits = limits
  }

  /** Call periodically while this node is the leader. */
  observe(): void {
    const { term, lastIndex } = this.#raft
    const now = this.#clock.now()
    const { tickMs, electionTimeoutMs } = this.#limits
    if (term !== this.#term) {
      this.#term = term
      this.#observed.clear()
      this.#marks = []
    }
    this.#marks.push({ atMs: now, index: lastIndex })
    while (this.#marks.length > 1 && this.#marks[1]!.atMs <= now - electionTimeoutMs) this.#marks.shift()
    this.#peers = new Map(this.#raft.status().peers.map((peer) => [peer.id, peer]))
    for (const [id, { silentTicks }] of this.#peers) {
      const isAlive = silentTicks * tickMs <= electionTimeoutMs
      const known = this.#observed.get(id)
      if (known === undefined) this.#observed.set(id, { isAlive, sinceMs: now })
      else if (known.isAlive !== isAlive) Object.assign(known, { isAlive, sinceMs: now })
    }
  }

  /** True during the first election timeout of this leadership, when it is not yet known which peers respond. */
  get isNewLeader(): boolean {
    const first = this.#marks[0]
    return first === undefined || this.#clock.now() - first.atMs < this.#limits.electionTimeoutMs
  }

  /** Whether the member has responded within the last election timeout. */
  isAlive(id: NodeId): boolean {
    return id === this.#raft.id || this.#observed.get(id)?.isAlive === true
  }

  /** How long the member has been responsive without interruption, or 0 if it is unresponsive. */
  aliveMs(id: NodeId): number {
    const known = this.#observed.get(id)
    return known?.isAlive === true ? this.#clock.now() - known.sinceMs : 0
  }

  /** How long this leader has seen the member as unresponsive, or 0 if it is responsive. */
  silentMs(id: NodeId): number {
    const known = this.#observed.get(id)
    return known === undefined || known.isAlive || id === this.#raft.id ? 0 : this.#clock.now() - known.sinceMs
  }

  matchIndex(id: NodeId): LogIndex {
    return this.#peers.get(id)?.matchIndex ?? 0
  }

  /**
   * How far the member is behind the leader's log as of one election timeout ago. A member without a state lacks all
   * entries.
   */
  lagEntries(id: NodeId): number {
    if (id === this.#raft.id) return 0
    if (this.#peers.get(id)?.isStateless === true) return this.#raft.lastIndex
    return Math.max(0, (this.#marks[0]?.index ?? this.#raft.lastIndex) - this.matchIndex(id))
  }
}

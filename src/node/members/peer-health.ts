// Tracks, on the leader, how long each peer has been responsive or unresponsive, and whether it keeps up with the log.
import type { LogIndex, NodeId, PeerStatus, RaftNode, Term } from '../../raft/index.ts'
import type { Clock } from '../ports.ts'
import { BacklogTimer, USUAL_BACKLOG_MS_MAX } from '../backlog-timer.ts'
import { STALL_MS } from '../limits.ts'

interface Observed {
  isAlive: boolean
  /** When `isAlive` last changed, or when this node became the leader. */
  sinceMs: number
}

/** A sample of a log index. */
interface Mark {
  readonly atMs: number
  readonly index: LogIndex
}

/** Drops the marks that are not needed to look back as far as `oldestMs`. */
function addMark(marks: Mark[], mark: Mark, oldestMs: number): void {
  marks.push(mark)
  while (marks.length > 1 && marks[1]!.atMs <= oldestMs) marks.shift()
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
  /** How long each member, including this one, takes to store entries. */
  readonly #storing = new Map<NodeId, BacklogTimer>()
  #peers = new Map<NodeId, PeerStatus>()
  #term: Term = 0
  /** Samples of the last log index, oldest first. They cover the longest time that `lagEntries` tolerates. */
  #marks: Mark[] = []
  /** Samples of the commit index. A follower keeps them too, so that it knows each member's lag when it is elected. */
  readonly #commits: Mark[] = []

  constructor(raft: RaftNode, clock: Clock, limits: HealthLimits) {
    this.#raft = raft
    this.#clock = clock
    this.#limits = limits
  }

  /**
   * Call periodically, and before a decision that must not wait for the next call. Except for `observe`, this class is
   * valid only on the leader.
   */
  observe(): void {
    const { term, lastIndex, commitIndex, isLeader } = this.#raft
    const now = this.#clock.now()
    addMark(this.#commits, { atMs: now, index: commitIndex }, now - STALL_MS)
    if (!isLeader) return
    const { timeoutMs } = this
    if (term !== this.#term) {
      this.#term = term
      this.#observed.clear()
      this.#storing.clear()
      this.#marks = []
    }
    addMark(this.#marks, { atMs: now, index: lastIndex }, now - timeoutMs - USUAL_BACKLOG_MS_MAX)
    this.#peers = new Map(this.#raft.status().peers.map((peer) => [peer.id, peer]))
    for (const [id, { silentTicks }] of this.#peers) {
      const isAlive = silentTicks * this.#limits.tickMs <= timeoutMs
      const known = this.#observed.get(id)
      if (known === undefined) this.#observed.set(id, { isAlive, sinceMs: now })
      else if (known.isAlive !== isAlive) Object.assign(known, { isAlive, sinceMs: now })
    }
    for (const id of [this.#raft.id, ...this.#peers.keys()]) {
      if (!this.#storing.has(id)) this.#storing.set(id, new BacklogTimer())
      this.#storing.get(id)!.observe(this.matchIndex(id), lastIndex, now)
    }
  }

  /** The election timeout, which slow links lengthen. */
  get timeoutMs(): number {
    return Math.max(this.#limits.electionTimeoutMs, this.#raft.timeoutTicks * this.#limits.tickMs)
  }

  /**
   * How long the member may take to store an entry before it counts as behind. This follows its recent speed, so that a
   * slow disk is tolerated, and a fast one that hangs is noticed quickly.
   */
  storeTimeoutMs(id: NodeId): number {
    const lastMs = this.#storing.get(id)?.lastMs ?? 0
    return Math.max(this.timeoutMs, lastMs > USUAL_BACKLOG_MS_MAX ? 0 : Math.min(2 * lastMs, USUAL_BACKLOG_MS_MAX))
  }

  /** True during the first election timeout of this leadership, when it is not yet known which peers respond. */
  get isNewLeader(): boolean {
    const first = this.#marks[0]
    return first === undefined || this.#clock.now() - first.atMs < this.timeoutMs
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
    return id === this.#raft.id ? this.#raft.persistedIndex : (this.#peers.get(id)?.matchIndex ?? 0)
  }

  /**
   * How far the member is behind the leader's log as of its `storeTimeoutMs` ago. A member without a state lacks all
   * entries.
   */
  lagEntries(id: NodeId): number {
    if (id === this.#raft.id) return 0
    if (this.#peers.get(id)?.isStateless === true) return this.#raft.lastIndex
    const dueMs = this.#clock.now() - this.storeTimeoutMs(id)
    const mark = this.#marks.findLast(({ atMs }) => atMs <= dueMs) ?? this.#marks[0]
    return Math.max(0, (mark?.index ?? this.#raft.lastIndex) - this.matchIndex(id))
  }

  needsSnapshot(id: NodeId): boolean {
    const peer = this.#peers.get(id)
    return peer?.kind === 'snapshot' || peer?.isStateless === true
  }

  /**
   * Whether the member is not known to have all that was committed `ms` before the last observation. Entries that are
   * not committed do not count, because a load that slows all members leaves none of them behind. A member that has
   * acknowledged nothing in this term always lags, because its disk space is unknown too.
   */
  lagsBy(id: NodeId, ms: number): boolean {
    const dueIndex = this.#committedBefore(ms) ?? this.#commits[0]?.index ?? this.#raft.commitIndex
    return this.matchIndex(id) < Math.max(1, dueIndex)
  }

  /** Whether the member needs a snapshot, or lacks entries that were committed `STALL_MS` ago. */
  isBehind(id: NodeId): boolean {
    const peer = this.#peers.get(id)
    // A new leader has no acknowledgement yet, but a member that lags has rejected its first append.
    const isUnknown = peer?.matchIndex === 0 && this.aliveMs(id) < STALL_MS
    const storedMax = isUnknown ? peer.nextIndex - 1 : (peer?.matchIndex ?? Infinity)
    return this.needsSnapshot(id) || storedMax < (this.#committedBefore(STALL_MS) ?? 0)
  }

  #committedBefore(ms: number): LogIndex | undefined {
    const dueMs = (this.#commits.at(-1)?.atMs ?? 0) - ms
    return this.#commits.findLast(({ atMs }) => atMs <= dueMs)?.index
  }
}

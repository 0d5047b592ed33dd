// Hands leadership over to a voter in a better zone (`--leader-zones`). Elections are unaffected.
//
// Each member announces its own rank, and a leader only hands over to a lower one. Lists that differ therefore cannot
// cause a cycle. A member without a list neither gives nor takes leadership.
//
// The target must reach every voter that the leader reaches. For example, the link between the zones a and b is cut,
// and the leader is in c. A handover to b would leave all of a without a leader.
import { messageOf } from '../../lib/errors.ts'
import { isObject } from '../../lib/objects.ts'
import type { NodeId, RaftNode } from '../../raft/index.ts'
import type { PeerHealth } from '../members/peer-health.ts'
import type { Clock, Logger, PeerTransport } from '../ports.ts'

/** The interval between two checks of the voters, and also the lag that a target may have. */
const CHECK_MS = 1_000
const ASK_TIMEOUT_MS = 2_000
/** How long a voter must pass every check. Each of its failures doubles this time, up to 32 minutes. */
const FIT_MS = 30_000
const DOUBLINGS_MAX = 6
/** Losing leadership sooner counts as a failure. Keeping it for this long clears all failures. */
const PROVEN_MS = 600_000

export interface PreferredLeaderParts {
  readonly clock: Clock
  readonly logger: Logger
  readonly raft: RaftNode
  readonly transport: Pick<PeerTransport, 'control' | 'hello'>
  readonly health: Pick<PeerHealth, 'isAlive' | 'lagsBy'>
  readonly rank: number | undefined
  readonly nameOf: (id: NodeId) => string
  /** True while a fault or a shutdown of this node decides who leads. */
  readonly isPaused: () => boolean
  readonly transfer: (to: string) => Promise<void>
}

export class PreferredLeader {
  readonly #parts: PreferredLeaderParts
  readonly #failures = new Map<NodeId, number>()
  /** Since when each better voter has passed every check of this leadership. */
  #fitSinceMs = new Map<NodeId, number>()
  #leader: { readonly id: NodeId; readonly rank: number | undefined; readonly sinceMs: number } | undefined
  #checkAtMs = 0

  constructor(parts: PreferredLeaderParts) {
    this.#parts = parts
  }

  /** Whether the lists, and not the balance of the stores, decide between this node and its leader. */
  get isRankedApart(): boolean {
    const [{ rank, raft }, leaderRank] = [this.#parts, this.#leader?.rank]
    return raft.leaderId !== undefined && rank !== undefined && leaderRank !== undefined && rank !== leaderRank
  }

  /** Followers count failures too, because any of them may win the election after a preferred leader has crashed. */
  onRoleChange(): void {
    const { raft, clock, rank } = this.#parts
    const [id, last, nowMs] = [raft.leaderId, this.#leader, clock.now()]
    this.#fitSinceMs = new Map()
    if (rank === undefined || id === undefined) return
    const leaderRank = raft.isLeader ? rank : this.#rankOf(id)
    this.#leader = { id, rank: leaderRank, sinceMs: id === last?.id ? last.sinceMs : nowMs }
    if (last === undefined || last.id === id) return
    if (nowMs - last.sinceMs >= PROVEN_MS) this.#failures.delete(last.id)
    // Handing over to a better zone is no failure.
    else if ((leaderRank ?? Infinity) >= (last.rank ?? Infinity)) this.#addFailure(last.id)
  }

  /** Called periodically. Never rejects. */
  async check(): Promise<void> {
    const { raft, clock, rank = 0, isPaused } = this.#parts
    if (rank === 0 || !raft.isLeader || clock.now() < this.#checkAtMs) return
    const [before, nextAtMs] = [this.#fitSinceMs, clock.now() + CHECK_MS]
    this.#checkAtMs = Infinity
    const fit = await this.#fitVoters(rank)
    // Otherwise the role has changed meanwhile.
    if (this.#fitSinceMs === before) {
      const nowMs = clock.now()
      this.#fitSinceMs = new Map(fit.map((id) => [id, before.get(id) ?? nowMs]))
      const to = fit.find((id) => nowMs - this.#fitSinceMs.get(id)! >= FIT_MS * 2 ** (this.#failures.get(id) ?? 0))
      if (to !== undefined && !isPaused() && !this.#isBusy) await this.#handOver(to)
    }
    this.#checkAtMs = nextAtMs
  }

  /** A new leader would have to start a snapshot again, and could not finish a request to change the voters. */
  get #isBusy(): boolean {
    const { raft } = this.#parts
    const isSending = raft.status().peers.some(({ kind, isActive }) => kind === 'snapshot' && isActive)
    return isSending || raft.isTransferring || raft.confState.votersOutgoing.length > 0
  }

  /** The better voters that could lead now, best first. */
  async #fitVoters(rank: number): Promise<NodeId[]> {
    const { raft, transport, health } = this.#parts
    const voters = raft.status().peers.filter(({ id }) => raft.confState.voters.includes(id) && health.isAlive(id))
    const needed = [raft.id, ...voters.map(({ id }) => id)]
    const better = voters
      .filter(({ id, isSpaceLow }) => (this.#rankOf(id) ?? rank) < rank && !isSpaceLow && !health.lagsBy(id, CHECK_MS))
      .sort((a, b) => this.#rankOf(a.id)! - this.#rankOf(b.id)!)
    const fit = better.map(async ({ id }) => {
      // A member that does not respond is not fit.
      const report = await transport.control(id, 'state-sums', {}, ASK_TIMEOUT_MS).catch(() => undefined)
      const reached = isObject(report) ? report['couldLead'] : undefined
      return Array.isArray(reached) && needed.every((voter) => voter === id || reached.includes(voter)) ? [id] : []
    })
    return (await Promise.all(fit)).flat()
  }

  async #handOver(id: NodeId): Promise<void> {
    const { logger, nameOf, transfer } = this.#parts
    const to = nameOf(id)
    this.#fitSinceMs.delete(id)
    logger.info({ to }, 'transferring leadership to a member in a preferred zone')
    try {
      await transfer(to)
    } catch (error) {
      this.#addFailure(id)
      logger.warn({ to, error: messageOf(error) }, 'failed to transfer leadership to a member in a preferred zone')
    }
  }

  #addFailure(id: NodeId): void {
    const { voters } = this.#parts.raft.confState
    this.#failures.set(id, Math.min(DOUBLINGS_MAX, (this.#failures.get(id) ?? 0) + 1))
    for (const known of this.#failures.keys()) if (!voters.includes(known)) this.#failures.delete(known)
  }

  #rankOf(id: NodeId): number | undefined {
    return this.#parts.transport.hello(id)?.leaderRank
  }
}

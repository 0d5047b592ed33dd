// Decides when a leader hands over without being asked. It looks for a successor in these cases:
//
// - Its state has stalled. Nothing expires, and writes are rejected once too many entries wait to be applied.
// - It is low on disk space. The leader's free space determines whether writes are accepted.
// - It is healthy, but a voter has a better rank in `--leader-zones`. Each member announces its own rank, so lists that
//   differ cannot cause a cycle. A member without a list neither gives nor takes leadership.
//
// The leader stays unless a voter is fit (leader-fitness.ts), so a fault that affects every node causes no transfer.
// The Raft core handles a stalled log itself (raft/transfer.ts).
import type { NodeId, Term } from '../../raft/index.ts'
import type { NodeDriver } from '../driver/node-driver.ts'
import type { Logger } from '../ports.ts'
import type { FitnessParts, FitnessProbe, LeaderFitness } from './leader-fitness.ts'

const PROBE_TIMEOUT_MS = 2_000
/**
 * Members that share a disk check it at different times. After this delay, twice the space guard's interval, all of
 * them have reported the shortage.
 */
const SETTLED_MS = 1_000
/** How long a leader that is low on space keeps accepting writes. These writes may use half of the reserve. */
const GRACE_MS = 3_000
/** Time between the attempts of a leader with a fault. Each attempt can block all writes for an election timeout. */
const RETRY_MS = 10_000
/** How long a voter in a better zone must pass every check. Each of its failures doubles this, up to 32 minutes. */
const FIT_MS = 30_000
const DOUBLINGS_MAX = 6
/** Losing leadership sooner counts as a failure. Keeping it for this long clears all failures. */
const PROVEN_MS = 600_000

const REASONS = {
  'stalled-state': {
    checkEveryMs: 500,
    message: 'this node is stalled: transferring leadership to a member that makes progress',
  },
  'low-space': {
    checkEveryMs: 500,
    message: 'free disk space is below the reserve: transferring leadership to a member with more space',
  },
  zone: { checkEveryMs: 1_000, message: 'transferring leadership to a member in a preferred zone' },
} as const

export interface PolicyParts extends Pick<FitnessParts, 'clock' | 'raft' | 'space' | 'roster'> {
  readonly logger: Logger
  readonly driver: Pick<NodeDriver, 'isActive' | 'requestTurn'>
  readonly fitness: LeaderFitness
  readonly rank: number | undefined
}

/**
 * The search for a successor. It is replaced when the term or the reason changes, so a check that was waiting for
 * responses at that time has no effect on the next search.
 */
interface Search {
  readonly term: Term
  readonly reason: keyof typeof REASONS
  /** When the leader first had a reason. A change of the reason does not reset it. */
  readonly sinceMs: number
  /** Infinity while a check waits for responses. */
  checkAtMs: number
  probes: ReadonlyMap<NodeId, FitnessProbe>
  /** Since when each voter has passed every check. */
  fitSinceMs: Map<NodeId, number>
  lastTarget?: NodeId
}

export class LeadershipPolicy {
  readonly #parts: PolicyParts
  readonly #failures = new Map<NodeId, number>()
  #search: Search | undefined
  #leader: { readonly id: NodeId; readonly rank: number; readonly sinceMs: number } | undefined
  /** The target of a handover to a better zone, until its outcome is known. */
  #offeredTo: NodeId | undefined

  constructor(parts: PolicyParts) {
    this.#parts = parts
  }

  /** Whether another member may still take over soon. Valid only while this node leads with too little disk space. */
  get isTransferExpected(): boolean {
    const { clock, space } = this.#parts
    return clock.now() - Math.max(space.sinceMs, this.#currentSearch()?.sinceMs ?? Infinity) < GRACE_MS
  }

  /** Whether the lists, and not the balance of the stores, decide between this node and its leader. */
  get isRankedApart(): boolean {
    const { rank, raft } = this.#parts
    const leaderRank = this.#leader?.rank ?? Infinity
    return raft.leaderId !== undefined && leaderRank !== Infinity && leaderRank !== rank
  }

  /** Why each other voter has not taken over, by name. Undefined unless this node looks for a better zone. */
  zoneObstacles(): Record<string, string> | undefined {
    const { fitness, roster } = this.#parts
    const search = this.#currentSearch()
    if (search?.reason !== 'zone') return undefined
    const explain = (id: NodeId): string => this.#zoneObstacleOf(id, search) ?? 'is about to take over'
    return Object.fromEntries(fitness.voters().map(({ id }) => [roster.nameOf(id), explain(id)]))
  }

  /** Followers count failures too, because any of them may win the election after a preferred leader has crashed. */
  onRoleChange(): void {
    const { raft, clock, fitness, rank } = this.#parts
    const id = raft.leaderId
    if (rank === undefined || id === undefined) return
    this.#reviewOffer()
    const last = this.#leader
    const sinceMs = id === last?.id ? last.sinceMs : clock.now()
    this.#leader = { id, rank: raft.isLeader ? rank : fitness.rankOf(id), sinceMs }
    if (last === undefined || last.id === id) return
    if (sinceMs - last.sinceMs >= PROVEN_MS) this.#failures.delete(last.id)
    // Handing over to a better zone is no failure.
    else if (this.#leader.rank >= last.rank) this.#addFailure(last.id)
  }

  /** Called periodically. Never rejects. */
  async check(): Promise<void> {
    const { clock, fitness } = this.#parts
    this.#reviewOffer()
    const search = this.#currentSearch()
    if (search === undefined || clock.now() < search.checkAtMs) return
    const candidates = this.#candidates(search)
    if (candidates.length === 0) return this.#record(search, new Map())
    search.checkAtMs = Infinity
    const probes = candidates.map(async (id) => [id, await fitness.probe(id, PROBE_TIMEOUT_MS)] as const)
    const responses = new Map(await Promise.all(probes))
    if (this.#currentSearch() !== search) return
    search.checkAtMs = clock.now() + REASONS[search.reason].checkEveryMs
    this.#record(search, responses)
    const isReady = (id: NodeId): boolean =>
      search.fitSinceMs.has(id) && (search.reason !== 'zone' || this.#zoneObstacleOf(id, search) === undefined)
    const to = this.#candidates(search).find(isReady)
    if (to !== undefined) this.#handOver(to, search)
  }

  #currentSearch(): Search | undefined {
    const { clock, driver, fitness, raft, rank = 0 } = this.#parts
    const reason = fitness.ownProblem ?? (rank > 0 ? 'zone' : undefined)
    if (!driver.isActive || !raft.isLeader || reason === undefined || reason === 'stop')
      return (this.#search = undefined)
    const { term } = raft
    const last = this.#search?.term === term ? this.#search : undefined
    if (last?.reason === reason) return last
    const sinceMs = last?.sinceMs ?? clock.now()
    return (this.#search = { term, reason, sinceMs, checkAtMs: 0, probes: new Map(), fitSinceMs: new Map() })
  }

  /** The voters that are worth a probe, best first. */
  #candidates({ reason, lastTarget }: Search): NodeId[] {
    const { clock, fitness, raft, space, rank = 0 } = this.#parts
    if (reason === 'low-space' && clock.now() - space.sinceMs < SETTLED_MS) return []
    if (reason !== 'zone' && raft.isTransferring) return []
    const ids = fitness.voters().map(({ id }) => id)
    const wanted = reason === 'zone' ? ids.filter((id) => fitness.rankOf(id) < rank) : ids
    const costOf = (id: NodeId): number =>
      reason === 'zone'
        ? fitness.rankOf(id)
        : 2 * Number(fitness.lacksSpace(id, 'low-space')) + Number(id === lastTarget)
    return wanted.filter((id) => fitness.obstacleOf(id, reason) === undefined).sort((a, b) => costOf(a) - costOf(b))
  }

  #record(search: Search, probes: Search['probes']): void {
    const { clock, fitness } = this.#parts
    const fit = [...probes].filter(([id, probe]) => fitness.obstacleOf(id, search.reason, probe) === undefined)
    search.probes = probes
    search.fitSinceMs = new Map(fit.map(([id]) => [id, search.fitSinceMs.get(id) ?? clock.now()]))
  }

  /** The leader is healthy, so it can afford to wait for a voter that has proven itself, and for a quiet moment. */
  #zoneObstacleOf(id: NodeId, { probes, fitSinceMs }: Search): string | undefined {
    const { clock, fitness, raft, rank = 0 } = this.#parts
    const obstacle = fitness.obstacleOf(id, 'zone', probes.get(id))
    if (obstacle !== undefined) return obstacle
    if (fitness.rankOf(id) >= rank) return 'has no better rank in its own --leader-zones'
    const fitMs = clock.now() - (fitSinceMs.get(id) ?? clock.now())
    const leftMs = FIT_MS * 2 ** (this.#failures.get(id) ?? 0) - fitMs
    if (leftMs > 0) return `must stay healthy for another ${Math.ceil(leftMs / 1_000)} s`
    // A new leader would have to start a snapshot again, and could not finish a request to change the voters.
    const isSending = raft.status().peers.some(({ kind, isActive }) => kind === 'snapshot' && isActive)
    if (isSending) return 'must wait until the leader has sent a snapshot'
    if (raft.confState.votersOutgoing.length > 0) return 'must wait until the voters have changed'
    return raft.isTransferring ? 'must wait for another transfer' : fitness.obstacleOf(id, 'request', probes.get(id))
  }

  #handOver(to: NodeId, search: Search): void {
    const { clock, driver, logger, raft, roster } = this.#parts
    if (raft.transferLeadership(to).kind === 'dropped') return
    logger.info({ to: roster.nameOf(to) }, REASONS[search.reason].message)
    driver.requestTurn()
    search.lastTarget = to
    search.fitSinceMs.delete(to)
    if (search.reason === 'zone') this.#offeredTo = to
    else search.checkAtMs = clock.now() + RETRY_MS
  }

  #reviewOffer(): void {
    const { logger, raft, roster } = this.#parts
    const to = this.#offeredTo
    if (to === undefined || raft.isTransferring || raft.leaderId === undefined) return
    this.#offeredTo = undefined
    if (raft.leaderId === to) return
    this.#addFailure(to)
    logger.warn({ to: roster.nameOf(to) }, 'failed to transfer leadership to a member in a preferred zone')
  }

  #addFailure(id: NodeId): void {
    const { voters } = this.#parts.raft.confState
    this.#failures.set(id, Math.min(DOUBLINGS_MAX, (this.#failures.get(id) ?? 0) + 1))
    for (const known of this.#failures.keys()) if (!voters.includes(known)) this.#failures.delete(known)
  }
}

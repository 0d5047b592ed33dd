// Decides whether a voter is fit to take over from the leader. The leader judges from what it knows of the voter's log
// and disk, and from a report that the voter sends on request. How much it demands depends on the reason:
//
//   reason          tolerated lag                 disk space                   report
//   stop            none                          required                     not requested
//   low-space       none                          required                     makes progress
//   stalled-state   none                          not required                 makes progress
//   request         what its link and disk need   required if a quorum has it  makes progress if the leader does
//   zone            one second                    required                     is healthy, and reaches all voters
//
// Lag is the age of the oldest committed entry that the voter has not stored. A transfer blocks all writes until its
// target has stored the whole log. Under constant writes, even a healthy voter lacks what was committed during its last
// round trip and log write. One that lacks more has a backlog, which it must work off while writes continue.
import { isObject } from '../../lib/objects.ts'
import { sleep } from '../../lib/timers.ts'
import type { NodeId, PeerStatus, RaftNode } from '../../raft/index.ts'
import { bySuccession } from '../../raft/transfer.ts'
import { SWEEP_MS, type NodeDriver } from '../driver/node-driver.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import { LIMITS } from '../limits.ts'
import type { PeerHealth } from '../members/peer-health.ts'
import type { Roster } from '../members/roster.ts'
import type { Clock, PeerTransport } from '../ports.ts'
import type { SpaceGuard } from '../writes/space-guard.ts'

/** A voter is checked many times before a handover to its zone, so a brief delay must not count against it. */
const ZONE_LAG_MS = 1_000
/** The reason why a request has failed must reach a client before its default timeout. */
const WAIT_MS = 4_000
/** A longer round trip is a queue, not a distance. */
const ROUND_TRIP_MS_MAX = 750

export type TransferReason = 'stop' | 'low-space' | 'stalled-state' | 'request' | 'zone'

/** What a member says about itself. These fields are part of the response to the control request `state-sums`. */
export interface FitnessReport {
  /** It has caught up, and keeps its state current. */
  readonly isProgressing: boolean
  /** The duration of its fastest recent log write. */
  readonly syncMs?: number | undefined
  /** The members that it reaches. Empty if it is slow, has a fault, or is about to stop. */
  readonly couldLead: readonly NodeId[]
}

/** The outcome of a request for a report. */
export type FitnessProbe = (FitnessReport & { readonly roundTripMs: number }) | 'no-response'

export interface FitnessParts {
  readonly clock: Clock
  readonly raft: RaftNode
  readonly driver: Pick<NodeDriver, 'measures'>
  readonly transport: Pick<PeerTransport, 'control' | 'hello'>
  readonly roster: Pick<Roster, 'others' | 'nameOf'>
  readonly peers: Pick<PeerHealth, 'observe' | 'isAlive' | 'needsSnapshot' | 'lagsBy'>
  readonly health: Pick<HealthMonitor, 'isProgressing' | 'isSlow' | 'isStateStalled'>
  readonly space: Pick<SpaceGuard, 'level' | 'sinceMs'>
  readonly isStopping: () => boolean
}

export class LeaderFitness {
  readonly #parts: FitnessParts

  constructor(parts: FitnessParts) {
    this.#parts = parts
  }

  /** The reason why this node would give up leadership, wherever it runs. */
  get ownProblem(): 'stalled-state' | 'low-space' | 'stop' | undefined {
    const { health, space, isStopping } = this.#parts
    if (health.isStateStalled) return 'stalled-state'
    if (space.level !== 'enough') return 'low-space'
    return isStopping() ? 'stop' : undefined
  }

  ownReport(): FitnessReport {
    const { driver, health, roster, transport } = this.#parts
    const { isProgressing, isSlow } = health
    const reached = roster.others.map(({ id }) => id).filter((id) => transport.hello(id) !== undefined)
    const isHealthy = isProgressing && !isSlow && this.ownProblem === undefined
    return { isProgressing, syncMs: driver.measures.recentSyncs.estimateMs, couldLead: isHealthy ? reached : [] }
  }

  /** Never rejects. */
  async probe(id: NodeId, timeoutMs: number): Promise<FitnessProbe> {
    const { clock, transport } = this.#parts
    const startMs = clock.now()
    const response = await transport.control(id, 'state-sums', {}, timeoutMs).catch(() => undefined)
    return isReport(response) ? { ...response, roundTripMs: clock.now() - startMs } : 'no-response'
  }

  /** The other voters, starting with the longest log. Empty unless this node leads. */
  voters(): PeerStatus[] {
    const { raft } = this.#parts
    const { peers } = raft.status()
    return peers.filter(({ id }) => raft.confState.voters.includes(id)).sort(bySuccession)
  }

  /** A voter's position in its own `--leader-zones`. Infinity if it has no list, or is not connected. */
  rankOf(id: NodeId): number {
    return this.#parts.transport.hello(id)?.leaderRank ?? Infinity
  }

  /**
   * Returns undefined if the voter is fit, and otherwise the reason, as in "n2 is unreachable" without the name.
   * Without a probe, it judges only what the leader knows itself.
   */
  obstacleOf(id: NodeId, reason: TransferReason, probe?: FitnessProbe): string | undefined {
    const { health, peers, roster } = this.#parts
    // The last sweep may precede an election or a response.
    peers.observe()
    if (!this.voters().some((voter) => voter.id === id)) return 'is not a voter'
    if (!peers.isAlive(id)) return 'is unreachable'
    if (peers.needsSnapshot(id)) return 'is behind: it needs a snapshot'
    if (this.lacksSpace(id, reason)) return 'is low on disk space'
    if (probe === 'no-response') return 'responds too slowly'
    const lagMs = toleratedLagMs(reason, probe)
    if (peers.lagsBy(id, lagMs)) return `has not caught up: it lags by more than the ${lagMs} ms that are allowed`
    if (probe === undefined) return undefined
    if (!probe.isProgressing && (reason !== 'request' || health.isProgressing))
      return 'has not caught up: it has not applied recent entries'
    if (reason !== 'zone') return undefined
    if (!probe.couldLead.includes(this.#parts.raft.id)) return 'is slow or about to stop'
    // For example, the link between the zones a and b is cut, and the leader is in c. A handover to b would leave all
    // of a without a leader.
    const isMissed = (other: NodeId): boolean =>
      other !== id && peers.isAlive(other) && !probe.couldLead.includes(other)
    const missed = this.voters().find((voter) => isMissed(voter.id))
    return missed && `does not reach ${roster.nameOf(missed.id)}`
  }

  /**
   * A voter that is low on space still renews leases, so it does better than a stalled leader. Without a quorum that
   * has space, any leader rejects writes, so an operator may choose any voter.
   */
  lacksSpace(id: NodeId, reason: TransferReason): boolean {
    if (reason === 'stalled-state' || (reason === 'request' && !this.#parts.raft.hasQuorumSpace)) return false
    return this.#parts.raft.status().peers.some((peer) => peer.id === id && peer.isSpaceLow)
  }

  /** The fit voter in the best zone, for a leader that cannot wait. There is one whenever a majority has space. */
  successor(): NodeId | undefined {
    const fit = this.voters().filter(({ id }) => this.obstacleOf(id, 'stop') === undefined)
    const bestRank = Math.min(...fit.map(({ id }) => this.rankOf(id)))
    return fit.find(({ id }) => this.rankOf(id) === bestRank)?.id
  }

  /** Resolves with undefined once the target of a request is fit or `isWanted` is false, or else with the obstacle. */
  async awaitTarget(id: NodeId, isWanted: () => boolean): Promise<string | undefined> {
    const { clock } = this.#parts
    const endMs = clock.now() + WAIT_MS
    let probe: FitnessProbe = 'no-response'
    for (;;) {
      const latest = await this.probe(id, Math.ceil(Math.max(SWEEP_MS, endMs - clock.now())))
      // The last request may have too little time, so the previous report stays valid.
      if (latest !== 'no-response') probe = latest
      const obstacle = isWanted() ? this.obstacleOf(id, 'request', probe) : undefined
      if (obstacle === undefined || clock.now() + SWEEP_MS >= endMs) return obstacle
      await sleep(clock, SWEEP_MS)
    }
  }
}

function toleratedLagMs(reason: TransferReason, probe: Exclude<FitnessProbe, string> | undefined): number {
  if (reason === 'zone') return ZONE_LAG_MS
  if (reason !== 'request' || probe === undefined) return 0
  // An entry may wait for one sync before its own starts.
  const writeMs = Math.min(2 * (probe.syncMs ?? Infinity), LIMITS.slowLogWriteMsMax)
  return Math.ceil(Math.min(probe.roundTripMs, ROUND_TRIP_MS_MAX) + writeMs + 2 * SWEEP_MS)
}

const isReport = (value: unknown): value is FitnessReport =>
  isObject(value) &&
  typeof value['isProgressing'] === 'boolean' &&
  typeof (value['syncMs'] ?? 0) === 'number' &&
  Array.isArray(value['couldLead'])

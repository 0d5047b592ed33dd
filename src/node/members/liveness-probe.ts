// Probes which members are responsive right now. A member normally counts as alive for one election timeout after its
// last response. That is too imprecise for a membership change: if a voter has just crashed, the new configuration
// might have no quorum. Every change therefore starts with a probe of all members.
import { memberIds } from '../../raft/quorum.ts'
import type { LogIndex, NodeId, RaftNode, Term } from '../../raft/index.ts'
import type { Clock } from '../ports.ts'
import type { PeerHealth } from './peer-health.ts'

/** The liveness data against which membership changes are validated. */
export type Liveness = Pick<PeerHealth, 'isAlive' | 'silentMs' | 'lagEntries'>

export interface LivenessProbeParts {
  readonly raft: RaftNode
  readonly clock: Clock
  readonly health: PeerHealth
  /** Tells the driver that the Raft core has new output. */
  readonly onProposed: () => void
}

/** A round that takes longer than half an election timeout is repeated, up to this many rounds in total. */
const ROUNDS_MAX = 3

interface Round {
  readonly number: LogIndex
  readonly term: Term
  readonly askedMs: number
  readonly roundsLeft: number
}

export class LivenessProbe {
  readonly #parts: LivenessProbeParts
  #round: Round | undefined

  constructor(parts: LivenessProbeParts) {
    this.#parts = parts
  }

  /**
   * Returns undefined while a probe is in progress; call it again on each sweep. The result is valid only at the time
   * it is returned, so the next call starts a new probe.
   */
  facts(): Liveness | undefined {
    const { raft, clock, health } = this.#parts
    const round = this.#round
    if (round === undefined || round.term !== raft.term) return this.#ask(ROUNDS_MAX)
    const responded = new Set<NodeId>([raft.id])
    for (const { id, ackedRound } of raft.status().peers) if (ackedRound >= round.number) responded.add(id)
    const isAwaited = (id: NodeId): boolean => !responded.has(id) && (health.isAlive(id) || health.isNewLeader)
    if (memberIds(raft.confState).some(isAwaited)) return undefined
    // If the round is old, start a new one. Either it waited for a member that has failed, so the other responses are
    // outdated, or it is left over from an abandoned request. No change is made while every round takes this long.
    const ageMs = clock.now() - round.askedMs
    if (ageMs > health.timeoutMs) return this.#ask(ROUNDS_MAX)
    if (ageMs > health.timeoutMs / 2 && round.roundsLeft > 0) return this.#ask(round.roundsLeft)
    this.#round = undefined
    return {
      isAlive: (id) => responded.has(id),
      silentMs: (id) => health.silentMs(id),
      lagEntries: (id) => health.lagEntries(id),
    }
  }

  #ask(rounds: number): undefined {
    const { raft, clock, onProposed } = this.#parts
    const number = raft.probeLiveness()
    if (number === undefined) return
    this.#round = { number, term: raft.term, askedMs: clock.now(), roundsLeft: rounds - 1 }
    onProposed()
  }
}

// Replaces a state that still works although its files are damaged. It may be the last one from which the data can be
// read, so the node keeps it until a member that has checked its own files can send a snapshot:
//
// - A leader transfers leadership to such a voter.
// - A follower gives up its state if the leader is such a member, and if the cluster is not short of voters.
//
// If every member is damaged, nothing happens, and `doctor` reports them.
import type { NodeId } from '../../raft/index.ts'
import type { RepairParts } from './repair.ts'

const RETRY_MS = 10_000
/** A check copies the state. If that takes longer, a later request shares its result. */
const TIMEOUT_MS = 10_000

interface VoterReport {
  readonly isProgressing?: boolean
  /** Releases before 0.11.0 omit it. */
  readonly hasIntactFiles?: boolean
}

export class DamagedFiles {
  readonly #parts: RepairParts
  #retryAtMs = 0

  constructor(parts: RepairParts) {
    this.#parts = parts
  }

  /** Called periodically. Never rejects. */
  async sweep(): Promise<void> {
    const { states, raft, roster, clock, logger } = this.#parts
    if (states.current.damage === undefined || raft.leaderId === undefined || clock.now() < this.#retryAtMs) return
    this.#retryAtMs = Infinity
    try {
      if (raft.leaderId === roster.self.id) await this.#transfer()
      if (raft.leaderId !== roster.self.id) await this.#giveUp()
    } catch (error) {
      logger.warn({ error: String(error) }, 'the damaged state cannot be replaced yet')
    }
    this.#retryAtMs = clock.now() + RETRY_MS
  }

  async #transfer(): Promise<void> {
    const { roster, logger, transferLeadership } = this.#parts
    const [id] = [...(await this.#askVoters(() => true))].find(([, report]) => report.hasIntactFiles) ?? []
    if (id === undefined) return
    const to = roster.nameOf(id)
    logger.info({ to }, 'the state of this node is damaged: transferring leadership, so that it can be replaced')
    await transferLeadership(to)
  }

  async #giveUp(): Promise<void> {
    const { states, raft, fail } = this.#parts
    const reports = await this.#askVoters((id) => id === raft.leaderId)
    const { length } = raft.confState.voters
    const hasEnoughVoters = 2 * reports.size > length || reports.size === length - 1
    const hasSource = raft.leaderId !== undefined && reports.get(raft.leaderId)?.hasIntactFiles === true
    const { damage } = states.current
    if (damage !== undefined && hasEnoughVoters && hasSource) fail(damage)
  }

  /** Resolves with the other voters that respond and make progress. */
  async #askVoters(checksFiles: (id: NodeId) => boolean): Promise<ReadonlyMap<NodeId, VoterReport>> {
    const { raft, roster, transport } = this.#parts
    const reports = new Map<NodeId, VoterReport>()
    const ask = async (id: NodeId): Promise<void> => {
      const report = (await transport.control(
        id,
        'state-sums',
        { checksFiles: checksFiles(id) },
        TIMEOUT_MS,
      )) as VoterReport | null
      if (report?.isProgressing === true) reports.set(id, report)
    }
    await Promise.allSettled(raft.confState.voters.filter((id) => id !== roster.self.id).map(ask))
    return reports
  }
}

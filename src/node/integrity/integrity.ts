// Protects the integrity of the state. Members compare digests, a corrupt state is replaced, and the whole state is
// scrubbed periodically.
import type { Roster } from '../members/roster.ts'
import type { NodeOptions, NodePorts } from '../node-options.ts'
import type { RaftNode } from '../../raft/index.ts'
import { Comparison } from './comparison.ts'
import type { Report } from './comparison.ts'
import { Repair } from './repair.ts'
import type { RepairParts } from './repair.ts'
import { Scrubs } from './scrubs.ts'
import type { Verdict } from './verdict.ts'

/** Two checks, because a member that missed the first one may break the tie in the second. */
const DOUBTFUL_COMPARISONS = 2

export interface IntegrityParts extends NodePorts, Pick<RepairParts, 'transferLeadership' | 'fail'> {
  readonly roster: Roster
  readonly raft: RaftNode
}

export class Integrity {
  readonly repair: Repair
  readonly #comparison: Comparison
  readonly #scrubs: Scrubs

  constructor({ version, repair, scrubIntervalMs = 0 }: NodeOptions, parts: IntegrityParts) {
    this.repair = new Repair({ ...parts, version, isAutomatic: repair !== 'manual' })
    this.#comparison = new Comparison({
      ...parts,
      onWrong: (wrong, isWaiting) => void this.repair.onWrong(wrong, isWaiting),
    })
    this.#scrubs = new Scrubs({ ...parts, prng: parts.prng.fork('scrubs'), intervalMs: scrubIntervalMs })
  }

  /** Undefined unless this node is the leader and has run a check in this term. */
  get report(): Report | undefined {
    return this.#comparison.report
  }

  /** The number of consistency checks that this node has run as leader, by result. */
  get checks(): Readonly<Record<Verdict['kind'], number>> {
    return this.#comparison.counts
  }

  /** True if no majority agrees on a state. Writes and snapshots are then blocked until an operator decides. */
  get isStateDoubtful(): boolean {
    return (this.report?.undecided ?? 0) >= DOUBTFUL_COMPARISONS && this.repair.isSameRelease
  }

  /** Called periodically while the node is active. */
  sweep(): void {
    this.#comparison.sweep()
    this.#scrubs.sweep()
  }
}

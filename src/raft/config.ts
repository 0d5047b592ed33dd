// Constructor arguments of the core: tuning (RaftConfig) and the recovered state (RaftInit). Both come from the driver,
// so an invalid value is a bug and fails an assertion.
import { assert } from '../lib/assert.ts'
import type { Prng } from '../lib/prng.ts'
import type { Boot, ConfState, LogEntry, EntryId, HardState, LogIndex, NodeId, Standing } from './types.ts'

export interface RaftConfig {
  readonly id: NodeId
  readonly boot: Boot
  /** The only source of randomness. Each node needs its own seed, or all election timeouts coincide. */
  readonly prng: Prng
  /** The minimum election timeout, n. Each election uses a random timeout in [n, 2n) (§3.4). */
  readonly electionTimeoutTicks: number
  /** The most that the driver of any member passes to `reportNeededTimeout`. */
  readonly neededTimeoutTicksMax?: number
  readonly heartbeatTicks: number
  /** The longest time that a write takes on a slow but working disk. A disk that takes longer counts as stalled. */
  readonly slowWriteTicksMax: number
  /** Maximum size of the entries in one append, and in one write to a fast disk. A larger entry is handled alone. */
  readonly appendBytesMax: number
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
  /** Maximum size of the in-memory log. Unapplied entries stay in memory even above this limit. */
  readonly memoryLogBytesMax: number
  /** Maximum size of committed but unapplied entries. Above it, appends and proposals are rejected. */
  readonly unappliedBytesMax: number
  /** Maximum size of the leader's uncommitted entries. Above it, proposals are rejected. */
  readonly uncommittedBytesMax: number
}

export interface RaftInit {
  readonly hardState: HardState
  /** The entry before `entries`. All entries up to and including it are on disk or compacted. */
  readonly base: EntryId
  readonly entries: readonly LogEntry[]
  readonly confState: ConfState
  readonly appliedIndex: LogIndex
  readonly standing: Standing
}

export function assertConfig(config: RaftConfig): void {
  assert(config.heartbeatTicks >= 1, `heartbeatTicks is ${config.heartbeatTicks}`)
  assert(
    config.electionTimeoutTicks > config.heartbeatTicks,
    `electionTimeoutTicks ${config.electionTimeoutTicks} must exceed heartbeatTicks ${config.heartbeatTicks}`,
  )
  assert(config.inflightMessagesMax >= 1, `inflightMessagesMax is ${config.inflightMessagesMax}`)
}

export function assertInit(init: RaftInit): void {
  const { base, entries, hardState, appliedIndex, standing } = init
  let before = base
  for (const entry of entries) {
    assert(entry.index === before.index + 1, `recovered entry ${entry.index} follows entry ${before.index}`)
    assert(entry.term >= before.term, `the term falls from ${before.term} to ${entry.term} at ${entry.index}`)
    before = entry
  }
  assert(hardState.term >= before.term, `the hard state's term ${hardState.term} is behind the log's ${before.term}`)
  if (standing === 'stateless') return
  assert(
    base.index <= appliedIndex && appliedIndex <= before.index,
    `applied ${appliedIndex} must lie in the recovered log (${base.index}, ${before.index}]`,
  )
}

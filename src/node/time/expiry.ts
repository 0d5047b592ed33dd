// Runs on the leader and proposes the removal of leases and sessions that have expired by cluster time. Apply checks
// each of them again against the time in the log. A lease that was renewed meanwhile therefore survives, and a deposed
// or suspended leader cannot expire anything.
//
// Nothing removes an expired token. The leader stamps an empty entry instead, so that time never returns to before it.
import type { ExpireCommand } from '../../api/commands.ts'
import type { CoordinationState } from '../../kv/index.ts'
import type { LogIndex } from '../../raft/index.ts'
import type { ForwardResponse, StateStore } from '../ports.ts'
import { nextTimerMs } from '../state-ports.ts'
import type { Proposer } from '../writes/proposer.ts'

export interface ExpiryPort {
  readonly isLeader: boolean
  readonly isTransferring: boolean
  readonly appliedIndex: LogIndex
  readonly coordination: CoordinationState
  readonly store: StateStore
  /** Current cluster time, as counted by this leader. */
  readonly clusterTimeMs: number
  /** Cluster time of the last applied entry. */
  readonly appliedTimeMs: number
}

/**
 * While anything can expire, the time is made durable at least this often. A restarted node knows only that
 * time, so if it is elected, expiry is late by up to this interval.
 */
export const STAMP_EVERY_MS = 5_000
/**
 * A new leader whose clock is more than this ahead of the log stamps an entry immediately. Otherwise cluster time would
 * stand still if every leader crashed before its first stamp.
 */
const FIRST_STAMP_MS = 100

/** The next cluster time that the log must reach, for a lease, a timer, a session or a token. */
export function nextDeadlineMs(coordination: CoordinationState, store: StateStore): number | undefined {
  const nextMs = Math.min(
    coordination.nextExpiryMs ?? Infinity,
    nextTimerMs(coordination, store),
    coordination.auth.nextExpiryAfter(store.meta.clusterTimeMs) ?? Infinity,
  )
  return nextMs === Infinity ? undefined : nextMs
}

export class Expiry {
  readonly #port: ExpiryPort
  readonly #proposer: Pick<Proposer, 'addOwn' | 'stamp'>
  readonly #onProposed: ((command: ExpireCommand) => void) | undefined
  /** The state of the one pending proposal: `asked` until it is appended, and its log index after that. */
  #proposed: 'asked' | LogIndex | undefined
  /** True until the first check in this term, or after a transfer, during which only the followers have counted. */
  #isStampUrgent = false

  constructor(
    port: ExpiryPort,
    proposer: Pick<Proposer, 'addOwn' | 'stamp'>,
    onProposed?: (command: ExpireCommand) => void,
  ) {
    this.#port = port
    this.#proposer = proposer
    this.#onProposed = onProposed
  }

  /** Called after ticks. `isTimeSaved` means that the members save the time themselves (time-checkpoints.ts). */
  check(isTimeSaved = false): void {
    const { isLeader, appliedIndex, coordination, clusterTimeMs, appliedTimeMs } = this.#port
    if (!isLeader) {
      this.#proposed = undefined
      return
    }
    if (this.#port.isTransferring) {
      this.#isStampUrgent = true
      return
    }
    if (this.#proposed === 'asked') return
    if (this.#proposed !== undefined && this.#proposed > appliedIndex) return
    this.#proposed = undefined
    const nextExpiryMs = nextDeadlineMs(coordination, this.#port.store)
    const intervalMs = isTimeSaved ? Infinity : STAMP_EVERY_MS
    const stampFromMs = this.#isStampUrgent ? FIRST_STAMP_MS : intervalMs
    this.#isStampUrgent = false
    if (nextExpiryMs === undefined) return
    const due = clusterTimeMs >= nextExpiryMs ? coordination.due(clusterTimeMs) : undefined
    const hasTokenExpired = clusterTimeMs >= (coordination.auth.nextExpiryAfter(appliedTimeMs) ?? Infinity)
    if (due !== undefined) {
      this.#proposed = 'asked'
      this.#proposer.addOwn(due, (response) => {
        if (response.kind === 'proposed') this.#onProposed?.(due)
        this.#onResponse(response)
      })
    } else if (hasTokenExpired || clusterTimeMs - appliedTimeMs >= stampFromMs) {
      this.#proposed = 'asked'
      this.#proposer.stamp((response) => this.#onResponse(response))
    }
  }

  /** Forgets the pending proposal, because a leader change may have discarded it. */
  onRoleChange(): void {
    this.#proposed = undefined
    this.#isStampUrgent = true
  }

  /** A rejected proposal is retried on the next tick. */
  #onResponse(response: ForwardResponse): void {
    this.#proposed = response.kind === 'proposed' ? response.id.index : undefined
  }
}

// Finds the timers (kv/tables/timer-rows.ts) that expire next. The leader proposes their removal, and apply checks each
// of them again. This has a proposal of its own, so that a backlog does not delay the leases and sessions in memory.
import { timerId } from '../../kv/tables/timer-rows.ts'
import type { LogIndex } from '../../raft/index.ts'
import type { Clock, TimerExpiry } from '../ports.ts'
import type { Proposer } from '../writes/proposer.ts'
import type { ExpiryPort } from './expiry.ts'

/**
 * The timers of one proposal. It has the minimum, which takes about 10 ms to apply, and one more for each timer that
 * was created since the last check. Expiry therefore keeps up with the writes however busy the cluster is.
 */
const PROPOSED = { min: 250, max: 10_000 }
/** Unless there is a backlog, the index is scanned at most this often. Keys that expire meanwhile share a revision. */
const SCAN_EVERY_MS = 100
const REFRESH_EVERY_MS = 1_000

export interface TimerExpiryPort extends ExpiryPort {
  /** Whether even deletes are rejected. Expiry then waits too, because a tombstone takes space before it frees any. */
  readonly isDiskFull: boolean
}

export class TimerExpirer {
  readonly #clock: Clock
  readonly #port: TimerExpiryPort
  readonly #proposer: Pick<Proposer, 'addOwn'>
  /** True during a scan, and until its proposal has been appended or rejected. */
  #isBusy = false
  #proposedIndex: LogIndex = 0
  #nextScanMs = 0
  /** The number of the latest timer at the last check. */
  #lastNumber = Infinity
  #nextRefreshMs = 0

  constructor(clock: Clock, port: TimerExpiryPort, proposer: Pick<Proposer, 'addOwn'>) {
    this.#clock = clock
    this.#port = port
    this.#proposer = proposer
  }

  /** Called after ticks on the leader. */
  check(): void {
    const { store, isTransferring, isDiskFull, appliedIndex } = this.#port
    if (!this.#mayScan(this.#nextScanMs) || isTransferring || isDiskFull || appliedIndex < this.#proposedIndex) return
    const { lastNumber } = this.#port.coordination.timerTotals
    const max = Math.min(PROPOSED.min + Math.max(0, lastNumber - this.#lastNumber), PROPOSED.max)
    this.#lastNumber = lastNumber
    if (store.timers.nextExpiryMs > this.#port.clusterTimeMs) return
    void this.#scan(max).then((first) => this.#propose(first, max))
  }

  /** Called periodically on every node, which needs the next expiry to decide how it saves the time. */
  sweep(): void {
    if (this.#port.store.timers.isNextExpiryExact || !this.#mayScan(this.#nextRefreshMs)) return
    this.#nextRefreshMs = this.#clock.now() + REFRESH_EVERY_MS
    void this.#scan(1)
  }

  /** Forgets the pending proposal, because a leader change may have discarded it. */
  onRoleChange(): void {
    this.#proposedIndex = 0
  }

  #mayScan(fromMs: number): boolean {
    return this.#port.coordination.timerTotals.count > 0 && !this.#isBusy && this.#clock.now() >= fromMs
  }

  async #scan(max: number): Promise<readonly TimerExpiry[]> {
    this.#isBusy = true
    // The store has either closed, or reports its failure through `onFailure`.
    const first = await this.#port.store.timers.first(max).catch(() => [])
    this.#isBusy = false
    return first
  }

  #propose(first: readonly TimerExpiry[], max: number): void {
    const { isLeader, clusterTimeMs } = this.#port
    const leases = first.filter(({ expiresAtMs }) => expiresAtMs <= clusterTimeMs).map(({ number }) => timerId(number))
    if (leases.length < max) this.#nextScanMs = this.#clock.now() + SCAN_EVERY_MS
    if (leases.length === 0 || !isLeader) return
    this.#isBusy = true
    this.#proposer.addOwn({ op: 'expire-timers', leases }, (response) => {
      this.#isBusy = false
      if (response.kind === 'proposed') this.#proposedIndex = response.id.index
    })
  }
}

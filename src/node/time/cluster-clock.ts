// Cluster time counts the milliseconds during which the cluster has had a leader, as in LogCabin. The leader stamps
// each entry with it, and apply uses the highest stamp. Followers keep counting while they hear from the leader, so the
// next leader continues from the time of its last contact, even if that time is not in the log. Leader changes
// therefore delay expiry only by the time without a leader.
//
// Expiry is never early, because of one invariant: two stamps in a log never differ by more than the real time that
// passed between them. `received` preserves this invariant on a node that may become the next leader. An entry arrives
// after it was stamped, so the time counted since its arrival is less than the real time since the stamp.
//
// Cluster time also stops while the log makes no progress, because leases cannot be renewed then. Once a backlog has
// been seen, only a grace period is counted until it has been applied. The grace period covers the usual duration of a
// backlog, so time runs at full speed in a cluster that is steadily slow or busy. Time that was not counted is lost.
import type { LogIndex, Term } from '../../raft/index.ts'
import { BacklogTimer, USUAL_BACKLOG_MS_MAX } from '../backlog-timer.ts'

/** The grace period on fast hardware. It is less than the two thirds of a TTL that remain when a renewal is sent. */
const GRACE_MS_MIN = 500

export class ClusterClock {
  readonly #stepMsMax: number
  #timeMs = 0
  /** The term in which time was last counted, or 0 if its leader has been lost since. */
  #term: Term = 0
  #countedAtMs = 0
  readonly #backlog = new BacklogTimer()
  /** The end of the grace period. No time after it is counted. */
  #countsUntilMs = Infinity

  /** `stepMsMax` is the most that one call to `count` may add, normally the election timeout. */
  constructor(stepMsMax: number) {
    this.#stepMsMax = stepMsMax
  }

  /** The cluster time in whole milliseconds. */
  get timeMs(): number {
    return Math.floor(this.#timeMs)
  }

  /** Returns the cluster time plus what `count` would add. The result is never used to stamp entries. */
  estimate(term: Term, nowMs: number): number {
    return Math.floor(this.#timeMs + (term !== 0 && term === this.#term ? this.#stepMs(nowMs) : 0))
  }

  /**
   * Call when this term is known to have a leader right now. Adds the time since the last call, up to `stepMsMax`. Adds
   * nothing after a term change, because there may have been no leader in between.
   */
  count(term: Term, nowMs: number): void {
    if (term === this.#term) this.#timeMs += this.#stepMs(nowMs)
    this.#term = term
    this.#countedAtMs = nowMs
  }

  /** Excludes the time until the next call to `count`, even if the same leader returns. */
  lostLeader(): void {
    this.#term = 0
  }

  /** Call after `count`, so that the time of a stall is skipped before its end is noted. */
  observeLog(appliedIndex: LogIndex, lastIndex: LogIndex, nowMs: number): void {
    const backlog = this.#backlog
    backlog.observe(appliedIndex, lastIndex, nowMs)
    const neededMs = Math.min(GRACE_MS_MIN + 2 * backlog.usualMs, USUAL_BACKLOG_MS_MAX)
    this.#countsUntilMs = (backlog.sinceMs ?? Infinity) + Math.max(neededMs, this.#stepMsMax)
  }

  /**
   * Adopts the time of an entry or snapshot from the leader, even if the local clock is ahead. That can happen if the
   * leader has stalled, or if this node kept counting as a partitioned leader. Keeping the later local time would make
   * leases granted in that entry expire early.
   */
  received(timeMs: number, nowMs: number): void {
    this.#timeMs = timeMs
    this.#countedAtMs = nowMs
  }

  /** Advances the clock to the time of an applied entry. */
  atLeast(timeMs: number): void {
    if (timeMs > this.#timeMs) this.#timeMs = timeMs
  }

  #stepMs(nowMs: number): number {
    return Math.min(Math.max(Math.min(nowMs, this.#countsUntilMs) - this.#countedAtMs, 0), this.#stepMsMax)
  }
}

// Breaks down the latency of a write into phases, for metrics and slow-request reports.
import { Histogram, REQUEST_BOUNDS_MS } from '../../lib/histogram.ts'
import type { LogIndex } from '../../raft/index.ts'
import type { EntryTimes } from '../driver/driver-metrics.ts'
import type { RequestTiming, RequestPhase } from '../request-timing.ts'

/** The timing that all writes of one group share. Only their start times differ. */
export class WriteTiming implements RequestTiming {
  readonly index: LogIndex
  readonly isLeading: boolean
  readonly proposedAtMs: number
  readonly loggedAtMs: number
  readonly committedAtMs: number
  readonly appliedAtMs: number
  readonly #times: EntryTimes

  /** `proposedAtMs` is when this node learned that the leader had appended the group. */
  constructor(index: LogIndex, isLeading: boolean, proposedAtMs: number, times: EntryTimes, appliedAtMs: number) {
    this.index = index
    this.isLeading = isLeading
    this.proposedAtMs = proposedAtMs
    this.appliedAtMs = appliedAtMs
    this.committedAtMs = Math.max(proposedAtMs, Math.min(times.committedAtMs, appliedAtMs))
    // A follower has no `log` phase. Its disk matters only as part of the quorum.
    this.loggedAtMs = isLeading ? Math.max(proposedAtMs, Math.min(times.loggedAtMs, this.committedAtMs)) : proposedAtMs
    this.#times = times
  }

  stages(): readonly RequestPhase[] {
    const { busyFromMs, busyUntilMs } = this.#times
    const stages: RequestPhase[] = []
    // The leader keeps an entry open during the previous log write, so that wait counts as disk time.
    if (this.isLeading && busyUntilMs <= this.proposedAtMs)
      stages.push({ name: 'wait', untilMs: busyFromMs }, { name: 'log', untilMs: busyUntilMs })
    stages.push({ name: 'wait', untilMs: this.proposedAtMs }, { name: 'log', untilMs: this.loggedAtMs })
    stages.push({ name: 'quorum', untilMs: this.committedAtMs }, { name: 'apply', untilMs: this.appliedAtMs })
    return stages
  }
}

/** Histograms of the phase durations of all writes that this node has completed. */
export class WritePhaseHistograms {
  readonly wait = new Histogram(REQUEST_BOUNDS_MS)
  readonly log = new Histogram(REQUEST_BOUNDS_MS)
  readonly quorum = new Histogram(REQUEST_BOUNDS_MS)
  readonly apply = new Histogram(REQUEST_BOUNDS_MS)

  /** Records every phase except `wait`, which differs between the writes of a group. */
  observe(timing: WriteTiming, writes: number): void {
    if (timing.isLeading) this.log.observe(timing.loggedAtMs - timing.proposedAtMs, writes)
    this.quorum.observe(timing.committedAtMs - timing.loggedAtMs, writes)
    this.apply.observe(timing.appliedAtMs - timing.committedAtMs, writes)
  }
}

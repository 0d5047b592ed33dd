// Types that break down the latency of a request into phases.

/**
 * A phase of a request. It starts where the previous phase ends. The phases of a write are `wait` (until the leader
 * accepts it), `log` (this node's disk), `quorum` (replication to a majority) and `apply`. The phases of a read are
 * `confirm` (obtaining a read index), `apply` (catching up with that index) and, on a contended key, `wait`.
 */
export interface RequestPhase {
  readonly name: 'wait' | 'log' | 'quorum' | 'apply' | 'confirm'
  /** The end of the phase on the monotonic clock. If that is before the request began, the phase took no time. */
  readonly untilMs: number
}

export interface RequestTiming {
  /** The log index of a write. It is the same on all nodes. */
  readonly index: number | undefined
  /** Whether this node was the leader when it accepted the write. */
  readonly isLeading: boolean
  stages(): readonly RequestPhase[]
}

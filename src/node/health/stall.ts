// Decides whether a node has stalled, and names the cause. A stalled node fails its readiness check.
//
// A request passes through the log, replication, apply and the state database. For each of them, the monitor measures
// how long pending work has made no progress. Slow work that keeps completing is therefore no stall, and an idle node
// has none. The one exception is the age of the state, because a node that is far behind cannot serve either.
//
// For example, a follower's disk hangs during a log write. The write makes no progress, nothing more is applied, and
// the state grows old. After STALL_MS the node is stalled, and the cause is `log`, which comes first in STALL_CAUSES.
import { STALL_MS } from '../limits.ts'

/** In the order in which one leads to the next. */
export const STALL_CAUSES = ['log', 'state', 'apply', 'unconfirmed', 'behind', 'commit'] as const
export type StallCause = (typeof STALL_CAUSES)[number]

export interface ProgressFacts {
  readonly role: 'leader' | 'follower' | 'leaderless'
  /** How long apply has had a backlog without interruption. */
  readonly applyBacklogMs: number
  /**
   * In milliseconds:
   * - `log`: a write to the log has not returned;
   * - `state`: a call to the state database has not returned;
   * - `apply`: a committed entry has not been applied;
   * - `unconfirmed`: no read index has been confirmed;
   * - `behind`: the state has not been known to be current;
   * - `commit`: the log has uncommitted entries, and none has been committed.
   */
  readonly waitedMs: Readonly<Record<StallCause, number>>
}

export interface Stall {
  readonly cause: StallCause
  /** Contains no names or addresses, because the readiness check needs no token. */
  readonly reason: string
}

/** A stall ends only when every wait is shorter than this, so that readiness does not flap around STALL_MS. */
const RECOVERED_MS = STALL_MS / 2
/**
 * The leader may fall behind this many times further than a follower. Under overload all nodes fall behind together,
 * and one of them must stay in service.
 */
const LEADER_BEHIND_FACTOR = 4
export const LEADER_BEHIND_MS = LEADER_BEHIND_FACTOR * STALL_MS

export function decideStall(facts: ProgressFacts, wasStalled: boolean): Stall | undefined {
  const exceeding = (limitMs: number): StallCause | undefined =>
    STALL_CAUSES.find((cause) => weightedMs(facts, cause) >= limitMs)
  if (!wasStalled && exceeding(STALL_MS) === undefined) return undefined
  const cause = exceeding(RECOVERED_MS)
  return cause && { cause, reason: describeWait(facts, cause) }
}

/** Never true for the leader, where clients continue if all nodes are slow. Its own stall ends its leadership. */
export const isLagging = ({ role, waitedMs }: ProgressFacts): boolean =>
  role === 'follower' && waitedMs.behind >= STALL_MS

/** Whether the node cannot keep its state current, although its log works. Another member could then lead instead. */
export const isStateStall = ({ cause }: Stall): boolean => cause === 'state' || cause === 'apply' || cause === 'behind'

/**
 * Whether this node would do better than a stalled leader. The limit is well below STALL_MS, so that a node whose disk
 * hung shortly after the leader's does not qualify.
 */
export const isProgressing = ({ waitedMs }: ProgressFacts): boolean =>
  Math.max(waitedMs.log, waitedMs.state, waitedMs.apply, waitedMs.behind) < RECOVERED_MS

function weightedMs({ role, waitedMs }: ProgressFacts, cause: StallCause): number {
  // The lack of a leader has its own readiness check.
  if (role === 'leaderless' && (cause === 'unconfirmed' || cause === 'behind' || cause === 'commit')) return 0
  return role === 'leader' && cause === 'behind' ? waitedMs.behind / LEADER_BEHIND_FACTOR : waitedMs[cause]
}

export function describeWait({ waitedMs, applyBacklogMs }: ProgressFacts, cause: StallCause): string {
  const time = `${Math.floor(waitedMs[cause] / 1_000)} s`
  const why =
    applyBacklogMs >= Math.min(waitedMs.behind, RECOVERED_MS) / 2
      ? 'it applies entries too slowly'
      : 'entries reach its log too slowly'
  return {
    log: `a write to the log has been waiting for the disk for ${time}`,
    state: `the state database has been waiting for the disk for ${time}`,
    apply: `applying one entry has taken ${time} so far`,
    unconfirmed: `a leader is known, but it has confirmed no read for ${time}`,
    behind: `the state is ${time} behind the cluster, because ${why}`,
    commit: `no write has been committed for ${time}, because a majority of the voters is not storing entries`,
  }[cause]
}

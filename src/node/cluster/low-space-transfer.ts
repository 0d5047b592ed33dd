// A leader that is low on disk space transfers leadership to a member that has enough, because the leader's free space
// determines whether writes are accepted. The target must have reported enough space in the current term. If there is
// no such member, leadership is not transferred.
import type { NodeId, RaftNode, Term } from '../../raft/index.ts'
import { bySuccession } from '../../raft/transfer.ts'
import type { Clock } from '../ports.ts'
import type { SpaceLevel } from '../writes/space-guard.ts'

/**
 * Members that share a disk check it at different times. After this delay, twice the space guard's interval, all of
 * them have reported the shortage.
 */
const SETTLED_MS = 1_000
/**
 * How long the leader keeps accepting writes while it looks for a transfer target. These writes may use half of the
 * space reserve.
 */
const GRACE_MS = 3_000
/** Time between attempts. Each attempt can block all writes for an election timeout. */
const RETRY_MS = 10_000

export interface LowSpaceTransferPort {
  readonly raft: Pick<RaftNode, 'isLeader' | 'term' | 'isTransferring' | 'status' | 'confState' | 'transferLeadership'>
  readonly space: { readonly level: SpaceLevel; readonly sinceMs: number }
  /** Called when a transfer to this member has started. */
  onOffered(to: NodeId): void
}

/** A term in which this node leads with too little disk space. */
interface Shortage {
  readonly term: Term
  readonly sinceMs: number
  retryAtMs: number
  /** The target of the last attempt. */
  asked: NodeId | undefined
}

export class LowSpaceTransfer {
  readonly #clock: Clock
  readonly #port: LowSpaceTransferPort
  #shortage: Shortage | undefined

  constructor(clock: Clock, port: LowSpaceTransferPort) {
    this.#clock = clock
    this.#port = port
  }

  /** Whether another member may still take over soon. Valid only while this node leads with too little disk space. */
  get isExpected(): boolean {
    const shortage = this.#shortage
    if (shortage?.term !== this.#port.raft.term) return true
    return this.#clock.now() - shortage.sinceMs < GRACE_MS
  }

  /** Called periodically. */
  check(): void {
    const { raft, space } = this.#port
    if (!raft.isLeader || space.level === 'enough') {
      this.#shortage = undefined
      return
    }
    const now = this.#clock.now()
    const { term } = raft
    if (this.#shortage?.term !== term) this.#shortage = { term, sinceMs: now, retryAtMs: now, asked: undefined }
    const shortage = this.#shortage
    if (raft.isTransferring || now < shortage.retryAtMs || now - space.sinceMs < SETTLED_MS) return
    const to = memberWithSpace(raft, shortage.asked)
    if (to === undefined || raft.transferLeadership(to).kind === 'dropped') return
    shortage.asked = to
    shortage.retryAtMs = now + RETRY_MS
    this.#port.onOffered(to)
  }
}

/**
 * Picks the voter with the longest log among those that have enough space, a usable state and all committed entries.
 * Such a voter exists whenever a majority has enough space. `last`, the previous target, is chosen only if there is no
 * alternative.
 */
export function memberWithSpace(raft: Pick<RaftNode, 'status' | 'confState'>, last?: NodeId): NodeId | undefined {
  const { peers, commitIndex } = raft.status()
  const fit = peers
    .filter(({ id, isActive, isSpaceLow, isStateless, matchIndex }) => {
      // A match index above 0 was acknowledged in this term, and that acknowledgement also reported the disk space.
      const isKnown = isActive && !isStateless && matchIndex > 0 && matchIndex >= commitIndex
      return isKnown && !isSpaceLow && raft.confState.voters.includes(id)
    })
    .sort((a, b) => Number(a.id === last) - Number(b.id === last) || bySuccession(a, b))
  return fit[0]?.id
}

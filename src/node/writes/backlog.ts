// Limits the work that this node has proposed but not yet applied, because every later read and write waits behind it.
// ../admission/README.md explains the design.
import type { ClientCommand, KeyRange } from '../../api/commands.ts'
import { singleKeyOf } from '../../api/ranges.ts'
import { RecentMinimum } from '../../lib/recent-minimum.ts'
import type { LogIndex } from '../../raft/index.ts'
import { COSTS, costOf, type RangeSize } from '../admission/cost.ts'
import { Pool, type Ticket } from '../admission/pool.ts'
import { LIMITS } from '../limits.ts'
import type { Clock, StateStore } from '../ports.ts'
import type { QueuedWrite } from './pending-write.ts'
import { releasedLease, writesBefore, type LeasesAndLocks } from './release-order.ts'

export interface BacklogPort {
  readonly appliedIndex: LogIndex
  /** The last entry that this node expects to apply. It decreases if the log is truncated or the leader is lost. */
  readonly backlogIndex: LogIndex
  readonly coordination: LeasesAndLocks
  readonly store: Pick<StateStore, 'measure'>
}

/** The operations of the write path that the backlog needs. */
export interface BacklogWrites {
  /** All writes that the node has accepted but not completed. */
  outstanding(): Iterable<QueuedWrite>
  /** The write may now be sent. */
  start(write: QueuedWrite): void
  /** The write has waited until its deadline. */
  timeOut(write: QueuedWrite): void
}

/** With slow disks or links, most of the backlog waits for replication, so it grows by its size for each such delay. */
const REPLICATION_STEP_MS = 333
const SCALE_MAX = 8
const FLOOR_WINDOW_MS = 5_000
const PROBES_MAX = 4
/**
 * A write that fills a capacity keeps its ticket for this share of the time that it took to apply. Otherwise a series
 * of them would leave no time for the requests that have waited, and a slower follower would fall ever further behind.
 */
const PAUSE = { share: 0.5, msMin: 50, msMax: 2_000 }

export class Backlog {
  readonly #clock: Clock
  readonly #port: BacklogPort
  readonly #writes: BacklogWrites
  readonly #pool = new Pool(LIMITS.backlog)
  readonly #probes = new Pool({ capacity: PROBES_MAX })
  /** Load makes only some commits slow, so the fastest shows the delay that disks and links impose on every write. */
  readonly #floor = new RecentMinimum(FLOOR_WINDOW_MS)
  /** Tickets that outlive their writes. Each is held until the index is applied or dropped, and until the time. */
  readonly #held = new Map<Ticket, { readonly index: LogIndex; readonly untilMs: number }>()

  constructor(clock: Clock, port: BacklogPort, writes: BacklogWrites) {
    this.#clock = clock
    this.#port = port
    this.#writes = writes
  }

  get waitingCount(): number {
    return this.#pool.waitingCount
  }

  /** Starts the write, possibly synchronously, when it is its turn. */
  admit(write: QueuedWrite): void {
    const { command, author, deadlineMs } = write
    const estimate = costOf(command, write.sizeBytes, {
      measure: (range, keysMax) => this.#measure(write, range, keysMax),
      releasedKeys: () => this.#releasedKeys(command),
    })
    const earlier = this.waitingCount === 0 ? [] : writesBefore(command, this.#port.coordination, this.#writes)
    let isEstimated = typeof estimate === 'number'
    const claim = {
      requester: author,
      cost: typeof estimate === 'number' ? estimate : COSTS.unknown,
      isUrgent: command.op === 'lease-keep-alive' || command.op === 'session-keep-alive',
      deadlineMs,
      isReady: () => isEstimated && earlier.every(({ state }) => state !== 'waiting'),
      start: () => this.#writes.start(write),
      drop: () => this.#writes.timeOut(write),
    }
    write.ticket = this.#pool.admit(claim)
    if (typeof estimate === 'number') return
    void estimate.then((cost) => {
      claim.cost = cost
      isEstimated = true
      // The writes of a burst start together, so that they share entries. A release or a sweep also starts them.
      return this.#probes.isWaiting(author) ? undefined : this.#pool.dispatch(author)
    })
  }

  /** Called once for each completed write. A failure does not remove a write from the log, so it may still count. */
  end({ ticket }: QueuedWrite, mayBeInLog: boolean, applyMs: number): void {
    if (ticket === undefined || ticket.state === 'ended') return
    const pauseMs = ticket.cost < LIMITS.backlog.capacity ? 0 : Math.min(PAUSE.share * applyMs, PAUSE.msMax)
    if (mayBeInLog) this.#held.set(ticket, { index: this.#port.backlogIndex, untilMs: -Infinity })
    else if (pauseMs >= PAUSE.msMin) this.#held.set(ticket, { index: 0, untilMs: this.#clock.now() + pauseMs })
    else ticket.release()
  }

  /** Records the time from the proposal of a group to its commit. */
  onCommitted(durationMs: number): void {
    const floorMs = this.#floor.record(durationMs, this.#clock.now())
    this.#pool.capacity = LIMITS.backlog.capacity * Math.min(1 + Math.floor(floorMs / REPLICATION_STEP_MS), SCALE_MAX)
  }

  /** Called periodically. */
  sweep(): void {
    const nowMs = this.#clock.now()
    this.#pool.sweep(nowMs)
    const { appliedIndex, backlogIndex } = this.#port
    for (const [ticket, { index, untilMs }] of this.#held) {
      if (appliedIndex < Math.min(index, backlogIndex) || nowMs < untilMs) continue
      this.#held.delete(ticket)
      ticket.release()
    }
  }

  #releasedKeys(command: ClientCommand): number {
    const { coordination } = this.#port
    const lease = releasedLease(command, coordination)
    return lease === undefined ? 0 : (coordination.lease(lease)?.keyCount ?? 0)
  }

  /** Clients take turns to probe ranges, so that a burst of large ones does not delay the small ones of others. */
  #measure(write: QueuedWrite, range: KeyRange, keysMax: number): RangeSize | Promise<RangeSize | undefined> {
    if (singleKeyOf(range) !== undefined) return this.#port.store.measure(range, keysMax)
    return this.#probes.run(write.author, async () =>
      write.state === 'done' ? undefined : await this.#port.store.measure(range, keysMax),
    )
  }
}

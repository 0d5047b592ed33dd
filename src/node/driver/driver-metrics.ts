// Collects timings for metrics and slow-request reports: disk and peer latency, event loop delay, and when each entry
// reached each phase. It only observes; the health monitor draws conclusions.
import { Histogram, STEP_BOUNDS_MS } from '../../lib/histogram.ts'
import { RecentMinimum } from '../../lib/recent-minimum.ts'
import { RecentValues } from '../../lib/recent-values.ts'
import type { LogIndex, NodeId, RoleChange } from '../../raft/index.ts'

/** When an entry reached each phase on this node, on the monotonic clock. */
export interface EntryTimes {
  /** Undefined if another node proposed the entry. */
  readonly proposal: Proposal | undefined
  /** When the entry became durable in this node's log. Infinity if it was applied before that. */
  readonly loggedAtMs: number
  /** When this node learned that the entry was committed. */
  readonly committedAtMs: number
  /** The start and end of the log write that preceded this entry's own. New entries wait for that write to finish. */
  readonly busyFromMs: number
  readonly busyUntilMs: number
}

interface Proposal {
  readonly index: LogIndex
  /** When the entry's first write arrived. */
  readonly openedAtMs: number
  readonly atMs: number
}

/** All entries up to `index` had reached a phase at `atMs`. */
interface Mark {
  readonly index: LogIndex
  readonly atMs: number
}

interface LogWriteMark extends Mark {
  readonly startedAtMs: number
}

export class DriverMetrics {
  /** Durations of the log writes that contain entries. */
  readonly logSync = new Histogram(STEP_BOUNDS_MS)
  /** When the log write in progress started. */
  logWriteStartedAtMs: number | undefined
  /** The shorter of the last two log writes that contained entries. */
  readonly recentSyncs = new RecentMinimum(0)
  /** How late the Raft ticks fired, which shows how long other work blocked the event loop. */
  readonly tickDelay = new Histogram(STEP_BOUNDS_MS)
  /** The round-trip times of the pings that this node sent as the leader. */
  readonly roundTrips = new Map<NodeId, Histogram>()
  /** The number of leader changes that this node has seen. */
  leaderChanges = 0
  /** For `quorate doctor`, which is usually run after an incident and has no earlier samples. */
  readonly recent = { elections: new RecentValues(), pausesMs: new RecentValues(), expiredLocks: new RecentValues() }
  #leader: NodeId | undefined
  /** The last term in which a leader was known. */
  #ledTerm: number | undefined
  /** Ordered by index. Marks below the last applied entry are dropped. */
  #logWrites: LogWriteMark[] = []
  #commits: Mark[] = []
  #proposals: Proposal[] = []
  #before: LogWriteMark = { index: 0, startedAtMs: -Infinity, atMs: -Infinity }

  constructor() {
    // The first write may coincide with a pause too.
    this.recentSyncs.record(0, 0)
  }

  onRoleChange({ role, term, leaderId }: RoleChange, nowMs: number): void {
    // Another leader may overwrite the proposed entries.
    if (role !== 'leader') this.#proposals = []
    if (role !== 'leader') this.roundTrips.clear()
    if (leaderId === undefined) return
    if (term > (this.#ledTerm ?? term)) this.recent.elections.add(1, nowMs)
    this.#ledTerm = term
    if (leaderId === this.#leader) return
    this.#leader = leaderId
    this.leaderChanges++
  }

  onTick(lateMs: number, nowMs: number): void {
    this.tickDelay.observe(lateMs)
    this.recent.pausesMs.add(lateMs, nowMs)
  }

  onRoundTrip(peer: NodeId, sampleMs: number): void {
    let histogram = this.roundTrips.get(peer)
    if (histogram === undefined) this.roundTrips.set(peer, (histogram = new Histogram(STEP_BOUNDS_MS)))
    histogram.observe(sampleMs)
  }

  onProposed(proposal: Proposal): void {
    this.#proposals.push(proposal)
  }

  onLogged(index: LogIndex, startedAtMs: number, nowMs: number): void {
    this.logSync.observe(nowMs - startedAtMs)
    this.recentSyncs.record(nowMs - startedAtMs, nowMs)
    this.#logWrites.push({ index, startedAtMs, atMs: nowMs })
  }

  onCommitted(index: LogIndex, nowMs: number): void {
    this.#commits.push({ index, atMs: nowMs })
  }

  /** Returns the timings of an applied entry. Call it for every entry, in order. */
  applied(index: LogIndex): EntryTimes {
    while (this.#logWrites.length > 0 && this.#logWrites[0]!.index < index) this.#before = this.#logWrites.shift()!
    while (this.#commits.length > 0 && this.#commits[0]!.index < index) this.#commits.shift()
    while (this.#proposals.length > 0 && this.#proposals[0]!.index < index) this.#proposals.shift()
    const proposal = this.#proposals[0]
    return {
      proposal: proposal?.index === index ? proposal : undefined,
      loggedAtMs: this.#logWrites[0]?.atMs ?? Infinity,
      committedAtMs: this.#commits[0]?.atMs ?? Infinity,
      busyFromMs: this.#before.startedAtMs,
      busyUntilMs: this.#before.atMs,
    }
  }
}

// Limits the costly writes that a node has proposed but not yet applied. A tiny command can rewrite a large value, scan
// a range or read megabytes, so a long backlog of them in the log would delay every read and write behind it.
//
// Each kind of work has a window (cost-window.ts), and a write waits here if one that it needs is full. So does every
// write that depends on a waiting one, and they all leave in arrival order.
import type { ClientCommand, LeaseId, TxnOperation } from '../../api/commands.ts'
import { AccessedKeys } from '../../api/operations/accessed-keys.ts'
import { workOf, type Work } from '../../api/operations/table.ts'
import type { CoordinationState } from '../../kv/index.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { LogIndex } from '../../raft/index.ts'
import { LIMITS } from '../limits.ts'
import type { Clock } from '../ports.ts'
import { CostWindow } from './cost-window.ts'
import type { ActiveWork, QueuedWrite } from './pending-write.ts'
import { ReplicationFloor } from './replication-floor.ts'

export type LeasesAndLocks = Pick<CoordinationState, 'lease' | 'lock'>

/** A write may wait for its forwarding and for the previous log write, in addition to its own replication. */
const FLOORS_PER_WRITE = 3
const SCALE_MAX = 8

export class CostLimiter {
  readonly #clock: Clock
  readonly #tables: () => LeasesAndLocks
  readonly #outstanding: () => Iterable<QueuedWrite>
  readonly #appends = new CostWindow(LIMITS.activeWork.appends)
  readonly #scans = new CostWindow(LIMITS.activeWork.scans)
  readonly #values = new CostWindow(LIMITS.activeWork.values)
  readonly #floor = new ReplicationFloor()
  /** Multiplies the windows and the time after which a write is slow. It is 1 unless disks or links are slow. */
  #scale = 1
  /** The work of failed writes that may still be in the log. It counts until this index is applied or truncated. */
  readonly #abandoned = new Map<ActiveWork, LogIndex>()
  /** Between calls, the first of these needs a window that is full. */
  readonly #waiting = new Map<QueuedWrite, Work | undefined>()
  /** The work of that write. New writes of the same kind must not pass it, or it could starve. */
  #blocked: Work | undefined
  /** What the waiting writes access. Until the next sweep, it also covers writes that have left. */
  #accessed = new AccessedKeys()
  /** The locks and elections that the fences of those writes name. */
  readonly #fences = new Set<KeyString>()

  /** `outstanding` returns all writes that the node has accepted but not completed. */
  constructor(clock: Clock, tables: () => LeasesAndLocks, outstanding: () => Iterable<QueuedWrite>) {
    this.#clock = clock
    this.#tables = tables
    this.#outstanding = outstanding
  }

  /** Returns false if the write must wait. */
  admit(write: QueuedWrite): boolean {
    const { command } = write
    const work = workOf(command)
    const isBehind = this.#waiting.size > 0 && (this.#competesWithBlocked(work) || this.#dependsOnWaiting(command))
    if (!isBehind && this.#tryStart(write, work)) return true
    if (this.#waiting.size === 0) {
      this.#refresh()
      this.#blocked = work
    }
    this.#waiting.set(write, work)
    this.#note(command)
    return false
  }

  /**
   * Called once for each completed write. Resumes the writes that may continue, and returns false if there are none.
   * Pass `untilIndex` if the outcome is unknown, because a timeout does not remove the write from the log.
   */
  end(write: QueuedWrite, resume: (next: QueuedWrite) => void, untilIndex?: LogIndex): boolean {
    if (write.active !== undefined) {
      if (untilIndex === undefined) this.#release(write.active)
      else this.#abandoned.set(write.active, untilIndex)
    }
    if (this.#waiting.size === 0) return false
    this.#waiting.delete(write)
    return this.#resumeWaiting(resume)
  }

  /** Records the time from the proposal of a group to its commit. */
  onCommitted(durationMs: number): void {
    const delayMs = FLOORS_PER_WRITE * this.#floor.observe(durationMs, this.#clock.now())
    const scale = Math.min(1 + Math.floor(delayMs / LIMITS.slowWriteMs), SCALE_MAX)
    if (scale === this.#scale) return
    this.#scale = scale
    for (const window of [this.#appends, this.#scans, this.#values]) window.rescale(scale)
  }

  /** Called periodically. */
  sweep(appliedIndex: LogIndex, backlogIndex: LogIndex, resume: (next: QueuedWrite) => void): void {
    for (const [active, index] of this.#abandoned) {
      if (appliedIndex < Math.min(index, backlogIndex)) continue
      this.#abandoned.delete(active)
      this.#release(active)
    }
    for (const window of [this.#appends, this.#scans, this.#values]) window.sweep()
    this.#resumeWaiting(resume)
    this.#refresh()
  }

  #resumeWaiting(resume: (next: QueuedWrite) => void): boolean {
    const waiting = this.#waiting.size
    for (const [next, work] of this.#waiting) {
      this.#blocked = work
      if (!this.#tryStart(next, work)) break
      this.#waiting.delete(next)
      resume(next)
    }
    return this.#waiting.size < waiting
  }

  /** Forgets the keys of the writes that have left. */
  #refresh(): void {
    this.#accessed = new AccessedKeys()
    this.#fences.clear()
    for (const { command } of this.#waiting.keys()) this.#note(command)
  }

  #tryStart(write: QueuedWrite, work: Work | undefined): boolean {
    if (work === undefined) return true
    const { appends, scans, values } = work
    if (!this.#appends.admits(appends) || !this.#scans.admits(scans) || !this.#values.admits(values)) return false
    this.#appends.take(appends)
    this.#scans.take(scans)
    this.#values.take(values)
    write.active = { work, sinceMs: this.#clock.now() }
    return true
  }

  #release({ work, sinceMs }: ActiveWork): void {
    const isSlow = this.#clock.now() - sinceMs > LIMITS.slowWriteMs * this.#scale
    this.#appends.release(work.appends, isSlow)
    this.#scans.release(work.scans, isSlow)
    this.#values.release(work.values, isSlow)
  }

  #competesWithBlocked(work: Work | undefined): boolean {
    if (work === undefined) return false
    const { appends, scans, values } = this.#blocked!
    return (appends > 0 && work.appends > 0) || (scans > 0 && work.scans > 0) || (values > 0 && work.values > 0)
  }

  #note(command: ClientCommand): void {
    this.#accessed.add(command)
    if ('fence' in command && command.fence !== undefined) this.#fences.add(command.fence.lock)
  }

  /** A revocation and an unlock both delete the keys of a lease, and may invalidate a fence. */
  #dependsOnWaiting(command: ClientCommand): boolean {
    if (command.op === 'lease-revoke') return this.#holdsFence(command.lease) || this.#hasWaitingKey(command.lease)
    if (command.op !== 'unlock') return this.#accessed.overlaps(command)
    if (this.#fences.has(command.name)) return true
    const { holder, queue } = this.#tables().lock(command.kind, command.name)
    const entry = [holder, ...queue].find((one) => one?.token === command.token)
    return entry !== undefined && this.#hasWaitingKey(entry.lease)
  }

  #holdsFence(lease: LeaseId): boolean {
    const holds = (name: KeyString): boolean =>
      (['lock', 'election'] as const).some((kind) => this.#tables().lock(kind, name).holder?.lease === lease)
    return [...this.#fences].some(holds)
  }

  /** Whether a waiting write accesses a key that the lease has, or that an outstanding write attaches to it. */
  #hasWaitingKey(lease: LeaseId): boolean {
    const isWaiting = (key: KeyString): boolean => this.#accessed.hasKey(key)
    const attaches = (command: ClientCommand | TxnOperation): boolean => {
      if (command.op === 'txn') return command.success.some(attaches) || command.failure.some(attaches)
      if (command.op === 'put') return command.lease === lease && isWaiting(command.key)
      return command.op === 'revise' && command.newLease === lease && isWaiting(command.key)
    }
    for (const { command } of this.#outstanding()) if (attaches(command)) return true
    return this.#tables().lease(lease)?.keys.some(isWaiting) === true
  }
}

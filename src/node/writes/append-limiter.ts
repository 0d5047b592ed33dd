// Limits the appends that a node has proposed but not yet applied, including those in transactions. Each append
// rewrites a whole value, so a long backlog in the log would delay every read and write behind it. The sizes of those
// values are not known here, so the limit falls by one for each slow append, and rises by one for each fast one.
//
// Further appends wait here. So does every write that depends on a waiting one, and they all leave in arrival order.
import type { ClientCommand, LeaseId, TxnOperation } from '../../api/commands.ts'
import { AccessedKeys } from '../../api/operations/accessed-keys.ts'
import { appendsIn } from '../../api/operations/table.ts'
import type { CoordinationState } from '../../kv/index.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { LogIndex } from '../../raft/index.ts'
import { LIMITS } from '../limits.ts'
import type { Clock } from '../ports.ts'
import type { QueuedWrite } from './pending-write.ts'

export type LeasesAndLocks = Pick<CoordinationState, 'lease' | 'lock'>

/** The share of the limit that one write holds. */
interface Slots {
  readonly appends: number
  readonly takenAtMs: number
}

export class AppendLimiter {
  readonly #clock: Clock
  readonly #tables: () => LeasesAndLocks
  readonly #outstanding: () => Iterable<QueuedWrite>
  /** The appends of each write that is queued or proposed. */
  readonly #active = new Map<QueuedWrite, Slots>()
  /** Appends that may still be in the log, although their writes have failed. Each waits for a log index. */
  readonly #abandoned = new Map<Slots, LogIndex>()
  /** The sum of the appends in `#active` and `#abandoned`. */
  #activeAppends = 0
  #limit: number = LIMITS.activeAppendsMax
  readonly #waiting = new Set<QueuedWrite>()
  /** What the waiting writes access. Until the next `refresh`, it also covers writes that have left. */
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
    const appends = appendsIn(command)
    const isBehind = this.#waiting.size > 0 && (appends > 0 || this.#dependsOnWaiting(command))
    if (!isBehind && this.#tryStart(write, appends)) return true
    if (this.#waiting.size === 0) this.refresh()
    this.#waiting.add(write)
    this.#note(command)
    return false
  }

  /** Called when a write is completed. Resumes the writes that may now continue. Returns false if there are none. */
  end(write: QueuedWrite, resume: (next: QueuedWrite) => void): boolean {
    if (this.#activeAppends === 0) return false
    const slots = this.#active.get(write)
    if (slots !== undefined) this.#release(slots)
    if (!this.#active.delete(write) && !this.#waiting.delete(write)) return false
    return this.#resumeWaiting(resume)
  }

  /** Called before `end` if the outcome is unknown. A timeout does not remove the write from the log. */
  abandon(write: QueuedWrite, backlogIndex: LogIndex): void {
    const slots = this.#active.get(write)
    if (slots === undefined) return
    this.#active.delete(write)
    this.#abandoned.set(slots, backlogIndex)
  }

  /** Frees the slots of abandoned appends that have been applied or truncated. Called periodically. */
  reclaim(appliedIndex: LogIndex, backlogIndex: LogIndex, resume: (next: QueuedWrite) => void): void {
    for (const [slots, index] of this.#abandoned) {
      if (appliedIndex < Math.min(index, backlogIndex)) continue
      this.#abandoned.delete(slots)
      this.#release(slots)
    }
    this.#resumeWaiting(resume)
  }

  #release({ appends, takenAtMs }: Slots): void {
    this.#activeAppends -= appends
    this.#limit =
      this.#clock.now() - takenAtMs > LIMITS.slowAppendMs
        ? Math.max(this.#limit - appends, LIMITS.activeAppendsMin)
        : Math.min(this.#limit + appends, LIMITS.activeAppendsMax)
  }

  #resumeWaiting(resume: (next: QueuedWrite) => void): boolean {
    const waiting = this.#waiting.size
    for (const next of this.#waiting) {
      if (!this.#tryStart(next, appendsIn(next.command))) break
      this.#waiting.delete(next)
      resume(next)
    }
    return this.#waiting.size < waiting
  }

  /** Forgets the keys of the writes that have left. Called periodically. */
  refresh(): void {
    this.#accessed = new AccessedKeys()
    this.#fences.clear()
    for (const { command } of this.#waiting) this.#note(command)
  }

  #tryStart(write: QueuedWrite, appends: number): boolean {
    if (appends === 0) return true
    if (this.#activeAppends >= this.#limit) return false
    this.#active.set(write, { appends, takenAtMs: this.#clock.now() })
    this.#activeAppends += appends
    return true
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

// Limits the appends that a node has proposed but not yet applied, including those in transactions. Each append
// rewrites a whole value, so a long backlog in the log would delay every read and write behind it.
//
// Further appends wait here. So does every write that depends on a waiting one, and they all leave in arrival order.
import type { ClientCommand, LeaseId, TxnOperation } from '../../api/commands.ts'
import { AccessedKeys } from '../../api/operations/accessed-keys.ts'
import { appendsIn } from '../../api/operations/table.ts'
import type { CoordinationState } from '../../kv/index.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { LIMITS } from '../limits.ts'
import type { QueuedWrite } from './pending-write.ts'

export type LeasesAndLocks = Pick<CoordinationState, 'lease' | 'lock'>

export class AppendLimiter {
  readonly #tables: () => LeasesAndLocks
  readonly #outstanding: () => Iterable<QueuedWrite>
  /** The appends of each write that is queued or proposed. */
  readonly #active = new Map<QueuedWrite, number>()
  #activeAppends = 0
  readonly #waiting = new Set<QueuedWrite>()
  /** What the waiting writes access. Until the next `refresh`, it also covers writes that have left. */
  #accessed = new AccessedKeys()
  /** The locks and elections that the fences of those writes name. */
  readonly #fences = new Set<KeyString>()

  /** `outstanding` returns all writes that the node has accepted but not completed. */
  constructor(tables: () => LeasesAndLocks, outstanding: () => Iterable<QueuedWrite>) {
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
    if (this.#active.size === 0) return false
    this.#activeAppends -= this.#active.get(write) ?? 0
    if (!this.#active.delete(write) && !this.#waiting.delete(write)) return false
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
    if (this.#activeAppends >= LIMITS.activeAppendsMax) return false
    this.#active.set(write, appends)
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

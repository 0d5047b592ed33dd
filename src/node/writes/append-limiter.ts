// Limits the appends that a node has proposed but not yet applied, including those in transactions. Each append
// rewrites a whole value, so a long backlog in the log would delay every read and write behind it.
//
// Further appends wait here. So does every write that depends on a waiting one, and they all leave in arrival order.
import type { ClientCommand } from '../../api/commands.ts'
import { AccessedKeys } from '../../api/operations/accessed-keys.ts'
import { appendsIn } from '../../api/operations/table.ts'
import { LIMITS } from '../limits.ts'
import type { QueuedWrite } from './pending-write.ts'

export class AppendLimiter {
  /** The appends of each write that is queued or proposed. */
  readonly #active = new Map<QueuedWrite, number>()
  #activeAppends = 0
  readonly #waiting = new Set<QueuedWrite>()
  /** What the waiting writes access. Until the next `refresh`, it also covers writes that have left. */
  #accessed = new AccessedKeys()
  #hasFence = false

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
    this.#hasFence = false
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
    this.#hasFence ||= 'fence' in command && command.fence !== undefined
  }

  /** A revocation deletes keys that only apply knows, and an unlock invalidates a fence. */
  #dependsOnWaiting(command: ClientCommand): boolean {
    return (
      command.op === 'lease-revoke' || (command.op === 'unlock' && this.#hasFence) || this.#accessed.overlaps(command)
    )
  }
}

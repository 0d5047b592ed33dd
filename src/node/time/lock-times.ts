// Remembers since when locks have been held and waited for. The state has no such times, so each node derives them from
// the entries that it applies. For anything older than its start or its last snapshot, it knows only a lower bound.
import type { CoordinationState, KvMeta, LockChange } from '../../kv/index.ts'
import type { LiveQueueEntry } from '../../kv/types.ts'
import { firstIndex } from '../../lib/first-index.ts'

type Position = Pick<KvMeta, 'lastToken' | 'clusterTimeMs'>

/** All tokens up to `lastToken` existed at `atMs`. A mark advances for MARK_MS, and then the next one is started. */
interface Mark {
  readonly startedAtMs: number
  lastToken: number
  atMs: number
}

const MARK_MS = 1_000
/** On a busy store, the lower bound of a wait therefore stops growing after an hour. */
const MARKS_MAX = 3_600

const idOf = ({ kind, name }: LockChange): string => `${kind}/${name}`

export class LockTimes {
  /** The locks that have changed hands since `#loadedAtMs`, and are still held. */
  readonly #holders = new Map<string, { readonly token: number; readonly sinceMs: number }>()
  /** Oldest first. The last one covers all tokens. */
  readonly #marks: Mark[] = []
  #loadedAtMs = 0

  constructor(position: Position) {
    this.onLoaded(position)
  }

  onLoaded(position: Position): void {
    this.#holders.clear()
    this.#loadedAtMs = position.clusterTimeMs
    this.#mark(position)
  }

  onApplied(position: Position, changes: readonly LockChange[], coordination: CoordinationState): void {
    this.#mark(position)
    for (const change of changes) {
      const id = idOf(change)
      const token = coordination.liveQueue(change.kind, change.name)[0]?.token
      if (token === undefined) this.#holders.delete(id)
      // A proclamation is a change too.
      else if (this.#holders.get(id)?.token !== token) this.#holders.set(id, { token, sinceMs: position.clusterTimeMs })
    }
  }

  /** The latest cluster time at which the holder can have acquired the lock. */
  heldSinceMs(lock: LockChange): number {
    return this.#holders.get(idOf(lock))?.sinceMs ?? this.#loadedAtMs
  }

  /** The latest cluster time at which the entry can have joined its queue. */
  joinedAtMs({ token }: Pick<LiveQueueEntry, 'token'>): number {
    return this.#marks[firstIndex(this.#marks, ({ lastToken }) => lastToken >= token)]?.atMs ?? Infinity
  }

  #mark({ lastToken, clusterTimeMs: atMs }: Position): void {
    const last = this.#marks.at(-1)
    if (last?.lastToken === lastToken) return
    if (last !== undefined && atMs - last.startedAtMs < MARK_MS) return void Object.assign(last, { lastToken, atMs })
    if (this.#marks.push({ startedAtMs: atMs, lastToken, atMs }) > MARKS_MAX) this.#marks.shift()
  }
}

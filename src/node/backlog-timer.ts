// Measures how long a stage of the log, such as apply or a peer's disk, takes to work off its backlog. It times one
// backlog at a time: from when entries are seen waiting until all of them are done.
import type { LogIndex } from '../raft/index.ts'

/** A backlog that takes longer indicates a stall, a catch-up or overload, rather than slow hardware. */
export const USUAL_BACKLOG_MS_MAX = 5_000
const DURATIONS_MAX = 8

export class BacklogTimer {
  #awaited: { readonly index: LogIndex; readonly sinceMs: number } | undefined
  /** The most recent durations, oldest first. */
  readonly #durationsMs: number[] = []
  #usualMs = 0
  #doneIndex: LogIndex = 0

  /** When the current backlog was first seen. Undefined if there is none. */
  get sinceMs(): number | undefined {
    return this.#awaited?.sinceMs
  }

  /** How long the previous backlog took. */
  get lastMs(): number {
    return this.#durationsMs.at(-1) ?? 0
  }

  /** The second longest recent duration, which a single stall does not affect. */
  get usualMs(): number {
    return this.#usualMs
  }

  observe(doneIndex: LogIndex, lastIndex: LogIndex, nowMs: number): void {
    const awaited = this.#awaited
    // The log may have been truncated.
    if (awaited !== undefined && doneIndex < Math.min(awaited.index, lastIndex)) return
    if (awaited !== undefined || doneIndex > this.#doneIndex) this.#record(nowMs - (awaited?.sinceMs ?? nowMs))
    this.#doneIndex = doneIndex
    this.#awaited = doneIndex < lastIndex ? { index: lastIndex, sinceMs: nowMs } : undefined
  }

  #record(durationMs: number): void {
    if (this.#durationsMs.push(durationMs) > DURATIONS_MAX) this.#durationsMs.shift()
    // This runs for every entry, and sorting would take much longer.
    let longestMs = 0
    this.#usualMs = 0
    for (const ms of this.#durationsMs) {
      this.#usualMs = Math.max(this.#usualMs, Math.min(ms, longestMs))
      longestMs = Math.max(longestMs, ms)
    }
  }
}

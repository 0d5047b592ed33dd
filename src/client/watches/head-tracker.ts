// Decides whether the reader of one stream is current. Data that keeps arriving does not prove it: the node may be
// sending old history, or the events may have waited in a slow link. The node therefore reports its head, the latest
// revision, with the time on its clock. A reader that has reached a head was current when that head was reported.
import { STREAM } from '../connection/streams.ts'
import type { ClientClock } from '../connection/transport.ts'

/** The rates of the two clocks differ by less than this fraction. */
const DRIFT = 0.001
/**
 * A node reports each second while a watch is behind. A reader gives up this much early, because its stream would
 * otherwise time out between two reports, which marks the node as failed.
 */
const BEHIND_MARGIN_MS = 2_000

interface ReportedHead {
  readonly revision: number
  /** On the client's clock. */
  readonly atMs: number
}

export class HeadTracker {
  readonly #clock: ClientClock
  /** The heads that the reader has not reached, oldest first. */
  #heads: ReportedHead[] = []
  /** When the reader was last known to be current. Initially the time of the connection attempt. */
  #currentAtMs: number
  /** The client's clock minus the node's, as measured by the report that arrived fastest. */
  #offset = { ms: Infinity, atMs: 0 }

  constructor(clock: ClientClock) {
    this.#clock = clock
    this.#currentAtMs = clock.now()
  }

  /** Whether the reader has reached every head that was reported. */
  get isAtHead(): boolean {
    return this.#heads.length === 0
  }

  /** How much longer the reader counts as current. A clock that skips idle time also skips the reports. */
  get leftMs(): number {
    if (this.#clock.skipsIdleTime === true) return STREAM.silenceMsMax
    return this.#currentAtMs + STREAM.silenceMsMax - this.#clock.now()
  }

  get isOverdue(): boolean {
    return this.leftMs <= (this.isAtHead ? 0 : BEHIND_MARGIN_MS)
  }

  /** Without the node's time, the report counts as sent just now. */
  report(revision: number, nodeMs: number | undefined): void {
    const nowMs = this.#clock.now()
    const head = {
      revision: Math.max(revision, this.#heads.at(-1)?.revision ?? 0),
      atMs: nodeMs === undefined ? nowMs : this.#toClientTime(nodeMs, nowMs),
    }
    this.#heads = [...this.#heads.filter(({ atMs }) => atMs > nowMs - STREAM.silenceMsMax), head]
  }

  /** Records that the reader has applied everything up to this revision. */
  reach(revision: number): void {
    while (this.#heads.length > 0 && this.#heads[0]!.revision <= revision) this.#currentAtMs = this.#heads.shift()!.atMs
  }

  #toClientTime(nodeMs: number, nowMs: number): number {
    const ms = Math.min(nowMs - nodeMs, this.#offset.ms + DRIFT * (nowMs - this.#offset.atMs))
    this.#offset = { ms, atMs: nowMs }
    return nodeMs + ms
  }
}

// The deadline of a call. A timeout that the application has set is exact, and the default can be extended.
import type { ClientClock } from './transport.ts'

export interface DeadlineSource {
  readonly clock: Pick<ClientClock, 'now'>
  /** No default timeout expires before this time, unless it has reached its limit. */
  readonly extendedUntilMs: number
  /** The time that is added to every default timeout for the large requests in progress. */
  readonly uploadMs: number
}

/** The time at which a call fails. It can move, so check it again when a timer fires. */
export class Deadline {
  /** The timeout without any extension. */
  readonly timeoutMs: number
  /** The latest possible value of `atMs`. */
  readonly limitMs: number
  readonly #source: DeadlineSource
  readonly #earliestMs: number

  constructor(source: DeadlineSource, timeoutMs: number, earliestMs: number, limitMs: number) {
    this.#source = source
    this.timeoutMs = timeoutMs
    this.#earliestMs = earliestMs
    this.limitMs = limitMs
  }

  /** Returns the deadline of a request that is shared by several calls. */
  static latest(calls: readonly { readonly deadline: Deadline }[]): Deadline {
    let [timeoutMs, earliestMs, limitMs] = [0, -Infinity, -Infinity]
    for (const { deadline } of calls) {
      timeoutMs = Math.max(timeoutMs, deadline.timeoutMs)
      earliestMs = Math.max(earliestMs, deadline.#earliestMs)
      limitMs = Math.max(limitMs, deadline.limitMs)
    }
    return new Deadline(calls[0]!.deadline.#source, timeoutMs, earliestMs, limitMs)
  }

  get isExact(): boolean {
    return this.limitMs === this.#earliestMs
  }

  get atMs(): number {
    const { extendedUntilMs, uploadMs } = this.#source
    return Math.min(this.limitMs, Math.max(this.#earliestMs, extendedUntilMs) + uploadMs)
  }

  get leftMs(): number {
    return this.atMs - this.#source.clock.now()
  }

  /** The `timeoutMs` option for the next step of a call. With the default timeout, each step gets the default. */
  get stepMs(): number | undefined {
    return this.isExact ? Math.max(1, Math.floor(this.leftMs)) : undefined
  }
}

// Schedules periodic work without a timer of its own, from the time that a caller reports.

export class Period {
  readonly #lengthMs: number
  #elapsedMs = 0

  constructor(lengthMs: number) {
    this.#lengthMs = lengthMs
  }

  /** Returns true if a period has ended. */
  advance(ms: number): boolean {
    const elapsedMs = this.#elapsedMs + ms
    this.#elapsedMs = elapsedMs % this.#lengthMs
    return elapsedMs >= this.#lengthMs
  }
}

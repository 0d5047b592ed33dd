// Tells a long scan whether anybody would notice it: it rests only while others use the state.
import type { Clock } from '../../../node/ports.ts'

/** Who has used the state so recently may do so again at any time. */
const BESIDE_MS = 1_000

/** Those who have used the state since one scan began. */
export class Bystanders {
  readonly #clock: Clock
  readonly #uses: () => number
  #usesSeen: number
  #untilMs = -Infinity

  /** `uses` grows with each entry, each read of a key, and each scan that begins. */
  constructor(clock: Clock, uses: () => number) {
    this.#clock = clock
    this.#uses = uses
    this.#usesSeen = uses()
  }

  /** Ask before each turn. */
  areThere(): boolean {
    const [seen, nowMs] = [this.#uses(), this.#clock.now()]
    if (seen !== this.#usesSeen) this.#untilMs = nowMs + BESIDE_MS
    this.#usesSeen = seen
    return nowMs < this.#untilMs
  }
}

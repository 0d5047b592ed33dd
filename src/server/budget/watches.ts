// The memory that one watch holds between reading events and passing them to its sink. It is separate from the
// reservation of the request, because many watches can share one stream.
import type { WatchMemory } from '../../node/facade.ts'
import { TINY_BYTES } from './limits.ts'
import { Reservation, type MemoryBudget } from './memory-budget.ts'

export class WatchReservation implements WatchMemory {
  readonly #budget: MemoryBudget
  #held: Reservation | undefined

  constructor(budget: MemoryBudget) {
    this.#budget = budget
  }

  tryHold(bytes: number): boolean {
    if (bytes <= TINY_BYTES) return true
    const held = (this.#held ??= new Reservation(this.#budget))
    return bytes <= held.bytes || held.tryReserve(bytes - held.bytes)
  }

  waitFor(bytes: number): Promise<void> {
    this.release()
    const held = (this.#held = new Reservation(this.#budget))
    // Without a timeout, the wait fails only if `release` has ended it.
    return new Promise((resolve) => held.reserve(bytes, Infinity, () => resolve()))
  }

  release(): void {
    this.#held?.close()
    this.#held = undefined
  }
}

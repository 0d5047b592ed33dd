// Runs the recurring actions of the nemesis and the operators at random intervals until they are stopped.
import type { Prng } from '../../../src/lib/prng.ts'
import { NEVER } from './swarm.ts'
import type { World } from './world.ts'

export class Timers {
  isStopped = false
  readonly #world: World
  readonly #prng: Prng

  constructor(world: World, prng: Prng) {
    this.#world = world
    this.#prng = prng
  }

  every(everyMs: number, act: () => void): void {
    if (everyMs >= NEVER) return
    const again = (): void => {
      if (this.isStopped) return
      act()
      this.#world.after(this.#around(everyMs), again)
    }
    this.#world.after(this.#around(everyMs), again)
  }

  #around(ms: number): number {
    return this.#prng.between(Math.floor(ms / 4), Math.floor((ms * 7) / 4))
  }
}

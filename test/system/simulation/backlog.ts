// Delays the deletion of expired keys for seconds at a time, as millions of earlier timers would, or by filling the
// disks.
import type { Prng } from '../../../src/lib/prng.ts'
import type { Disk } from './disk.ts'
import type { Host } from './host.ts'
import { Timers } from './timers.ts'
import type { World } from './world.ts'

const FREE_BYTES = 1e12

export class Backlog {
  readonly #world: World
  #timers: Timers | undefined
  /** The scans that wait for the end of the backlog. Undefined while there is no backlog. */
  #waiting: (() => void)[] | undefined
  #fullDisks: readonly Disk[] = []

  constructor(world: World) {
    this.#world = world
  }

  /** Some of the delays are caused by a lack of space on the disks of `members`. */
  start(prng: Prng, everyMs: number, members: readonly { readonly disk: Disk }[] = []): void {
    this.#timers = new Timers(this.#world, prng)
    this.#timers.every(everyMs, () => {
      if (this.#waiting !== undefined || this.#fullDisks.length > 0) return
      if (members.length > 0 && prng.chance(1, 6)) this.#fullDisks = members.map(({ disk }) => disk)
      else this.#waiting = []
      for (const disk of this.#fullDisks) disk.freeBytes = 0
      this.#world.note('backlog', this.#fullDisks.length)
      this.#world.after(prng.between(500, 5_000), () => this.#release())
    })
  }

  stop(): void {
    if (this.#timers !== undefined) this.#timers.isStopped = true
    this.#release()
  }

  /** Runs a leader's scan for expired timers, immediately or after the current backlog. */
  delay<T>(host: Host, scan: () => Promise<T>): Promise<T> {
    const waiting = this.#waiting
    if (waiting === undefined) return scan()
    return new Promise((resolve) => void waiting.push(() => host.input(() => resolve(scan()))))
  }

  #release(): void {
    const waiting = this.#waiting ?? []
    this.#waiting = undefined
    for (const resume of waiting) resume()
    for (const disk of this.#fullDisks) disk.freeBytes = FREE_BYTES
    this.#fullDisks = []
  }
}

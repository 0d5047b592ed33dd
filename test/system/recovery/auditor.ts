// Compares `isCurrent` and `isRegistered` with the nodes' own state throughout a run, also during the faults.
import type { Application } from './application.ts'
import { readApplied } from './machines.ts'
import { MEMBERS, SHARED, TICK } from './referee.ts'
import type { World } from './world.ts'

const AUDIT_EVERY_MS = 250
/** `isCurrent` becomes false within 12 s. The rest allows for a slow link. */
const CURRENT_DELAY_MS = 12_250

/** Returns what is wrong with an object's claim, or undefined. */
export type Claim = (truth: Truth) => string | undefined

export class Truth {
  /** The values of the audited keys at the latest sample. */
  values: ReadonlyMap<string, string> = new Map()
  readonly #world: World
  readonly #ticks: { readonly atMs: number; readonly tick: number }[] = []
  /** The tick with which this cluster began: that of its backup, or 0 for a missing one. */
  #firstTick = 0
  /** The position of that tick: after all ticks of earlier clusters, and before the others of this one. */
  #firstPosition = 0
  #index = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Called when the disks are erased. */
  reset(lastTick: number, firstTick = 0): void {
    this.#firstTick = firstTick
    this.#firstPosition = lastTick + 0.5
    this.#index = 0
    this.values = new Map()
  }

  /** Returns false if no running node knows as much as an earlier sample. */
  async sample(keys: readonly string[]): Promise<boolean> {
    const firstPosition = this.#firstPosition
    const applied = await readApplied(this.#world, [TICK, ...keys])
    if (applied === undefined || applied.index < this.#index || firstPosition !== this.#firstPosition) return false
    this.#index = applied.index
    this.values = applied.values
    this.#ticks.push({ atMs: this.#world.nowMs, tick: this.#positionOf(Number(applied.values.get(TICK) ?? 0)) })
    return true
  }

  #positionOf(tick: number): number {
    return tick === this.#firstTick ? this.#firstPosition : tick
  }

  /** For how long the store has been beyond this tick. 0 stands for a missing one. */
  ageOf(tick: number): number {
    const next = this.#ticks[this.#ticks.findLastIndex((past) => past.tick <= this.#positionOf(tick)) + 1]
    return next === undefined ? 0 : this.#world.nowMs - next.atMs
  }
}

/** An object that says `isCurrent` has every change that is older than the documented delay. */
export const currentClaim =
  (object: { readonly isCurrent: boolean }, tickOf: () => number): Claim =>
  (truth) => {
    const ageMs = object.isCurrent ? truth.ageOf(tickOf()) : 0
    return ageMs > CURRENT_DELAY_MS ? `says isCurrent at tick ${tickOf()}, ${ageMs} ms after the next` : undefined
  }

/** A registration that says `isRegistered` has not been without its key for a whole TTL. */
export function registeredClaim(
  app: Application,
  object: { readonly isRegistered: boolean },
  { key, ttlMs }: { readonly key: string; readonly ttlMs: number },
): Claim {
  let wrongSinceMs: number | undefined
  return ({ values }) => {
    const { nowMs } = app.world
    wrongSinceMs = object.isRegistered && values.get(key) !== app.name ? (wrongSinceMs ?? nowMs) : undefined
    const isOverdue = wrongSinceMs !== undefined && nowMs - wrongSinceMs > ttlMs
    return isOverdue ? `has said isRegistered for ${ttlMs} ms, but its key is ${values.get(key)}` : undefined
  }
}

/** Audits the running applications until the signal is aborted. Each false claim is reported once. */
export async function audit(world: World, truth: Truth, apps: readonly Application[], end: AbortSignal): Promise<void> {
  for (; !end.aborted; await world.sleep(AUDIT_EVERY_MS, end)) {
    const running = apps.filter(({ isRunning }) => isRunning)
    if (!(await truth.sample([SHARED, ...running.map(({ name }) => MEMBERS + name)]))) continue
    for (const app of running)
      for (const [kind, claim] of app.claims) {
        const problem = claim(truth)
        if (problem === undefined) continue
        app.violate(`is misled by its ${kind} object: it ${problem}`)
        app.claims.delete(kind)
      }
  }
}

// Detects a test's fake timers, so that they advance with the cluster. vitest, jest and sinon all use
// @sinonjs/fake-timers.
import { isObjectOrArray } from '../lib/objects.ts'
import type { FakeTimers } from './virtual-clock.ts'

/** The clock of @sinonjs/fake-timers, which that library attaches to each function it replaces. */
interface SinonClock {
  readonly now: number
  /** Private, and the only source of due times. A record in older releases, and a Map in newer ones. */
  readonly timers?: unknown
  countTimers?(): number
  tick?(ms: number): unknown
  tickAsync(ms: number): Promise<unknown>
}

/** Step size in milliseconds for the option `tick`. */
const STEP_MS = 1_000

/** Returns undefined if the timers are real. `tick` advances fake timers that cannot be detected. */
export function fakeTimers(tick: ((ms: number) => unknown) | undefined): FakeTimers | undefined {
  if (tick !== undefined) return { nextMs: () => STEP_MS, tick }
  const { clock } = globalThis.setTimeout as { clock?: SinonClock }
  if (clock === undefined) return undefined
  return {
    // Without due times, only the smallest step is certain to pass no timer.
    nextMs: () => (nextDueAt(clock) ?? clock.now + 1) - clock.now,
    // `tickAsync` waits for a real timer, which would make such steps slower than real time.
    tick: (ms) => (nextDueAt(clock) === undefined && clock.tick ? clock.tick(ms) : clock.tickAsync(ms)),
  }
}

/** Returns undefined unless the private field accounts for every timer that the public `countTimers` reports. */
function nextDueAt(clock: SinonClock): number | undefined {
  const { timers, jobs } = clock as SinonClock & { readonly jobs?: readonly unknown[] }
  // Under jest, a Map belongs to another realm, so `instanceof` would miss it.
  const all = !isObjectOrArray(timers)
    ? []
    : 'values' in timers
      ? (timers as Map<unknown, unknown>).values()
      : Object.values(timers)
  const times = Array.from(all, (timer) => (timer as { callAt?: unknown } | undefined)?.callAt)
  // The count includes the callbacks of a faked `nextTick`.
  const isComplete = times.length + (jobs?.length ?? 0) === clock.countTimers?.()
  if (!isComplete || !times.every((at) => typeof at === 'number')) return undefined
  return times.reduce((first, at) => Math.min(first, at), Infinity)
}

// Detects a test's fake timers, so that they advance with the cluster. vitest, jest and sinon all use
// @sinonjs/fake-timers.
import type { FakeTimers } from './virtual-clock.ts'

/** The clock of @sinonjs/fake-timers, which that library attaches to each function it replaces. */
interface SinonClock {
  readonly now: number
  readonly timers?: Readonly<Record<string, { readonly callAt: number }>>
  tickAsync(ms: number): Promise<unknown>
}

/** Step size in milliseconds for fake timers whose due times are unknown. */
const STEP_MS = 1_000

/** Returns undefined if the timers are real. `tick` advances fake timers that cannot be detected. */
export function fakeTimers(tick: ((ms: number) => unknown) | undefined): FakeTimers | undefined {
  if (tick !== undefined) return { nextMs: () => STEP_MS, tick }
  const { clock } = globalThis.setTimeout as { clock?: SinonClock }
  if (clock === undefined) return undefined
  return {
    nextMs: () => Math.min(...Object.values(clock.timers ?? {}).map(({ callAt }) => callAt - clock.now)),
    tick: (ms) => clock.tickAsync(ms),
  }
}

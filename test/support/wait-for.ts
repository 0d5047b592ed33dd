// Waits for a condition with the common deadline.
import { vi } from 'vitest'
import { WAIT_MS } from './deadline.ts'

/** Retries `check` until it no longer throws. The default deadline of `vi.waitFor` is one second. */
export const waitFor = <T>(check: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(check, { timeout: WAIT_MS, interval: 20 })

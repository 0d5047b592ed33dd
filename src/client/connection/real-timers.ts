// The real timer functions, captured when the client is loaded, so that a test's fake timers cannot stop a client of a
// real store. The build substitutes them for the globals in the bundled copy of undici, which is loaded later.
import { performance } from 'node:perf_hooks'
import * as timers from 'node:timers'

export { microtask as queueMicrotask } from '../../lib/microtask.ts'

export const { setTimeout, clearTimeout, setImmediate, clearImmediate } = timers

export const now: () => number = performance.now.bind(performance)

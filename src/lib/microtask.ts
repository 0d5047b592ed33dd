// Schedules a callback to run after the current synchronous code, before any timer or I/O.

/**
 * Works like `queueMicrotask`, but is not affected by fake timers. They may replace that function, which would stall a
 * node embedded in a test.
 */
export function microtask(act: () => void): void {
  void Promise.resolve().then(act)
}

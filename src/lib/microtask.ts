// Schedules a callback to run after the current synchronous code, before any timer or I/O.

/** Like `queueMicrotask`, which fake timers may replace. That would stall a node running inside such a test. */
export function microtask(act: () => void): void {
  void Promise.resolve().then(act)
}

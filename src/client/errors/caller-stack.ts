// Captures enough of the stack to reach the application's frames from inside the client.

const FRAMES_MAX = 40

export interface CallerStack {
  readonly stack?: unknown
}

/** The frames are formatted, which is the expensive part, only when `stack` is read. */
export function captureStack(): CallerStack {
  const { stackTraceLimit } = Error
  const holder = {}
  // Unlike an assignment, this does not throw if `Error` is frozen.
  Reflect.set(Error, 'stackTraceLimit', FRAMES_MAX)
  Error.captureStackTrace(holder)
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return holder
}

// The node reports a result or an error through one callback. This adapts that convention to promises.
import { QuorateError } from './errors.ts'

/** Wraps a callback-style method of the node in a promise. */
export const callNode = <T>(start: (done: (outcome: T | QuorateError) => void) => void): Promise<T> =>
  new Promise((resolve, reject) => {
    start((outcome) => (outcome instanceof QuorateError ? reject(outcome) : resolve(outcome)))
  })

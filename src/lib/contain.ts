// Fault barriers: they pass an exception to the owner of a connection instead of letting it reach the event loop,
// where it would terminate the process.

/** Reports the error and closes the connection. A failed assertion must also stop the node. */
export type FaultHandler = (error: unknown) => void

interface Emitter {
  emit(event: string | symbol, ...args: unknown[]): boolean
}

/** Wraps a callback that runs outside an event listener, such as that of a timer. */
export function contained<A extends unknown[]>(callback: (...args: A) => void, onFault: FaultHandler) {
  return (...args: A): void => {
    try {
      callback(...args)
    } catch (error) {
      onFault(error)
    }
  }
}

/**
 * Catches exceptions from every listener of an emitter, including listeners added later or by Node.js itself. It also
 * catches `error` events that have no listener. `onFault` receives the error and the event's arguments.
 */
export function containEvents(emitter: Emitter, onFault: (error: unknown, args: readonly unknown[]) => void): void {
  const emit = emitter.emit.bind(emitter)
  emitter.emit = (event, ...args) => {
    try {
      return emit(event, ...args)
    } catch (error) {
      onFault(error, args)
      return true
    }
  }
}

// Assertions about the program's own state, kept in production. Never use them on input from a network, a disk or a
// user.
//
// A failed assertion is a bug: the node stops instead of continuing with an inconsistent state.

/** A failed assertion. Only the server's top level catches it, to stop the node. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/**
 * Throws an {@link AssertionError} unless the condition holds. Include the values in the message, because it may be the
 * only evidence. On hot paths, pass a function, so that the message is built only on failure.
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new AssertionError(typeof message === 'string' ? message : message())
}

/** Asserts that a value is defined. */
export function present<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new AssertionError(`${what} is missing`)
  return value
}

/** The default case of an exhaustive `switch`: reached only when a case is missing. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable case: ${JSON.stringify(value)}`)
}

// Makes `instanceof` work across copies of a class. A process has two copies if one part of an application imports the
// package and another part requires it.

type Class = abstract new (...args: never) => object

/**
 * Implements `static [Symbol.hasInstance]` for the class `base`. `name` must be the same in all copies of the class.
 * Checks against a subclass use the normal prototype chain.
 */
export function isBranded(name: string, base: Class, asked: unknown, value: unknown): boolean {
  if (asked !== base) return Function.prototype[Symbol.hasInstance].call(asked, value)
  return typeof value === 'object' && value !== null && Symbol.for(name) in value
}

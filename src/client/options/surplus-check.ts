// Detects an argument that a function would ignore, such as the condition in `client.txn(condition)`. TypeScript
// rejects such calls, but JavaScript does not.
import { warnOfMisuse } from '../errors/misuse.ts'

/** `count` is the number of parameters, including the optional ones. */
export function checkSurplus(name: string, given: ArrayLike<unknown>, count: number): void {
  if (given.length <= count) return
  const values = Array.from(given)
  if (isFromIteration(values) || values.slice(count).every((value) => value === undefined)) return
  if (HAS_OWN_CHECK[name]?.(values[count]) === true) return
  const limit = count === 0 ? 'no arguments' : `at most ${count} ${count === 1 ? 'argument' : 'arguments'}`
  warnOfMisuse('SURPLUS_ARGUMENT', `${name} takes ${limit}`)
}

const isObject = (value: unknown): boolean => typeof value === 'object'

/** These methods report such a surplus argument themselves, because they may have to reject it. */
const HAS_OWN_CHECK: Readonly<Record<string, (surplus: unknown) => boolean>> = {
  'client.deleteRange': isObject,
  'tx.delete': isObject,
  'tx.add': (surplus) => surplus !== undefined,
}

/** `keys.map(op.get)` also passes an index and the array, and `Array.from(keys, op.get)` an index. */
function isFromIteration(values: readonly unknown[]): boolean {
  const last = values.at(-1)
  if (values.length < 3) return Number.isInteger(values[1])
  return Array.isArray(last) ? Number.isInteger(values.at(-2)) : last instanceof Set || last instanceof Map
}

/** Adds the check to methods of `target`. `counts` is needed because `Function.length` omits optional parameters. */
export function checkMethods<T extends object>(
  owner: string,
  target: T,
  counts: Partial<Record<keyof T, number>>,
): void {
  for (const [key, count] of Object.entries(counts) as [string, number][]) {
    const method = Reflect.get(target, key) as (...values: unknown[]) => unknown
    const name = `${owner}.${key}`
    const checked = function (this: unknown, ...values: unknown[]): unknown {
      if (values.length > count) checkSurplus(name, values, count)
      return method.apply(this, values)
    }
    Object.defineProperties(checked, { name: { value: key }, length: { value: method.length } })
    Reflect.set(target, key, checked)
  }
}

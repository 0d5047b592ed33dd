// Checks the parts of a JSON file. Errors say where the mistake is, as in `issuer 2: rule 1: unknown field "acount"`.
import { messageOf } from '../../lib/errors.ts'
import { isObject, type JsonObject } from '../../lib/objects.ts'

export function check(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(message)
}

export function fieldsOf(value: unknown, known: readonly string[]): JsonObject {
  check(isObject(value), `expected an object with the fields ${known.join(', ')}`)
  for (const name of Object.keys(value))
    check(known.includes(name), `unknown field ${JSON.stringify(name)}; the fields are ${known.join(', ')}`)
  return value
}

export const itemsOf = <T>(items: readonly unknown[], noun: string, parse: (item: unknown) => T): T[] =>
  items.map((item, at) => {
    try {
      return parse(item)
    } catch (error) {
      throw new Error(`${noun} ${at + 1}: ${messageOf(error)}`, { cause: error })
    }
  })

// Finds integers in stored text that were rounded when they became numbers.

/** Most texts have no long number at all, and this finds that out quickly. */
const MAY_BE_LONG = /\d{16}|\d[eE]\+?\d{3}|0[xX]/
const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g
/** Shorter integers always fit in a number. The last form can overflow it. */
const LONG_INTEGER = /(?<![\w.])(?:\d{16,}|0x[\da-f]{14,}|[\d.]+e\+?\d{3,})(?![\w.])/gi

export const ROUNDED_INTEGER = 'has an integer that a number cannot hold exactly; store it as a string'

/** Whether `value`, which a parser or a schema made from all or a part of `text`, contains a rounded integer. */
export function hasRoundedInteger(text: string, value: unknown): boolean {
  if (!MAY_BE_LONG.test(text)) return false
  // A setting may be a number in quotes. Within an object or an array, a string stays a string.
  const numbers = (/^\s*[[{]/.test(text) ? text.replace(STRING, '""') : text).match(LONG_INTEGER) ?? []
  const rounded = numbers.flatMap((digits) => (isExact(digits) ? [] : [Number(digits), -Number(digits)]))
  return rounded.length > 0 && containsAny(value, new Set(rounded.flatMap(formsOf)))
}

function isExact(digits: string): boolean {
  const number = Number(digits)
  // The first two cases are how JSON writes a large number, which then reads back unchanged.
  return (
    Number.isFinite(number) &&
    (/^[\d.]+e/i.test(digits) || String(number) === digits || BigInt(number) === BigInt(digits))
  )
}

/** A schema may convert the number to a string or a bigint, which does not restore its digits. */
const formsOf = (number: number): unknown[] =>
  Number.isFinite(number) ? [number, String(number), BigInt(number)] : [number]

function containsAny(value: unknown, wanted: ReadonlySet<unknown>): boolean {
  // The loop also visits the parts that it adds. It visits each once, because a schema may return a cycle.
  const parts = new Set([value])
  for (const part of parts) {
    if (wanted.has(part)) return true
    if (typeof part !== 'object' || part === null) continue
    for (const member of part instanceof Map || part instanceof Set ? part : Object.values(part)) parts.add(member)
  }
  return false
}

// Finds integers in stored text that were rounded when they became numbers.

/** Most texts have no long number at all, and this finds that out quickly. */
const MAY_BE_LONG = /\d{16}|\d[eE]\+?\d{3}|0[xX]/
const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g
/** Shorter integers always fit in a number. The last form can overflow it. */
const LONG_INTEGER = /(?<![\w.])(?:\d{16,}|0x[\da-f]{14,}|[\d.]+e\+?\d{3,})(?![\w.])/gi

export const ROUNDED_INTEGER = 'has an integer that a number cannot hold exactly; store it as a string'

/** Whether `value`, which was parsed from all or a part of `text`, contains a rounded integer. */
export function hasRoundedInteger(text: string, value: unknown): boolean {
  if (!MAY_BE_LONG.test(text)) return false
  // A setting may be a number in quotes. Within an object or an array, a string stays a string.
  const numbers = (/^\s*[[{]/.test(text) ? text.replace(STRING, '""') : text).match(LONG_INTEGER) ?? []
  const rounded = new Set(numbers.filter((digits) => !isExact(digits)).map(Number))
  return rounded.size > 0 && contains(value, rounded)
}

function isExact(digits: string): boolean {
  const number = Number(digits)
  // The first two cases are how JSON writes a large number, which then reads back unchanged.
  return (
    Number.isFinite(number) &&
    (/^[\d.]+e/i.test(digits) || String(number) === digits || BigInt(number) === BigInt(digits))
  )
}

function contains(value: unknown, magnitudes: ReadonlySet<number>): boolean {
  if (typeof value === 'number') return magnitudes.has(Math.abs(value))
  return typeof value === 'object' && value !== null && Object.values(value).some((part) => contains(part, magnitudes))
}

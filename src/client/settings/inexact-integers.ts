// Finds integers in stored text that were rounded when they became numbers.

/** Shorter integers always fit in a number. */
const LONG_INTEGER = /(?<![\w.])(?:\d{16,}|0x[\da-f]{14,})(?![\w.])/gi

/** Whether `value`, which was parsed from all or a part of `text`, contains a rounded integer. */
export const hasRoundedInteger = (text: string, value: unknown): boolean =>
  (text.match(LONG_INTEGER) ?? []).some((digits) => !isExact(digits) && contains(value, Number(digits)))

function isExact(digits: string): boolean {
  const number = Number(digits)
  // The second case is how JSON writes a large number, which then reads back unchanged.
  return Number.isFinite(number) && (BigInt(number) === BigInt(digits) || String(number) === digits)
}

function contains(value: unknown, magnitude: number): boolean {
  if (typeof value === 'number') return Math.abs(value) === magnitude
  return typeof value === 'object' && value !== null && Object.values(value).some((part) => contains(part, magnitude))
}

// Parses the sizes, durations and numbers in settings and flags. Units are case-insensitive. Unknown units and other
// number formats are rejected, so that a typo is not read as a different number.
import { LIKE_MONTHS, parseDurationMs } from '../../lib/duration.ts'
import type { SettingKind } from './settings.ts'

/** Keyed by lowercase unit. */
const SIZES: Readonly<Record<string, number>> = {
  '': 1,
  b: 1,
  kib: 1024,
  mib: 1024 ** 2,
  gib: 1024 ** 3,
  tib: 1024 ** 4,
}

/** At most 15 digits, so that the number is exact. */
const QUANTITY = /^(\d{1,15})([A-Za-z]*)$/

export type ParsedQuantity = { readonly value: number } | { readonly problem: string }

/** Parses `67108864` or `64MiB` into bytes. */
export function parseSize(text: string): ParsedQuantity {
  return scaled(text, SIZES, 'must be a number of bytes or a size such as 512KiB, 64MiB or 1GiB')
}

/** Parses `300ms`, `5s`, `10m`, `1h` or `7d` into milliseconds. The unit is required, except for `0`. */
export function parseDuration(text: string): ParsedQuantity {
  if (text === '0') return { value: 0 }
  if (LIKE_MONTHS.test(text))
    return { problem: 'must have the unit m for minutes, or d for days (M could mean months)' }
  return durationOr(parseDurationMs(text), 'must be a time with its unit, such as 300ms, 5s, 10m, 1h or 7d')
}

/** Parses `300`, `300ms` or `5s` into milliseconds. */
export function parseMilliseconds(text: string): ParsedQuantity {
  return durationOr(parseDurationMs(text, 1), 'must be a number of milliseconds or a time such as 300ms or 2s')
}

/** Accepts decimal digits only. */
export function parseNumber(text: string): ParsedQuantity {
  return scaled(text, { '': 1 }, 'must be a whole number in decimal digits')
}

const durationOr = (value: number | undefined, problem: string): ParsedQuantity =>
  value === undefined ? { problem } : { value }

function scaled(text: string, units: Readonly<Record<string, number>>, problem: string): ParsedQuantity {
  const [, digits, letters] = QUANTITY.exec(text) ?? []
  const unit = letters?.toLowerCase()
  if (digits === undefined || unit === undefined || !Object.hasOwn(units, unit)) return { problem }
  const value = Number(digits) * units[unit]!
  return Number.isSafeInteger(value) ? { value } : { problem: 'is too large' }
}

/** Formats a size or duration in the largest unit that divides it exactly. */
export function showQuantity(kind: SettingKind, value: number): string {
  if (kind === 'size') return inUnit(value, [1024 ** 3, 'GiB'], [1024 ** 2, 'MiB'], [1024, 'KiB'])
  if (kind === 'duration')
    return inUnit(value, [86_400_000, 'd'], [3_600_000, 'h'], [60_000, 'm'], [1_000, 's'], [1, 'ms'])
  return String(value)
}

function inUnit(value: number, ...units: readonly (readonly [number, string])[]): string {
  const unit = units.find(([scale]) => value >= scale && value % scale === 0)
  return unit === undefined ? String(value) : `${value / unit[0]}${unit[1]}`
}

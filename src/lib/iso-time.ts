// Fast ISO 8601 formatting, used for every key that is read or listed. `toISOString` would account for about 7% of the
// time of a GET request.
import { putLatin1 } from './bytes.ts'

const DAY_MS = 86_400_000
/** The number of cached dates. History covers 90 days by default, so most timestamps fall on a cached day. */
const DAYS_MAX = 1_024
const ZERO = 0x30
const COLON = 0x3a
const DOT = 0x2e
const ZULU = 0x5a

const dates = new Map<number, string>()
const padded = (count: number, digits: number): readonly string[] =>
  Array.from({ length: count }, (_, number) => String(number).padStart(digits, '0'))
const TWO = padded(60, 2)
const THREE = padded(1_000, 3)

/** Equivalent to `new Date(atMs).toISOString()` for whole milliseconds. */
export function isoTime(atMs: number): string {
  const day = Math.floor(atMs / DAY_MS)
  const ms = (atMs - day * DAY_MS) | 0
  const hours = TWO[(ms / 3_600_000) | 0]
  const minutes = TWO[((ms / 60_000) | 0) % 60]
  const seconds = TWO[((ms / 1_000) | 0) % 60]
  return `${dateOf(day)}${hours}:${minutes}:${seconds}.${THREE[ms % 1_000]}Z`
}

/** Writes `isoTime(atMs)` as ASCII without creating a string. Returns the end position. */
export function putIsoTime(bytes: Buffer, start: number, atMs: number): number {
  const day = Math.floor(atMs / DAY_MS)
  const ms = (atMs - day * DAY_MS) | 0
  let at = putLatin1(bytes, start, dateOf(day))
  at = putTwoDigits(bytes, at, (ms / 3_600_000) | 0, COLON)
  at = putTwoDigits(bytes, at, ((ms / 60_000) | 0) % 60, COLON)
  at = putTwoDigits(bytes, at, ((ms / 1_000) | 0) % 60, DOT)
  bytes[at] = ZERO + (((ms / 100) | 0) % 10)
  return putTwoDigits(bytes, at + 1, ms % 100, ZULU)
}

function putTwoDigits(bytes: Buffer, at: number, number: number, suffix: number): number {
  bytes[at] = ZERO + ((number / 10) | 0)
  bytes[at + 1] = ZERO + (number % 10)
  bytes[at + 2] = suffix
  return at + 3
}

/** The date part, including the trailing `T`. */
function dateOf(day: number): string {
  let date = dates.get(day)
  if (date === undefined) {
    if (dates.size >= DAYS_MAX) dates.clear()
    date = new Date(day * DAY_MS).toISOString().slice(0, -'00:00:00.000Z'.length)
    dates.set(day, date)
  }
  return date
}

// The duration parser for settings, flags, HTTP parameters and test clusters.

export const SECOND_MS = 1_000
export const MINUTE_MS = 60 * SECOND_MS
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS

const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(?:ms|milliseconds?)$/, 1],
  [/^(?:s|secs?|seconds?)$/, SECOND_MS],
  [/^(?:m|mins?|minutes?)$/, MINUTE_MS],
  [/^(?:h|hrs?|hours?)$/, HOUR_MS],
  [/^(?:d|days?)$/, DAY_MS],
  [/^(?:w|weeks?)$/, 7 * DAY_MS],
]

/** An amount, its unit and any separator. Matching one term at a time keeps the time linear in the input length. */
const TERM = /(?:(\d+(?:\.\d+)?)\s*|an?\s+)([a-z]+)(?:\s+and\s+|[\s,]*)/gy

/**
 * Parses a duration such as `300ms`, `1.5h`, `1h30m`, `2 days` or `an hour`, ignoring case. Returns whole milliseconds,
 * or undefined if the text is invalid or too large to be exact. A nonzero duration is never rounded down to zero.
 * @param defaultUnitMs The unit of a bare integer. If it is omitted, a unit is required.
 */
export function parseDurationMs(text: string, defaultUnitMs?: number): number | undefined {
  const ms = defaultUnitMs !== undefined && /^\d+$/.test(text) ? Number(text) * defaultUnitMs : sumOfTerms(text)
  if (ms === undefined) return undefined
  const rounded = ms === 0 ? 0 : Math.max(1, Math.round(ms))
  return Number.isSafeInteger(rounded) ? rounded : undefined
}

function sumOfTerms(input: string): number | undefined {
  const text = input.trim().toLowerCase()
  let sumMs = 0
  let consumed = 0
  // `matchAll` would copy the regular expression, which takes longer than the rest of this function.
  TERM.lastIndex = 0
  for (let match = TERM.exec(text); match !== null; match = TERM.exec(text)) {
    const [term, amount = '1', unit] = match
    const unitMs = UNITS.find(([names]) => names.test(unit!))?.[1]
    if (unitMs === undefined) return undefined
    sumMs += Number(amount) * unitMs
    consumed += term.length
  }
  return consumed > 0 && consumed === text.length ? sumMs : undefined
}

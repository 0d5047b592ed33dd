// The syntax of durations in settings, flags, requests and test clusters: its parser, its type and its pattern.

export const SECOND_MS = 1_000
export const MINUTE_MS = 60 * SECOND_MS
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS

const UNITS = [
  { ms: 1, names: ['ms', 'millisecond', 'milliseconds'] },
  { ms: SECOND_MS, names: ['s', 'sec', 'secs', 'second', 'seconds'] },
  { ms: MINUTE_MS, names: ['m', 'min', 'mins', 'minute', 'minutes'] },
  { ms: HOUR_MS, names: ['h', 'hr', 'hrs', 'hour', 'hours'] },
  { ms: DAY_MS, names: ['d', 'day', 'days'] },
  { ms: 7 * DAY_MS, names: ['w', 'week', 'weeks'] },
] as const
const UNIT_MS = new Map<string, number>(UNITS.flatMap(({ ms, names }) => names.map((name) => [name, ms] as const)))

/** A duration with units, such as `'30s'` or `'1h30m'`. @opaque */
export type DurationText = `${number | `${number | 'a' | 'an'}${string}`}${(typeof UNITS)[number]['names'][number]}`

/** The pattern of an amount, its unit and any separator. */
const termWith = (unit: string): string => String.raw`(?:(\d+(?:\.\d+)?)\s*|an?\s+)(${unit})(?:\s+and\s+(?=\S)|[\s,]*)`

/** Matching one term at a time keeps the time linear in the input length. */
const TERM = new RegExp(termWith('[a-z]+'), 'gy')

/** In systemd and elsewhere, `6M` means six months. Minutes must therefore be written in another way. */
export const LIKE_MONTHS = /^\s*[\d.]+\s*M\s*$/

/** Returns the syntax of a duration with a default unit, as a JSON Schema pattern. Such patterns have no `i` flag. */
export function durationPattern(): string {
  const term = termWith([...UNIT_MS.keys()].join('|'))
  const inAnyCase = term.replaceAll(/(?<!\\)[a-z]/g, (letter) => `[${letter}${letter.toUpperCase()}]`)
  return String.raw`^(?!${LIKE_MONTHS.source.slice(1)})(?:\d+|\s*(?:(?:\b|(?=\d))${inAnyCase})+)$`
}

/**
 * Parses a duration such as `300ms`, `1.5h`, `1h30m`, `2 days` or `an hour`, ignoring case except in `6M`. Returns
 * whole milliseconds, or undefined if the text is invalid or too large to be exact. A nonzero duration is never rounded
 * down to zero.
 * @param defaultUnitMs The unit of a bare integer. If it is omitted, a unit is required.
 */
export function parseDurationMs(text: string, defaultUnitMs?: number): number | undefined {
  // The client sends its timeout in this form with every request.
  if (/^\d{1,15}ms$/.test(text)) return Number.parseInt(text, 10)
  const ms = defaultUnitMs !== undefined && /^\d+$/.test(text) ? Number(text) * defaultUnitMs : sumOfTerms(text)
  if (ms === undefined) return undefined
  const rounded = ms === 0 ? 0 : Math.max(1, Math.round(ms))
  return Number.isSafeInteger(rounded) ? rounded : undefined
}

function sumOfTerms(input: string): number | undefined {
  if (LIKE_MONTHS.test(input)) return undefined
  const text = input.trim().toLowerCase()
  let sumMs = 0
  let consumed = 0
  // `matchAll` would copy the regular expression, which takes longer than the rest of this function.
  TERM.lastIndex = 0
  for (let match = TERM.exec(text); match !== null; match = TERM.exec(text)) {
    const [term, amount = '1', unit] = match
    const unitMs = UNIT_MS.get(unit!)
    if (unitMs === undefined) return undefined
    sumMs += Number(amount) * unitMs
    consumed += term.length
  }
  return consumed > 0 && consumed === text.length ? sumMs : undefined
}

/**
 * How long before its expiry a certificate or a token needs attention. Tools renew one when a third of its lifetime
 * remains, so a renewal is overdue at a sixth.
 */
export const expiryNoticeMs = (lifetimeMs: number, daysMax = 14): number => Math.min(daysMax * DAY_MS, lifetimeMs / 6)

// Moments of the past as people type them, in local time: `10:30`, `yesterday`, `'2 hours ago'`, `friday 17:00`, dates, and revisions such as
// `r812`. A moment without a date is the last one that has passed.
import { InvalidArgumentError } from 'commander'
import type { FoundMoment, Moment } from '../../client/index.ts'
import { momentIn } from '../backup/moment.ts'

export interface TypedMoment {
  /** For requests. A time ago is one by the clock of the node. */
  readonly moment: Moment
  /** What was understood. */
  readonly text: string
}

const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(?:ms|milliseconds?)$/, 1],
  [/^(?:s|secs?|seconds?)$/, 1_000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:h|hrs?|hours?)$/, 3_600_000],
  [/^(?:d|days?)$/, 86_400_000],
  [/^(?:w|weeks?)$/, 604_800_000],
]
const DAYS = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday']
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']

const AMOUNTS = /^(?:(?:\d+(?:\.\d+)?|an?)\s*[a-z]+(?:\s+and\s+|[\s,]*))+$/
const AMOUNT = /(\d+(?:\.\d+)?|\ban?(?=\s))\s*([a-z]+)/g
const CLOCK = /^(?<hour>\d\d?)(?::(?<minute>\d\d)(?::(?<second>\d\d))?)?\s*(?<half>[ap]m)?$/
/** `18 dec 2026`, `dec 18`. */
const DATE =
  /^(?:(?<first>\d\d?)\.?\s+(?<name>[a-z]{3,9})|(?<other>[a-z]{3,9})\s+(?<last>\d\d?),?)(?:\s+(?<year>\d{4}))?$/

const PROBLEM =
  "It must be a time such as 10:30, yesterday, '2 hours ago', 'friday 17:00' or 2026-12-18, or a revision such as r812."

/** For commander. */
export function typedMoment(text: string): TypedMoment {
  const found = readMoment(text, new Date())
  if (found === undefined) throw new InvalidArgumentError(PROBLEM)
  return found
}

/** Undefined if the text does not say one moment that has passed. */
export function readMoment(typed: string, now: Date): TypedMoment | undefined {
  const text = typed.trim().toLowerCase().replaceAll(/\s+/g, ' ')
  // The commands also print `revision 812`, alone or after a time.
  const revision = /^(?:r|(?:.+, )?revision )(\d{1,15})$/.exec(text)?.[1]
  if (revision !== undefined) return { moment: Number(revision), text: `revision ${revision}` }
  const agoMs = text === 'now' ? 0 : durationIn(text.replace(/ ago$/, ''))
  if (agoMs !== undefined) return { moment: `${agoMs}ms`, text: localTime(new Date(now.getTime() - agoMs)) }
  const time = localMoment(typed.trim()) ?? dayAndClock(text, now)
  // A time with milliseconds was printed by the leader's clock, which may be ahead of this one.
  const isPrinted = /:\d\d\.\d{3}/.test(text)
  return time === undefined || (time > now && !isPrinted) ? undefined : { moment: time, text: localTime(time) }
}

/** `2h`, `1 hour 30 minutes`, `a day`. Milliseconds. */
function durationIn(text: string): number | undefined {
  if (!AMOUNTS.test(text)) return undefined
  let sumMs = 0
  for (const [, amount, unit] of text.matchAll(AMOUNT)) {
    const scale = UNITS.find(([names]) => names.test(unit!))?.[1]
    if (scale === undefined) return undefined
    sumMs += (amount!.startsWith('a') ? 1 : Number(amount)) * scale
  }
  return Number.isSafeInteger(Math.round(sumMs)) ? Math.round(sumMs) : undefined
}

/** Dates in digits: those of `--at` in other commands, but in local time unless they have a zone. */
function localMoment(text: string): Date | undefined {
  const atMs = momentIn(text)
  if (atMs === undefined) return undefined
  const hasZone = momentIn(`${text} Z`) === undefined
  const utc = new Date(atMs)
  if (hasZone) return utc
  const [year, month, day] = [utc.getUTCFullYear(), utc.getUTCMonth(), utc.getUTCDate()]
  return new Date(
    year,
    month,
    day,
    utc.getUTCHours(),
    utc.getUTCMinutes(),
    utc.getUTCSeconds(),
    utc.getUTCMilliseconds(),
  )
}

/** A day, a time of day, or both. */
function dayAndClock(text: string, now: Date): Date | undefined {
  const clockOnly = clockIn(text)
  if (clockOnly !== undefined && /[:m]/.test(text)) {
    const today = at(now, clockOnly)
    return today <= now ? today : at(daysBefore(now, 1), clockOnly)
  }
  const whole = dayIn(text, now, [0, 0, 0])
  if (whole !== undefined) return whole
  // The time follows the last blank, or the one before `pm`.
  const [, day, clock] = /^(.+?),? (?:at )?(\d\d?(?::\d\d){0,2} ?(?:[ap]m)?)$/.exec(text) ?? []
  const time = clock === undefined ? undefined : clockIn(clock)
  return day === undefined || time === undefined ? undefined : dayIn(day, now, time)
}

type Clock = readonly [hour: number, minute: number, second: number]

function clockIn(text: string): Clock | undefined {
  const { hour, minute = '0', second = '0', half } = CLOCK.exec(text)?.groups ?? {}
  if (hour === undefined) return undefined
  const [hours, minutes, seconds] = [Number(hour), Number(minute), Number(second)]
  if (minutes > 59 || seconds > 59) return undefined
  if (half === undefined) return hours > 23 ? undefined : [hours, minutes, seconds]
  return hours < 1 || hours > 12 ? undefined : [(hours % 12) + (half === 'pm' ? 12 : 0), minutes, seconds]
}

function dayIn(text: string, now: Date, clock: Clock): Date | undefined {
  if (text === 'today') return at(now, clock)
  if (text === 'yesterday') return at(daysBefore(now, 1), clock)
  const name = text.replace(/^(?:last|on) /, '')
  const weekday = name.length < 3 ? -1 : DAYS.findIndex((day) => day.startsWith(name))
  if (weekday >= 0) {
    const today = at(daysBefore(now, (now.getDay() - weekday + 7) % 7), clock)
    const isLast = text.startsWith('last ') && now.getDay() === weekday
    return today <= now && !isLast ? today : at(daysBefore(today, 7), clock)
  }
  return dateIn(name, now, clock)
}

function dateIn(text: string, now: Date, [hour, minute, second]: Clock): Date | undefined {
  const { first, name, other, last, year } = DATE.exec(text)?.groups ?? {}
  const month = MONTHS.indexOf((name ?? other ?? '').slice(0, 3))
  const day = Number(first ?? last)
  if (month < 0) return undefined
  const inYear = (number: number): Date => new Date(number, month, day, hour, minute, second)
  const found = inYear(year === undefined ? now.getFullYear() : Number(year))
  if (found.getMonth() !== month) return undefined
  return found > now && year === undefined ? inYear(now.getFullYear() - 1) : found
}

const at = (day: Date, [hour, minute, second]: Clock): Date =>
  new Date(day.getFullYear(), day.getMonth(), day.getDate(), hour, minute, second)

const daysBefore = (day: Date, days: number): Date =>
  new Date(day.getFullYear(), day.getMonth(), day.getDate() - days, day.getHours(), day.getMinutes(), day.getSeconds())

const two = (number: number): string => String(number).padStart(2, '0')

/** `2026-12-18 10:30:00.123`. As input, the text means exactly this time, so it includes a change made at that time. */
export function localTime(date: Date): string {
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`
  const fraction = date.getMilliseconds() === 0 ? '' : `.${String(date.getMilliseconds()).padStart(3, '0')}`
  const text = `${day} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}${fraction}`
  if (localMoment(text)?.getTime() === date.getTime()) return text
  // An hour occurs twice when daylight saving time ends.
  const offset = Math.abs(date.getTimezoneOffset())
  return `${text}${date.getTimezoneOffset() > 0 ? '-' : '+'}${two(Math.floor(offset / 60))}:${two(offset % 60)}`
}

/** `yesterday`, as it was understood: the time and the revision that was current. */
export const understood = ({ text }: TypedMoment, { revision }: FoundMoment): string =>
  text === `revision ${revision}` ? text : `${text}, revision ${revision}`

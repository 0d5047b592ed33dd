// Parses the timestamps that `restore --at` accepts. A timestamp without a zone is UTC, regardless of the local time
// zone, to match the times that the backup commands print.

const ZONE = String.raw`(?<zone>z|utc|gmt|[+-]\d\d(?::?\d\d)?|(?:utc|gmt)[+-]\d\d?(?::?\d\d)?)?`
const DATE = String.raw`(?<year>\d{4})(?<mark>[-/.]?)(?<month>\d\d?)\k<mark>(?<day>\d\d?)`
const CLOCK = String.raw`(?:(?:\s*t\s*|\s+|_)(?<hour>\d\d?):?(?<minute>\d\d)(?::?(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?)?`
const TIMESTAMP = new RegExp(`^${DATE}${CLOCK}\\s*${ZONE}$`, 'i')
/** The formats of the HTTP Date header and of `date -u`. The month is a name, so it cannot be confused with the day. */
const WITH_ZONE = /[a-z]{3}.*\d.*(?:\bz|\butc|\bgmt|[+-]\d\d:?\d\d)(?:\s+\d{4})?$/i

/** Returns Unix milliseconds, or undefined if the text is invalid or ambiguous. */
export function parseTimestamp(text: string): number | undefined {
  const trimmed = text.trim()
  const found = TIMESTAMP.exec(trimmed)?.groups
  if (found === undefined) return WITH_ZONE.test(trimmed) ? valid(Date.parse(trimmed)) : undefined
  const { year, month, day, hour = 0, minute = 0, second = 0, fraction = '0', zone = 'z' } = found
  const [monthNumber, dayNumber] = [Number(month), Number(day)]
  const isClock = Number(hour) < 24 && Number(minute) < 60 && Number(second) < 60
  const date = new Date(Date.UTC(Number(year), monthNumber - 1, dayNumber))
  // Date.UTC would roll February 30 over into March.
  if (!isClock || date.getUTCMonth() !== monthNumber - 1 || date.getUTCDate() !== dayNumber) return undefined
  const clockMs =
    ((Number(hour) * 60 + Number(minute)) * 60 + Number(second)) * 1_000 + Math.floor(Number(`0.${fraction}`) * 1_000)
  const offsetMs = parseZoneOffset(zone)
  return offsetMs === undefined ? undefined : date.getTime() + clockMs - offsetMs
}

function parseZoneOffset(zone: string): number | undefined {
  const [, sign, hours = '0', minutes = '0'] = /([+-])(\d\d?):?(\d\d)?$/.exec(zone) ?? []
  if (Number(hours) > 14 || Number(minutes) > 59) return undefined
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000
}

const valid = (ms: number): number | undefined => (Number.isNaN(ms) ? undefined : ms)

// Tests parsing of points in time, in the local time zone.
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { parseTimestamp } from '../../src/cli/backup/parse-timestamp.ts'
import { localTime, parsePointInTime } from '../../src/cli/history/point-in-time.ts'

const zone = process.env.TZ
beforeEach(() => (process.env.TZ = 'America/New_York'))
afterEach(() => {
  if (zone === undefined) delete process.env.TZ
  else process.env.TZ = zone
})

/** A Wednesday at 14:30. */
const now = () => new Date(2026, 6, 15, 14, 30, 20)

it.each([
  ['10:30', '2026-07-15 10:30:00'],
  ['9:05:07', '2026-07-15 09:05:07'],
  ['14:31', '2026-07-14 14:31:00'],
  ['9am', '2026-07-15 09:00:00'],
  ['2:15 PM', '2026-07-15 14:15:00'],
  ['12 am', '2026-07-15 00:00:00'],
  ['today', '2026-07-15 00:00:00'],
  ['Yesterday', '2026-07-14 00:00:00'],
  ['yesterday 17:00', '2026-07-14 17:00:00'],
  ['yesterday at 5 pm', '2026-07-14 17:00:00'],
  ['friday', '2026-07-10 00:00:00'],
  ['Fri 17:00', '2026-07-10 17:00:00'],
  ['last friday', '2026-07-10 00:00:00'],
  ['wednesday', '2026-07-15 00:00:00'],
  ['wednesday 17:00', '2026-07-08 17:00:00'],
  ['last wednesday', '2026-07-08 00:00:00'],
  ['2026-07-01', '2026-07-01 00:00:00'],
  ['2026-07-01 10:30', '2026-07-01 10:30:00'],
  ['2026-07-01T10:30:05', '2026-07-01 10:30:05'],
  ['2026-07-01T10:30Z', '2026-07-01 06:30:00'],
  ['2026-07-01 10:30 +02:00', '2026-07-01 04:30:00'],
  ['2026-01-15 10:30', '2026-01-15 10:30:00'],
  ['1 July', '2026-07-01 00:00:00'],
  ['jul 1, 10:30', '2026-07-01 10:30:00'],
  ['Dec 24', '2025-12-24 00:00:00'],
  ['24. december 2024 8:00', '2024-12-24 08:00:00'],
])('%s is %s', (typed, local) => {
  const expected = local + (local.includes('-07-') ? '-04:00' : '-05:00')
  const { moment, text } = parsePointInTime(typed, now())
  expect(text).toBe(expected)
  expect(localTime(moment)).toBe(expected)
  // The printed form can be parsed again.
  expect(parsePointInTime(text, now()).moment).toEqual(moment)
})

it.each([
  ['now', 0],
  ['30s', 30_000],
  ['2h', 7_200_000],
  ['2 hours ago', 7_200_000],
  ['an hour ago', 3_600_000],
  ['1h30m', 5_400_000],
  ['1 hour and 30 minutes ago', 5_400_000],
  ['1.5 hours', 5_400_000],
  ['a day ago', 86_400_000],
  ['2 weeks ago', 1_209_600_000],
])('%s is relative to the clock of the node', (typed, agoMs) => {
  expect(parsePointInTime(typed, now())).toEqual({
    moment: `${agoMs}ms`,
    text: localTime(new Date(now().getTime() - agoMs)),
  })
})

it.each(['UTC', 'Europe/London', 'Europe/Berlin', 'America/St_Johns', 'Asia/Kathmandu', 'Pacific/Kiritimati'])(
  'a time that is printed in %s means the same to the history commands and to restore',
  (name) => {
    process.env.TZ = name
    for (let hour = 0; hour < 365 * 24; hour++) {
      const atMs = Date.UTC(2025, 0, 1, hour, 30)
      const text = localTime(new Date(atMs))
      expect([parsePointInTime(text, now()).moment.getTime(), parseTimestamp(text)]).toEqual([atMs, atMs])
    }
  },
)

it('r812 is a revision', () => {
  expect(parsePointInTime(' R812 ', now())).toEqual({ moment: 812, text: 'revision 812' })
})

describe('rejects ambiguous and future times', () => {
  it.each([
    '',
    'tomorrow',
    '812',
    '25:00',
    '10:61',
    '13 pm',
    '2 fortnights ago',
    '03/01/2026',
    '30 february',
    '2026-02-30',
    '2027-01-01',
    'fr',
    'someday 10:30',
  ])('%j', (typed) => {
    expect(parsePointInTime(typed, now())).toBeUndefined()
  })
})

it('every printed time is read back exactly, also in the hour that occurs twice', () => {
  for (const start of ['2025-11-02T05:30:00Z', '2025-11-02T06:30:00Z'])
    for (let ms = 0; ms < 1_000; ms++) {
      const time = new Date(Date.parse(start) + ms)
      expect(parsePointInTime(localTime(time), now()).moment).toEqual(time)
    }
  expect(parsePointInTime('2026-07-15 10:30:00, revision 812', now()).moment).toBe(812)
})

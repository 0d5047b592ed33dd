// Tests parsing of the timestamps for `restore --at`.
import { afterEach, beforeEach, expect, it } from 'vitest'
import { parseTimestamp } from '../../src/cli/backup/parse-timestamp.ts'

const zone = process.env.TZ
beforeEach(() => (process.env.TZ = 'America/New_York'))
afterEach(() => {
  if (zone === undefined) delete process.env.TZ
  else process.env.TZ = zone
})

it.each([
  ['2026-03-01T09:30:00.250Z', '2026-03-01T09:30:00.250Z'],
  ['2026-03-01T09:30:00.2509Z', '2026-03-01T09:30:00.250Z'],
  ['2026-03-01T09:30:00', '2026-03-01T09:30:00.000Z'],
  ['2026-03-01 09:30', '2026-03-01T09:30:00.000Z'],
  [' 2026-03-01  9:30 ', '2026-03-01T09:30:00.000Z'],
  ['2026/03/01 09:30:15', '2026-03-01T09:30:15.000Z'],
  ['2026/3/1 09:30:15', '2026-03-01T09:30:15.000Z'],
  ['20260301T093015Z', '2026-03-01T09:30:15.000Z'],
  ['2026-03-01t09:30z', '2026-03-01T09:30:00.000Z'],
  ['2026-03-01 09:30 UTC', '2026-03-01T09:30:00.000Z'],
  ['2026-03-01 09:30:00+01:00', '2026-03-01T08:30:00.000Z'],
  ['2026-03-01T09:30-0530', '2026-03-01T15:00:00.000Z'],
  ['2026-03-01T09:30 +01', '2026-03-01T08:30:00.000Z'],
  ['2026-03-01', '2026-03-01T00:00:00.000Z'],
  ['2028-02-29', '2028-02-29T00:00:00.000Z'],
  ['Sun, 01 Mar 2026 09:30:00 GMT', '2026-03-01T09:30:00.000Z'],
  ['Sun Mar  1 09:30:00 UTC 2026', '2026-03-01T09:30:00.000Z'],
])('%s', (text, expected) => {
  expect(new Date(parseTimestamp(text)).toISOString()).toBe(expected)
})

it.each([
  '',
  'yesterday',
  '09:30',
  '1772357400',
  '03/01/2026 09:30',
  '01.03.2026',
  'Mar 1 2026 09:30',
  '2026-02-30',
  '2026-13-01',
  '2026-03-01 25:00',
  '2026-03-01 09:61',
  '2026-03-01 09:30 CET',
  '2026-03-01 09:30 +99:00',
  '2026-03/01',
])('%s is ambiguous or invalid', (text) => {
  expect(parseTimestamp(text)).toBeUndefined()
})

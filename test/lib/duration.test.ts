// Tests the duration parser.
import { expect, test } from 'vitest'
import { parseDurationMs, SECOND_MS, durationPattern } from '../../src/lib/duration.ts'

test.each([
  ['0s', 0],
  ['300ms', 300],
  ['120S', 120_000],
  [' 2 m ', 120_000],
  ['1.1s', 1_100],
  ['0.1ms', 1],
  ['7d', 604_800_000],
  ['2 weeks', 1_209_600_000],
  ['1h30m', 5_400_000],
  ['an hour and 30 minutes', 5_400_000],
  ['1 min, 5 secs', 65_000],
])('parses %j', (text, ms) => expect(parseDurationMs(text)).toBe(ms))

test.each(['', ' ', 's', '-1s', '+1s', '1.s', '1e3s', '1y', '1h 5', '1h and', 'as', '1toString', '999999999999999d'])(
  'rejects %j',
  (text) => expect(parseDurationMs(text, SECOND_MS)).toBeUndefined(),
)

test('a bare integer requires a default unit', () => {
  expect(parseDurationMs('5')).toBeUndefined()
  expect(parseDurationMs('5', SECOND_MS)).toBe(5_000)
  expect(parseDurationMs('1.5', SECOND_MS)).toBeUndefined()
})

test('rejects long malformed input without exponential backtracking', () => {
  for (const text of ['a', '1', '1s', '1s  ']) expect(parseDurationMs(`${text.repeat(50_000)}!`)).toBeUndefined()
})

test('the schema pattern accepts exactly what the parser accepts', () => {
  const pattern = new RegExp(durationPattern(), 'u')
  const parts = ['', '1', '.5', ' ', ',', 'a ', 'An ', ' and ', 's', '2M', 'days', 'y']
  const pairs = parts.flatMap((first) => parts.map((second) => first + second))
  const texts = pairs.flatMap((first) => pairs.map((second) => first + second))
  expect(texts.filter((text) => pattern.test(text) !== (parseDurationMs(text, 1) !== undefined))).toEqual([])
})

// Tests the forms of the SEED variable.
import { expect, test } from 'vitest'
import { parseSeeds } from './seed.ts'

test('a seed is a number or an inclusive range', () => {
  expect(parseSeeds('17')).toEqual([17])
  expect(parseSeeds('9-11')).toEqual([9, 10, 11])
})

test.each(['', 'other', '3-2', '1-', '1,2'])('"%s" is rejected instead of running no seed', (text) => {
  expect(() => parseSeeds(text)).toThrow(/SEED must be a number/)
})

// Ranges of keys, compared with a direct check of each key.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { isInRange, rangeWithin } from '../../src/api/ranges.ts'

const key = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\xff'), maxLength: 3 })
const bound = fc.option(key, { nil: undefined })

test('a prefix with bounds selects the keys that satisfy all three', async () => {
  await fc.assert(
    fc.property(key, bound, bound, fc.array(key, { minLength: 50 }), (prefix, from, to, keys) => {
      const range = rangeWithin(prefix, from, to)
      const expected = keys.filter((one) => one.startsWith(prefix) && isInRange({ from: from ?? '', to }, one))
      expect(keys.filter((one) => isInRange(range, one))).toEqual(expected)
    }),
  )
})

// Tests that the key filter contains every added key and has few false positives.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { KeyFilter } from '../../../src/storage/state-db/cache/key-filter.ts'
import { hashOf } from '../../../src/storage/state-db/cache/offset-table.ts'

function filterOf(bytes: number, keys: readonly string[]): KeyFilter {
  const filter = new KeyFilter(bytes)
  for (const key of keys) filter.add(hashOf(key))
  filter.complete()
  return filter
}

const names = (prefix: string): string[] => Array.from({ length: 10_000 }, (_, nth) => `${prefix}/${nth}`)

describe('the key filter', () => {
  it('contains every added key, at any filter size', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 500 }), fc.array(fc.string(), { maxLength: 500 }), (bytes, keys) => {
        const filter = filterOf(bytes, keys)
        expect(keys.filter((key) => !filter.mayContain(hashOf(key)))).toEqual([])
      }),
    )
  })

  it('has a false positive rate of about 2% at ten bits per key', () => {
    const filter = filterOf(12_500, names('there'))
    expect(names('elsewhere').filter((key) => filter.mayContain(hashOf(key))).length).toBeLessThan(200)
  })

  it('excludes nothing until it is complete', () => {
    const filter = new KeyFilter(1_000)
    expect(filter.mayContain(hashOf('a'))).toBe(true)
    filter.complete()
    expect(filter.mayContain(hashOf('a'))).toBe(false)
  })
})

// Tests that the key filter contains every added key and has few false positives.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { KeyFilter } from '../../../src/storage/state-db/cache/key-filter.ts'
import { hashOf } from '../../../src/storage/state-db/cache/offset-table.ts'

function filterOf(bytes: number, keys: readonly string[]): KeyFilter {
  const filter = new KeyFilter(bytes)
  for (const key of keys) filter.add(hashOf(key))
  filter.complete(keys.length)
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
    filter.complete(0)
    expect(filter.mayContain(hashOf('a'))).toBe(false)
  })

  it('excludes nothing after it is cleared, and then only the keys that were not added again', () => {
    const filter = filterOf(1_000, ['a', 'b'])
    const contained = () => ['a', 'b', 'c'].filter((key) => filter.mayContain(hashOf(key)))
    filter.clear()
    expect(contained()).toEqual(['a', 'b', 'c'])
    filter.add(hashOf('a'))
    filter.complete(1)
    expect(contained()).toEqual(['a'])
  })

  it.each([
    [0, 1_024],
    [10_000, 5_000],
  ])('needs a rebuild after a scan of %i keys when %i are obsolete', (scanned, obsolete) => {
    const filter = filterOf(1_024, names('there').slice(0, scanned))
    filter.countObsolete(obsolete - 1)
    expect(filter.needsRebuild).toBe(false)
    filter.countObsolete(1)
    expect(filter.needsRebuild).toBe(true)
    filter.clear()
    filter.complete(scanned)
    expect(filter.needsRebuild).toBe(false)
  })

  it('postpones a rebuild until the scan in progress is complete', () => {
    const filter = new KeyFilter(1_024)
    filter.countObsolete(1_024)
    expect(filter.needsRebuild).toBe(false)
    filter.complete(0)
    expect(filter.needsRebuild).toBe(true)
  })
})

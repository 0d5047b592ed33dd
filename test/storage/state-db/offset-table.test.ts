// Tests that the offset table finds exactly the keys that were added and not deleted, despite hash collisions.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { hashOf, hashOfBytes, OffsetTable, ENTRY_ALIGNMENT } from '../../../src/storage/state-db/cache/offset-table.ts'

const SLOTS = 15
const FULL = 12

/** Keys by offset. The first character determines the hash, so many keys collide, and one hash is negative. */
class Shelf {
  readonly keys = new Map<number, string>()
  readonly table = new OffsetTable(SLOTS, {
    hashAt: (place) => this.hashOf(this.keys.get(place)!),
    isKeyAt: (place, key) => this.keys.get(place) === key,
  })

  hashOf(key: string): number {
    return key === '' ? -1 : key.charCodeAt(0) << 28
  }

  find(key: string): number | undefined {
    return this.table.find(key, this.hashOf(key))
  }
}

const operation = fc.record({
  kind: fc.constantFrom('add', 'add', 'delete', 'move'),
  key: fc.constantFrom('', 'a1', 'a2', 'a3', 'b1', 'b2', 'c1', 'd1', '\u000f1', '\u000f2', 'p1', 'q1', 'q2'),
  place: fc.nat({ max: 50 }).map((nth) => nth * ENTRY_ALIGNMENT),
})

describe('the offset table', () => {
  it('finds each added key at its latest offset, and nothing else', async () => {
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 200 }), (steps) => {
        const shelf = new Shelf()
        const model = new Map<string, number>()
        for (const { kind, key, place } of steps) {
          const known = model.get(key)
          const isFree = !shelf.keys.has(place)
          if (kind === 'add' && known === undefined && isFree && !shelf.table.isFull) {
            shelf.keys.set(place, key)
            shelf.table.add(place, shelf.hashOf(key))
            model.set(key, place)
          } else if (kind === 'move' && known !== undefined && isFree) {
            shelf.table.move(shelf.table.slotOf(known)!, place)
            shelf.keys.set(place, key)
            shelf.keys.delete(known)
            model.set(key, place)
          } else if (kind === 'delete' && known !== undefined) {
            shelf.table.delete(shelf.table.slotOf(known)!)
            shelf.keys.delete(known)
            model.delete(key)
          }
          for (const [other, at] of model) expect([other, shelf.find(other)]).toEqual([other, at])
          expect(shelf.find('never')).toBeUndefined()
          if (known === undefined) expect(shelf.find(key)).toBe(model.get(key))
          expect(shelf.table.isFull).toBe(model.size >= FULL)
        }
      }),
      { numRuns: 500 },
    )
  })

  it('has no slot for an entry that another entry replaced', () => {
    const shelf = new Shelf()
    shelf.keys.set(24, 'a').set(32, 'a')
    shelf.table.add(24, shelf.hashOf('a'))
    expect(shelf.table.slotOf(32)).toBeUndefined()
    const slot = shelf.table.slotOf(24)!
    shelf.table.delete(slot)
    expect(shelf.find('a')).toBeUndefined()
    shelf.table.add(32, shelf.hashOf('a'))
    expect([shelf.table.slotOf(24), shelf.table.slotOf(32)]).toEqual([undefined, slot])
  })

  it('keeps all entries when it grows', () => {
    const keys = Array.from({ length: 60_000 }, (_, nth) => `key-${nth}`)
    const table = new OffsetTable(100_000, {
      hashAt: (place) => hashOf(keys[place / ENTRY_ALIGNMENT]!),
      isKeyAt: (place, key) => keys[place / ENTRY_ALIGNMENT] === key,
    })
    for (const [nth, key] of keys.entries()) table.add(nth * ENTRY_ALIGNMENT, hashOf(key))
    expect(keys.findIndex((key, nth) => table.find(key, hashOf(key)) !== nth * ENTRY_ALIGNMENT)).toBe(-1)
    expect(table.find('key-60000', hashOf('key-60000'))).toBeUndefined()
    expect(table.isFull).toBe(false)
  })

  it('hashes strings and bytes identically, at any length and offset', () => {
    const bytes = Buffer.from(Array.from({ length: 80 }, (_, at) => (at * 37 + 130) % 256))
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    for (let from = 0; from < 9; from++)
      for (let to = from; to <= bytes.length; to++)
        expect(hashOfBytes(view, from, to)).toBe(hashOf(bytes.toString('latin1', from, to)))
  })
})

const hashAt = (offset) => hashOf(String(offset))

it('grows beyond its initial size, and still finds every key', () => {
  const count = 100_000
  const table = new OffsetTable(2 * count, { hashAt, isKeyAt: (offset, key) => String(offset) === key })
  const offsets = Array.from({ length: count }, (_, nth) => nth * ENTRY_ALIGNMENT)
  for (const offset of offsets) table.add(offset, hashAt(offset))
  expect(offsets.filter((offset) => table.find(String(offset), hashAt(offset)) !== offset)).toEqual([])
})

// Compares the front-coded list of an index page with a Map.
import { expect, it } from 'vitest'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { ListBuilder, ListCursor, PointerList } from '../../../src/storage/state-db/pointers/pointer-list.ts'
import { casesOf, SEED } from '../../support/seed.ts'

const hexOf = ({ bytes, pointerAt, pointerEnd }) => bytes.toString('hex', pointerAt, pointerEnd)

function entriesOf(list, from?, to?) {
  const entries = []
  for (const cursor = new ListCursor(list, from, to); cursor.next();)
    entries.push([cursor.key(), hexOf(cursor), cursor.isNew])
  return entries
}

it(`matches a Map for names that are prefixes of each other (SEED=${SEED})`, () => {
  const prng = new Prng(casesOf('pointer list'))
  const parts = ['a', 'b', '\0', '\xff', 'a'.repeat(300)]
  const someKey = () => Array.from({ length: prng.between(1, 3) }, () => prng.pick(parts)).join('')
  const [model, created] = [new Map(), new Set()]
  let list = new PointerList()
  for (let revision = 1; revision < 2_000; revision++) {
    const [key, kind] = [someKey(), prng.below(20)]
    const writer = new ByteWriter().uint8(0xee).uint8(prng.below(2)).varint(revision)
    const bytes = writer.bytes(Buffer.alloc(prng.pick([0, 5, 300]), revision)).finish()
    const pointer = { bytes, pointerAt: 1, pointerEnd: bytes.length }
    if (kind < 7) {
      list.create(key, pointer)
      model.set(key, hexOf(pointer))
      created.add(key)
    } else if (kind < 10) {
      expect(list.replace(key, pointer, kind === 7 ? 0 : revision)).toBe(model.has(key))
      if (kind > 7) created.delete(key)
      if (model.has(key)) model.set(key, hexOf(pointer))
    } else if (kind < 19) {
      if (model.delete(key)) list.remove(key)
    } else {
      const builder = new ListBuilder()
      for (const cursor = new ListCursor(list); cursor.next();) builder.add(cursor.key(), cursor)
      list = builder.finish()
    }
    const [from, to] = [someKey(), someKey()]
    const expected = [...model].filter(([name]) => name >= from && name < to).sort(([a], [b]) => (a < b ? -1 : 1))
    expect(entriesOf(list, from, to).join()).toBe(expected.map(([name, hex]) => [name, hex, created.has(name)]).join())
    expect(list.find(from) && hexOf(list.find(from))).toBe(model.get(from))
    expect([list.count, list.live]).toEqual([model.size, [...model.values()].filter((hex) => hex < '01').length])
  }
})

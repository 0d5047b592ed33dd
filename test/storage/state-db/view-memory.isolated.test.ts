// Measures the memory that many concurrent readers hold while they wait between the steps of a scan of long names.
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { rangeOfPrefix } from '../../../src/api/ranges.ts'
import { heldBytes } from '../../support/memory.ts'
import { levelFixture, Writer } from './support.ts'

const READERS = 300
const HELD_BYTES_MAX = 24 * 1_048_576
const NAMES = Array.from({ length: 600 }, (_, nth) => `k${1_000 + nth}`.padEnd(2_000, '-'))
const range = rangeOfPrefix('k')

let fixture
let store
beforeAll(async () => {
  fixture = await levelFixture()
  store = (await fixture.open()).current
  await new Writer(store).entry(NAMES.map((name) => [name, Buffer.from('v')]))
  await store.drain()
})
afterAll(async () => {
  await store.close()
  await fixture.dispose()
})

function openView() {
  const view = store.openView()
  onTestFinished(() => view.close())
  return view
}

it('bounds the memory of concurrent counts', async () => {
  const before = heldBytes()
  const counts = Array.from({ length: READERS }, openView).map((view) => view.count(range, view.revision))
  await Promise.race(counts)
  expect(heldBytes() - before).toBeLessThan(HELD_BYTES_MAX)
  expect(new Set(await Promise.all(counts))).toEqual(new Set([NAMES.length]))
})

it('bounds the memory of listings between pages, and continues each at its next key', async () => {
  const before = heldBytes()
  const readers = Array.from({ length: READERS }, () => ({ view: openView(), rest: range }))
  for (const name of NAMES.slice(0, 2)) {
    for (const reader of readers) {
      const { view, rest } = reader
      const shape = { reverse: false, keysOnly: true, itemsMax: 100, bytesMax: 1 }
      const page = await view.list({ ...shape, range: rest, revision: view.revision })
      expect(page.items.map(({ record }) => record.key)).toEqual([name])
      reader.rest = page.rest
    }
    expect(heldBytes() - before).toBeLessThan(HELD_BYTES_MAX)
  }
})

it('cancels a count between steps, without affecting the next one', async () => {
  const view = openView()
  // A count needs several steps only if it must read the history of many keys.
  await new Writer(store).entry(NAMES.map((name) => [name, Buffer.from('w')]))
  const part = { from: NAMES[10], to: NAMES[500] }
  let steps = 0
  const beforeStep = () => {
    if (++steps === 2) throw new Error('cancelled')
  }
  await expect(view.count(part, view.revision, beforeStep)).rejects.toThrow('cancelled')
  expect(await view.count(part, view.revision)).toBe(490)
})

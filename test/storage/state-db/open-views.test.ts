// Tests that compaction preserves the history that open views need.
import { expect, it } from 'vitest'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import { ZERO_HASH } from '../../../src/lib/hash.ts'
import type { KeyPointer } from '../../../src/kv/types.ts'
import { SHADOWED_MAX } from '../../../src/storage/state-db/reads/shadowed-histories.ts'
import { OpenViews } from '../../../src/storage/state-db/reads/open-views.ts'
import { FIXTURES, Writer, memoryFixture, textOf } from './support.ts'

const bytes = (text: string): Buffer => Buffer.from(text)

it.each(FIXTURES)(
  'a view over %s keeps the value of a key that is repeatedly deleted, compacted and recreated',
  async (_name, makeFixture) => {
    const fixture = await makeFixture()
    const { current: store } = await fixture.open({ cacheBytesMax: 0, batchDelayMs: 0 })
    const writer = new Writer(store)
    await writer.entry([['a', bytes('first')]])
    await writer.entry([['a', bytes('second')]])
    await store.drain()
    const view = store.openView()
    for (const value of ['third', 'fourth']) {
      await writer.entry([['a', undefined]])
      writer.compact(store.meta.revision + 1)
      await writer.entry([['a', bytes(value)]])
      await store.drain()
    }
    expect(textOf(await view.get('a', view.revision))).toBe('second')
    expect(textOf(await view.get('a', view.revision - 1))).toBe('first')
    expect(await view.count(ALL_KEYS, view.revision - 1)).toBe(1)
    const later = store.openView()
    expect(textOf(await later.get('a', later.revision))).toBe('fourth')
    for (const open of [view, later]) await open.close()
    await store.close()
    await fixture.dispose()
  },
)

it('a view reports when compaction has hidden more keys than can be preserved', async () => {
  const fixture = await memoryFixture()
  const { current: store } = await fixture.open({ batchDelayMs: 0 })
  const writer = new Writer(store)
  const keys = Array.from({ length: SHADOWED_MAX + 1 }, (_, nth) => `${nth}`)
  await writer.entry(keys.map((key) => [key, bytes('1')]))
  const view = store.openView()
  await writer.entry(keys.map((key) => [key, undefined]))
  expect(await view.count(ALL_KEYS, view.revision)).toBe(keys.length)
  expect(view.missesRecreatedKeys).toBe(false)
  writer.compact(store.meta.revision + 1)
  await writer.entry(keys.map((key) => [key, bytes('2')]))
  expect(view.missesRecreatedKeys).toBe(true)
  await view.close()
  await store.close()
})

const tombstoneAt = (revision: number): KeyPointer => ({
  at: { revision, sub: 0 },
  createRevision: 0,
  version: 0,
  changes: 2,
  isTombstone: true,
  skips: [],
  digest: ZERO_HASH,
})

it('shadowed histories are released with the last view that needs them', () => {
  let closed = 0
  const views = new OpenViews(() => void closed++)
  for (let round = 0; round < 3; round++) {
    const [old, young] = [10, 20].map((compactRevision) => ({ compactRevision, close: async () => {} }))
    views.noteNewHistory({ revision: 30, sub: 0 }, tombstoneAt(15))
    expect(views.shadowed.below({ revision: 30, sub: 0 })).toBeUndefined()
    for (const view of [old!, young!]) views.add(view)
    views.noteNewHistory({ revision: 30, sub: 0 }, tombstoneAt(15))
    for (let sub = 0; sub < SHADOWED_MAX; sub++) views.noteNewHistory({ revision: 31, sub }, tombstoneAt(25))
    expect(views.shadowed.isFull).toBe(true)
    expect(views.oldestRevision).toBe(10)
    views.remove(old!)
    expect(views.shadowed.below({ revision: 30, sub: 0 })).toBeUndefined()
    expect(views.shadowed.below({ revision: 31, sub: 0 })).toEqual(tombstoneAt(25))
    views.remove(young!)
    expect(views.shadowed.isFull).toBe(false)
    expect(views.oldestRevision).toBe(Infinity)
  }
  expect(closed).toBe(6)
})

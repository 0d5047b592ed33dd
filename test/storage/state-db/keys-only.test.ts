// Tests keys-only listings, which are served from pointers unless the record has additional fields.
import { expect, it } from 'vitest'
import { rangeOfPrefix } from '../../../src/api/ranges.ts'
import type { KeyRecord } from '../../../src/kv/types.ts'
import { Writer, memoryFixture } from './support.ts'

/** The fields of a record, except for its value, change metadata and history links. */
function shown({ key, at, createRevision, version, contentType, lease }: KeyRecord): object {
  return { key, at, createRevision, version, contentType, lease }
}

it('a keys-only listing matches the records, and reads them only if the pointer is insufficient', async () => {
  let reads = 0
  const fixture = await memoryFixture(async (kind, work) => {
    await Promise.resolve()
    if (kind === 'read') reads++
    return work()
  })
  const { current: store } = await fixture.open({ cacheBytesMax: 1_000 })
  const writer = new Writer(store)
  // Depending on the revision, the writer adds a content type or omits the change metadata.
  for (let nth = 0; nth < 1_800; nth++) {
    const isPlain = [1, 5].includes((store.meta.revision + 1) % 6)
    await writer.entry([[`${isPlain ? 'plain' : 'other'}/${nth % 500}`, Buffer.from(`${nth}`)]])
  }
  await store.drain()
  const view = store.openView()
  const list = async (prefix: string, keysOnly: boolean, revision = view.revision) => {
    const bounds = { itemsMax: 1_000, bytesMax: 1_000_000 }
    const query = { range: rangeOfPrefix(prefix), revision, reverse: false, keysOnly, separator: undefined, ...bounds }
    reads = 0
    const { items } = await view.list(query)
    return { records: items.map((item) => shown((item as { record: KeyRecord }).record)), reads }
  }
  for (const revision of [view.revision, 900]) {
    const whole = await list('', false, revision)
    expect(whole.records.length).toBeGreaterThan(300)
    expect((await list('', true, revision)).records).toEqual(whole.records)
  }
  const [keys, whole] = [await list('plain/', true), await list('plain/', false)]
  expect(keys.reads).toBe(0)
  expect(whole.reads).toBeGreaterThan(keys.reads)
  await view.close()
  await store.close()
})

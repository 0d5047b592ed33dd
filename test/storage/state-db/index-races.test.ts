// Interleavings of the pointer index that are too narrow for a random log to find reliably.
import { expect, it, onTestFinished } from 'vitest'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import { memoryFixture, textOf, until, Writer } from './support.ts'

const VALUE = Buffer.from('v')
const RANGE = { from: 'a', to: 'z' }

/** The index has no budget. `holdNextRead` delays the result of a disk read, but not the read itself. */
async function open() {
  let held
  const fixture = await memoryFixture(async (kind, work) => {
    const hold = kind === 'read' ? held : undefined
    if (hold !== undefined) held = undefined
    await Promise.resolve()
    const result = work()
    hold?.started.resolve()
    await hold?.released.promise
    return result
  })
  const { current: store } = await fixture.open({ cacheBytesMax: 0, indexSpareBytes: 0, batchDelayMs: 0 })
  onTestFinished(() => store.close())
  const holdNextRead = () => (held = { started: Promise.withResolvers(), released: Promise.withResolvers() })
  return { store, writer: new Writer(store), holdNextRead }
}

async function keysOf(store) {
  const view = store.openView()
  const found = await view.keys({ range: RANGE, reverse: false, keysMax: 100 }, view.revision, [])
  await view.close()
  return found.map(({ key }) => key)
}

it('keeps a key that is created and written to disk while its page is being loaded', async () => {
  const { store, writer, holdNextRead } = await open()
  await writer.entry([['b', VALUE]])
  await store.drain()
  const { started, released } = holdNextRead()
  const earlier = keysOf(store)
  await started.promise
  await writer.entry([['c', VALUE]])
  await store.drain()
  released.resolve()
  expect(await earlier).toEqual(['b'])
  expect(await keysOf(store)).toEqual(['b', 'c'])
})

it('keeps a key that a flushed entry has created again, when its old tombstone is removed', async () => {
  const { store, writer } = await open()
  for (const value of [VALUE, undefined]) await writer.entry([['b', value]])
  await writer.entry([['c', VALUE]])
  writer.entryNow([], store.meta.revision)
  await writer.stage([['b', VALUE]])
  await store.flush()
  store.removeHistory(store.meta.compactRevision)
  await until(async () => (await store.recordAt({ revision: 3, sub: 0 })) === undefined)
  writer.commit()
  expect(await keysOf(store)).toEqual(['b', 'c'])
})

it('keeps a history for a view that is opened during the entry that compacts it and creates its key again', async () => {
  const { store, writer } = await open()
  for (const value of [VALUE, undefined]) await writer.entry([['b', value]])
  await writer.entry([['c', VALUE]])
  writer.stageCompaction(store.meta.revision)
  await writer.stage([['b', Buffer.from('again')]])
  await store.flush()
  const view = store.openView()
  expect(await view.count(ALL_KEYS, 2)).toBe(1)
  writer.commit()
  expect(textOf(await view.get('b', 2))).toBe('v')
  await view.close()
})

// Tests the race between a disk read and a commit. A late read result must never hide a newer commit, either in the
// result or in the cache. The engine used here completes reads on request.
import { describe, expect, it } from 'vitest'
import type { StateStore } from '../../../src/node/ports.ts'
import { ENGINE_CALLS_MAX } from '../../../src/storage/state-db/disk/engine-limiter.ts'
import { Writer, startupScanFinished, latestOf, memoryFixture, textOf, until, type MemoryFixture } from './support.ts'
import type { OpenStateOptions } from '../../../src/storage/state-db/index.ts'

interface Held {
  readonly home: MemoryFixture
  /** Reads take their data immediately, but complete only when this is called. */
  release(): void
  hold(): void
  readonly waiting: () => number
}

async function heldHome(): Promise<Held> {
  let isHeld = false
  let gates: (() => void)[] = []
  const fixture = await memoryFixture(async (kind, work) => {
    await Promise.resolve()
    const result = work()
    if (kind === 'read' && isHeld) {
      const gate = Promise.withResolvers<void>()
      gates.push(() => gate.resolve())
      await gate.promise
    }
    return result
  })
  return {
    home: fixture,
    hold: () => void (isHeld = true),
    release() {
      isHeld = false
      for (const gate of gates) gate()
      gates = []
    },
    waiting: () => gates.length,
  }
}

const bytes = (text: string): Buffer => Buffer.from(text)

/** A store with these keys on disk and none in memory. */
async function storeOf(
  { home: fixture }: Held,
  keys: readonly string[],
  options: Partial<OpenStateOptions> = {},
): Promise<StateStore> {
  const first = await fixture.open()
  await new Writer(first.current).entry(keys.map((key) => [key, bytes('old')]))
  await first.current.close()
  const { current: store } = await fixture.open(options)
  await startupScanFinished(store)
  return store
}

describe('a disk read overtaken by a commit', () => {
  it.each([
    ['while the commit is in the table', false],
    ['when the commit has been written and has left the table', true],
  ])('returns and caches the committed value: %s', async (_name, isWritten) => {
    const held = await heldHome()
    // The cache is so small that a committed key is soon evicted.
    const options = { cacheBytesMax: 2_000, batchDelayMs: 0 }
    const store = await storeOf(held, ['a'], options)
    held.hold()
    const read = latestOf(store, 'a')
    await until(() => held.waiting() === 1)
    // The pointer is given, because this is the second change of the key.
    const pointer = { ...pointerOfFirst(), at: { revision: 3, sub: 0 }, version: 2, changes: 2 }
    store.put({ pointer, record: { ...recordOf('a', 'new'), at: pointer.at, version: 2 } })
    store.commitEntry({ ...store.meta, index: 2, revision: 3 })
    if (isWritten) {
      await store.drain()
      pushOutOfCache(store)
    }
    held.release()
    expect(textOf(await read)).toBe('new')
    expect(textOf(await latestOf(store, 'a'))).toBe('new')
    expect(store.prefetch({ pointers: ['a'], records: [], ranges: [] })).toBeUndefined()
    expect(store.pointer('a')?.version).toBe(2)
    await store.close()
  })

  it('counts towards the table limit, so apply waits instead of retaining unbounded data', async () => {
    const held = await heldHome()
    const store = await storeOf(held, ['z'], { tableBytesMax: 20_000, batchDelayMs: 0 })
    const writer = new Writer(store)
    await store.prefetch({ pointers: ['a'], records: [], ranges: [] })
    held.hold()
    const read = latestOf(store, 'z')
    await until(() => held.waiting() === 1)
    // One batch is written; the next one waits for the read.
    for (let entry = 0; entry < 5; entry++) writer.entryNow([['a', Buffer.alloc(5_000)]])
    expect(store.stats().tableBytes).toBeGreaterThan(20_000)
    const room = store.room()
    expect(room).toBeInstanceOf(Promise)
    held.release()
    await read
    await room
    await store.drain()
    expect(store.stats().tableBytes).toBe(0)
    await store.close()
  })

  it('batches the reads of one turn into one call, with at most three calls at a time', async () => {
    const held = await heldHome()
    const waves = Array.from({ length: 6 }, (_, wave) =>
      Array.from({ length: 20 }, (_key, key) => `key-${wave}-${key}`),
    )
    const store = await storeOf(held, waves.flat())
    held.hold()
    const reads = []
    for (const keys of waves) {
      for (const key of keys) reads.push(Promise.resolve(latestOf(store, key)))
      await new Promise((resolve) => setImmediate(resolve))
    }
    expect(held.waiting()).toBe(ENGINE_CALLS_MAX)
    held.release()
    expect((await Promise.all(reads)).map(textOf)).toEqual(reads.map(() => 'old'))
    await store.close()
  })
})

/** Writes other keys until the small cache has evicted all earlier ones. */
function pushOutOfCache(store: StateStore): void {
  for (const key of 'bcdefgh') {
    const { index, revision } = store.meta
    const at = { revision: revision + 1, sub: 0 }
    store.put({ pointer: { ...pointerOfFirst(), at }, record: { ...recordOf(key, 'other'), at, version: 1 } })
    store.commitEntry({ ...store.meta, index: index + 1, revision: at.revision })
  }
}

function pointerOfFirst() {
  return {
    at: { revision: 2, sub: 0 },
    createRevision: 2,
    version: 1,
    changes: 1,
    isTombstone: false,
    skips: [],
    digest: { hi: 0, lo: 0 },
  }
}

function recordOf(key: string, value: string) {
  return {
    key,
    value: bytes(value),
    contentType: '',
    createRevision: 2,
    lease: '',
    predecessor: { revision: 2, sub: 0, isTombstone: false },
    skip: undefined,
  }
}

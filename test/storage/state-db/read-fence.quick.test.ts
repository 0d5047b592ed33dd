// Tests the read fence: a write waits for all reads that started before the previous write finished.
import { describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import { MemoryStore } from '../../../src/testing/memory-engine.ts'
import { ReadFence } from '../../../src/storage/state-db/disk/read-fence.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { Writer, latestOf, memoryFixture } from './support.ts'

const CASES = casesOf('20261221')
const turn = () => new Promise((resolve) => setImmediate(resolve))

describe('the read fence', () => {
  it('lets a read overlap one write, and makes the second write wait', async () => {
    const fence = new ReadFence()
    const [old, young] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const log: string[] = []
    const reading = fence.read(() => old.promise)
    await fence.write(async () => void log.push('first'))
    const later = fence.read(() => young.promise)
    const second = fence.write(async () => void log.push('second'))
    await turn()
    expect(log).toEqual(['first'])
    old.resolve(undefined)
    await second
    expect(log).toEqual(['first', 'second'])
    young.resolve(undefined)
    await Promise.all([reading, later])
  })

  it('does not wait for reads that started after the last write', async () => {
    const fence = new ReadFence()
    let reads: PromiseWithResolvers<void>[] = []
    for (let write = 0; write < 100; write++) {
      const before = reads
      reads = Array.from({ length: 3 }, () => Promise.withResolvers<void>())
      for (const { promise } of reads) void fence.read(() => promise)
      for (const read of before) read.resolve(undefined)
      await fence.write(async () => {})
    }
  })

  it('serialises writes, even after a failure', async () => {
    const fence = new ReadFence()
    const log: string[] = []
    const write = (name: string) =>
      fence.write(async () => {
        log.push(`${name} begins`)
        await turn()
        log.push(`${name} ends`)
        if (name === 'a') throw new Error('EIO')
      })
    const [first] = await Promise.allSettled([write('a'), write('b')])
    expect(first?.status).toBe('rejected')
    expect(log).toEqual(['a begins', 'a ends', 'b begins', 'b ends'])
  })
})

it('the in-memory engine rejects access patterns that make LevelDB return old values', async () => {
  const slow = Promise.withResolvers<void>()
  let isSlow = false
  const store = new MemoryStore({
    schedule: async (kind, work) => {
      if (kind === 'read' && isSlow) await slow.promise
      return work()
    },
  })
  const engine = await store.open(1, 'new')
  isSlow = true
  const reading = engine.getMany([Buffer.from('m')])
  const writes: Promise<void>[] = []
  for (let nth = 0; nth < 3; nth++) {
    const batch = engine.batch()
    batch.put(Buffer.from('m'), Buffer.of(nth))
    writes.push(batch.write())
  }
  await writes[0]
  slow.resolve(undefined)
  expect((await reading).length).toBe(1)
  await Promise.all(writes)
  await engine.close()
})

it(`no read overlaps two batches during listings, snapshots, watches and history removal (SEED=${SEED})`, async () => {
  // The in-memory engine asserts this rule.
  const prng = new Prng(CASES)
  const fixture = await memoryFixture(async (_kind, work) => {
    for (let turns = prng.below(6); turns > 0; turns--) await turn()
    return work()
  })
  const { current: store } = await fixture.open({ cacheBytesMax: 5_000, batchBytes: 2_000, batchDelayMs: 0 })
  const failures: Error[] = []
  store.onFailure((error) => failures.push(error))
  const run = { isOver: false }
  const always = async (work: () => Promise<unknown>) => {
    while (!run.isOver) {
      await turn()
      await work()
    }
  }
  const beside = Promise.all([
    always(async () => {
      const view = store.openView()
      await view.count({ from: '', to: undefined }, view.revision)
      await view.close()
    }),
    always(async () => {
      const snapshot = await store.openSnapshot()
      for await (const chunk of snapshot.chunks()) expect(chunk.length).toBeGreaterThan(0)
      await snapshot.close()
    }),
    always(() => latestOf(store, `key-${prng.below(300)}`)),
    always(() => store.changesFrom(store.meta.compactRevision, { recordsMax: 100, bytesMax: 10_000 })),
  ])
  const writer = new Writer(store)
  for (let entry = 0; entry < 400; entry++) {
    await store.room()
    const value = prng.chance(1, 4) ? undefined : Buffer.alloc(50)
    await writer.entry([[`key-${prng.below(300)}`, value]])
    if (entry % 50 === 49) writer.compact(store.meta.revision - 20)
  }
  await store.drain()
  run.isOver = true
  await beside
  expect(failures).toEqual([])
  await store.close()
})

// Tests that snapshots are complete and that corruption in them is detected.
import { afterEach, describe, expect, it } from 'vitest'
import { Prng } from '../../../src/lib/prng.ts'
import type { StateStorage, StateStore } from '../../../src/node/ports.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { VirtualClock } from '../../support/virtual-clock.ts'
import { FIXTURES, Writer, latestOf, memoryFixture, textOf, transfer, type StateFixture } from './support.ts'

const CASES = casesOf('7')
const homes: StateFixture[] = []

afterEach(async () => {
  for (const fixture of homes.splice(0)) await fixture.dispose()
})

async function fresh(makeFixture: () => Promise<StateFixture>): Promise<StateFixture> {
  const fixture = await makeFixture()
  homes.push(fixture)
  return fixture
}

const bytes = (text: string): Buffer => Buffer.from(text)

describe.each(FIXTURES)('a snapshot over %s', (_name, makeFixture) => {
  it('transfers 20,000 keys with their history, tombstones, metadata and configuration', async () => {
    const source = await (await fresh(makeFixture)).open()
    const target = await (await fresh(makeFixture)).open()
    const writer = new Writer(source.current)
    for (let key = 0; key < 20_000; key += 500) {
      await writer.entry(Array.from({ length: 500 }, (_, n) => [`key-${key + n}`, bytes(`value-${key + n}`)]))
    }
    await writer.entry([
      ['key-7', bytes('again')],
      ['key-8', undefined],
      ['large', Buffer.alloc(1_048_576, 3)],
    ])
    await source.current.drain()
    const received = await transfer(source.current, target)
    const { index, term } = source.current.meta
    expect(received.meta).toEqual({ index, term, confState: source.current.configuration.confState })
    const installed = await target.install(received)
    await target.finishInstall()
    expect(target.current).toBe(installed)
    expect(installed.meta).toEqual(source.current.meta)
    expect(installed.configuration).toEqual(source.current.configuration)
    for (const key of [0, 1, 9_999, 19_999])
      expect(textOf(await latestOf(installed, `key-${key}`))).toBe(`value-${key}`)
    expect(await latestOf(installed, 'key-7')).toEqual(await latestOf(source.current, 'key-7'))
    expect(await latestOf(installed, 'key-8')).toEqual(await latestOf(source.current, 'key-8'))
    expect((await latestOf(installed, 'large'))?.value?.length).toBe(1_048_576)
    await new Writer(installed).entry([['key-7', bytes('and on')]])
    await installed.close()
    await source.current.close()
  })

  it('excludes later commits, however slowly it is read', async () => {
    const source = await (await fresh(makeFixture)).open({ batchDelayMs: 0 })
    const target = await (await fresh(makeFixture)).open()
    const store = source.current
    const writer = new Writer(store)
    for (let key = 0; key < 2_000; key++) await writer.entry([[`key-${key}`, bytes('before')]])
    await store.drain()
    const snapshot = await store.openSnapshot()
    expect(snapshot.meta.index).toBe(2_000)
    const receiver = await target.receive()
    for await (const chunk of snapshot.chunks()) {
      await receiver.write(chunk)
      // A snapshot that followed the writes would never end.
      expect(store.meta.index).toBeLessThan(2_100)
      await writer.entry([
        ['key-1999', bytes('after')],
        [`zz-${store.meta.index}`, bytes('after')],
      ])
      writer.compact(store.meta.revision)
      await store.drain()
    }
    await snapshot.close()
    const installed = await target.install(await receiver.finish())
    expect(installed.meta.index).toBe(2_000)
    expect(textOf(await latestOf(installed, 'key-1999'))).toBe('before')
    expect(await latestOf(installed, 'zz-2000')).toBeUndefined()
    await target.finishInstall()
    await installed.close()
    await store.close()
  })

  it('fails its readers when the store closes', async () => {
    const source = await (await fresh(makeFixture)).open()
    await new Writer(source.current).entry([['a', bytes('1')]])
    await source.current.drain()
    const snapshot = await source.current.openSnapshot()
    const chunks = snapshot.chunks()[Symbol.asyncIterator]()
    await chunks.next()
    await source.current.close()
    await expect(chunks.next()).rejects.toThrow(/closed/)
    await snapshot.close()
  })
})

/** Streams one key from a disk that takes `readMs` per read. `restsFor` asserts the pause before the next read. */
async function slowStream(readMs: number, onRead: (store: StateStore) => void) {
  const clock = new VirtualClock()
  const disk = { readMs: 0, reads: 0, hasEnded: false }
  const fixture = await memoryFixture(async (kind, work) => {
    await Promise.resolve()
    if (kind === 'read') {
      disk.reads++
      clock.stall(disk.readMs)
      if (disk.readMs > 0) onRead(store)
    }
    return work()
  })
  const { current: store } = await fixture.open({ clock })
  const running = async <T>(promise: Promise<T>): Promise<T> => {
    await clock.drain()
    return await promise
  }
  await running(new Writer(store).entry([['key', bytes('value')]]))
  await running(store.drain())
  const snapshot = await running(store.openSnapshot())
  disk.readMs = readMs
  const restsFor = async (restMs: number): Promise<void> => {
    const { reads } = disk
    clock.advance(restMs - 1)
    await clock.drain()
    expect(disk.reads).toBe(reads)
    clock.advance(1)
    await clock.drain()
    expect(disk.reads).toBeGreaterThan(reads)
  }
  const ended = (async () => {
    for await (const _ of snapshot.chunks());
    disk.hasEnded = true
  })()
  ended.catch(() => {})
  await clock.drain()
  return { disk, restsFor, close: () => snapshot.close() }
}

describe('the sender', () => {
  it('pauses twice as long as a chunk took while the store is busy, with a cap for a stalled disk', async () => {
    const { disk, restsFor, close } = await slowStream(40, (store) => store.read('key', () => {}))
    disk.readMs = 30_000
    await restsFor(80)
    await restsFor(1_000)
    await close()
  })

  it('does not pause while the store is idle', async () => {
    const { disk, close } = await slowStream(40, () => {})
    expect(disk.hasEnded).toBe(true)
    await close()
  })
})

async function smallSource(): Promise<StateStorage> {
  const source = await (await memoryFixture()).open()
  const writer = new Writer(source.current)
  for (let key = 0; key < 12; key++) await writer.entry([[`key-${key}`, Buffer.alloc(40, key)]])
  await writer.entry([['key-3', undefined]])
  await source.current.drain()
  return source
}

describe('a receiver', () => {
  it('accepts chunks of any size', async () => {
    const source = await smallSource()
    const target = await (await memoryFixture()).open()
    const received = await transfer(source.current, target, (chunks) => {
      const all = Buffer.concat(chunks)
      return Array.from({ length: Math.ceil(all.length / 7) }, (_, nth) => all.subarray(nth * 7, nth * 7 + 7))
    })
    expect((await target.install(received)).meta).toEqual(source.current.meta)
  })

  it('rejects a stream with any flipped bit', async () => {
    const source = await smallSource()
    const fixture = await memoryFixture()
    const target = await fixture.open()
    let size = 0
    await (
      await transfer(source.current, target, (chunks) => {
        size = Buffer.concat(chunks).length
        return chunks
      })
    ).discard()
    const prng = new Prng(`${CASES}/flip`)
    for (let at = 0; at < size; at++) {
      const flip = (chunks: Buffer[]): Buffer[] => {
        const all = Buffer.concat(chunks)
        all[at]! ^= 1 << prng.below(8)
        return [all]
      }
      await expect(transfer(source.current, target, flip), `byte ${at} of ${size}, SEED=${SEED}`).rejects.toThrow()
    }
    expect(await fixture.store.list()).toEqual([1])
  })

  it('rejects lost, duplicated, reordered and missing chunks, and two interleaved streams', async () => {
    const source = await smallSource()
    const fixture = await memoryFixture()
    const target = await fixture.open()
    const refused: ((chunks: Buffer[]) => Buffer[])[] = [
      (chunks) => chunks.toSpliced(1, 1),
      (chunks) => [chunks[0]!, chunks[1]!, ...chunks.slice(1)],
      (chunks) => [chunks[0]!, chunks[2]!, chunks[1]!, ...chunks.slice(3)],
      (chunks) => chunks.slice(0, -1),
      (chunks) => chunks.slice(1),
      (chunks) => [...chunks, chunks.at(-1)!],
      (chunks) => [...chunks, ...chunks],
      (chunks) => [Buffer.concat(chunks).subarray(0, -1)],
      () => [],
    ]
    for (const change of refused) await expect(transfer(source.current, target, change)).rejects.toThrow(/stream|frame/)
    expect(await fixture.store.list()).toEqual([1])
  })

  it('rejects a state whose records do not add up to the digest in the metadata', async () => {
    const fixture = await memoryFixture()
    const source = await fixture.open()
    await new Writer(source.current).entry([['a', bytes('1')]])
    const { meta } = source.current
    source.current.commitEntry({ ...meta, index: meta.index + 1, liveKeys: 2 })
    await source.current.drain()
    const target = await (await memoryFixture()).open()
    await expect(transfer(source.current, target)).rejects.toThrow(/should have 2 keys .* but has 1 keys/)
  })

  it('accepts at most two concurrent streams', async () => {
    const fixture = await memoryFixture()
    const target = await fixture.open()
    const first = await target.receive()
    await target.receive()
    await expect(target.receive()).rejects.toThrow(/already/)
    await first.abort()
    await target.receive()
  })
})

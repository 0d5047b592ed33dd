// Tests corruption of a stored state. All detectable corruption fails the store, and none reaches a reader.
import { promises as fs } from 'node:fs'
import { afterEach, describe, expect, it } from 'vitest'
import { ByteWriter } from '../../../src/lib/bytes.ts'
import { StateCorruptionError } from '../../../src/storage/state-db/index.ts'
import {
  META_KEY,
  isRecordKey,
  pointerKey,
  recordKey,
  batchMarkerKey,
} from '../../../src/storage/state-db/format/keys.ts'
import { STATE_FORMAT_MAX, STATE_FORMAT_MIN } from '../../../src/storage/state-db/format/meta-codec.ts'
import { beginValue, sealValue } from '../../../src/storage/state-db/format/stored-value.ts'
import {
  Writer,
  latestOf,
  levelFixture,
  memoryFixture,
  textOf,
  type StateFixture,
  type MemoryFixture,
} from './support.ts'

const homes: StateFixture[] = []

afterEach(async () => {
  for (const fixture of homes.splice(0)) await fixture.dispose()
})

const bytes = (text: string): Buffer => Buffer.from(text)

function flipped(value: Buffer): Buffer {
  value[3]! ^= 1
  return value
}

/** A closed state with several keys. */
async function written(): Promise<MemoryFixture> {
  const fixture = await memoryFixture()
  const { current: store } = await fixture.open()
  for (const key of ['a', 'b', 'c']) {
    await new Writer(store).entry([[key, bytes(`value of ${key}`)]])
    await store.drain()
  }
  await store.close()
  return fixture
}

describe('a corrupt state', () => {
  it('fails the store for any corrupt byte of a value, with an error that names the key and the remedy', async () => {
    const fixture = await written()
    const cells: { key: Buffer; length: number }[] = []
    fixture.store.damage(1, (key, value) => {
      if ('kz'.includes(key.toString('latin1', 0, 1))) cells.push({ key, length: value.length })
      return value
    })
    expect(cells).toHaveLength(6)
    for (const { key, length } of cells) {
      for (let at = 0; at < length; at++) {
        const damaged = await fixture.crash()
        const { store } = damaged as MemoryFixture
        store.damage(1, (found, value) => {
          if (found.equals(key)) value[at]! ^= 0x10
          return value
        })
        const { current } = await damaged.open()
        const failures: Error[] = []
        current.onFailure((error) => failures.push(error))
        const reads = await Promise.allSettled(
          ['a', 'b', 'c'].map(async (name) => textOf(await latestOf(current, name))),
        )
        for (const [nth, read] of reads.entries()) {
          if (read.status === 'fulfilled') expect(read.value).toBe(`value of ${'abc'[nth]}`)
        }
        expect(failures).toHaveLength(1)
        expect(failures[0]).toBeInstanceOf(StateCorruptionError)
        expect(failures[0]!.message).toMatch(new RegExp(`damaged: key ${key.toString('hex')}.*do not delete`))
        await expect(latestOf(current, 'd')).rejects.toThrow(/earlier failure/)
        await current.close()
      }
    }
  })

  it('fails the store when a value is stored under the wrong key', async () => {
    const fixture = await written()
    let other: Buffer | undefined
    fixture.store.damage(1, (key, value) => {
      if (!isRecordKey(key)) return value
      const before = other
      other = value
      return before ?? value
    })
    const { current } = await fixture.open()
    const reads = await Promise.allSettled(['a', 'b', 'c'].map(async (key) => await latestOf(current, key)))
    expect(reads.at(-1)?.status).toBe('rejected')
    await current.close()
  })

  it('fails the store when a record is missing, or fails to open if it was the last of a batch', async () => {
    const fixture = await memoryFixture()
    const { current: store } = await fixture.open()
    await new Writer(store).entry(['a', 'b', 'c'].map((key) => [key, bytes(`value of ${key}`)]))
    await store.drain()
    await store.close()
    const lose = (revision: number): unknown =>
      fixture.store.damage(1, (key, value) => (key.equals(recordKey({ revision, sub: 0 })) ? undefined : value))
    lose(3)
    const { current } = await fixture.open()
    await expect(latestOf(current, 'b')).rejects.toThrow(/the record of the latest change of a key is missing/)
    await current.close()
    lose(4)
    await expect(fixture.open()).rejects.toThrow(
      /the records of batch 2 are missing, but the other part of the batch exists/,
    )
  })

  it.each([
    ['at the first damaged value', recordKey({ revision: 3, sub: 0 }), flipped],
    ['before its end if a key has vanished', pointerKey('b'), (): undefined => undefined],
  ])('is not propagated: a snapshot fails %s', async (_where, damaged, change) => {
    const fixture = await memoryFixture()
    const { current } = await fixture.open()
    for (const key of ['a', 'b', 'c']) await new Writer(current).entry([[key, bytes(`value of ${key}`)]])
    await current.drain()
    fixture.store.damage(1, (key, value) => (key.equals(damaged) ? change(value) : value))
    const snapshot = await current.openSnapshot()
    const drained = (async () => {
      for await (const chunk of snapshot.chunks()) expect(chunk.length).toBeGreaterThan(0)
    })()
    await expect(drained).rejects.toThrow(StateCorruptionError)
    await expect(latestOf(current, 'z')).rejects.toThrow(/earlier failure/)
    await snapshot.close()
    await current.close()
  })

  it('fails to open if its metadata is corrupt or a batch in the middle is lost', async () => {
    for (const [name, key] of [...Object.entries(META_KEY), ['batch 2', batchMarkerKey(2)] as const]) {
      // These come later.
      if (name === 'digests' || name === 'swept') continue
      for (const isLost of [false, true]) {
        const fixture = await written()
        fixture.store.damage(1, (found, value) => {
          if (!found.equals(key)) return value
          if (isLost) return undefined
          value[1]! ^= 1
          return value
        })
        await expect(fixture.open(), `${name}, lost: ${isLost}`).rejects.toThrow(/state in memory\/1 is damaged/)
      }
    }
  })

  it('fails to open with a clear message if its format is newer or older', async () => {
    for (const [format, message] of [
      [STATE_FORMAT_MAX + 1, /written by a newer release/],
      [STATE_FORMAT_MIN - 1, /written by an older release/],
    ] as const) {
      const fixture = await written()
      fixture.store.damage(1, (key, value) => {
        if (!key.equals(META_KEY.format)) return value
        const writer = new ByteWriter()
        beginValue(writer).varint(format)
        return Buffer.from(sealValue(writer, key))
      })
      await expect(fixture.open()).rejects.toThrow(message)
    }
    const sealed = await written()
    sealed.store.damage(1, (key, value) => {
      if (key.equals(META_KEY.format)) value[0]! |= 0x80
      return value
    })
    await expect(sealed.open()).rejects.toThrow(/written by a newer release/)
  })

  it.each([
    ['state/1/records/0-0', /the records of batch \d+ are missing, but the other part of the batch exists/],
    ['state/1', /batches \d+ to \d+ are missing, but later ones exist/],
  ])('is detected when LevelDB silently drops a batch in the middle of its log in %s', async (folder, message) => {
    const fixture = await levelFixture()
    homes.push(fixture)
    const { current: store } = await fixture.open()
    for (let entry = 0; entry < 40; entry++) {
      await new Writer(store).entry([[`key-${entry}`.padEnd(2_000), Buffer.alloc(2_000, entry)]])
      await store.drain()
    }
    const crashed = (await fixture.crash()) as typeof fixture
    await store.close()
    const directory = `${crashed.directory}/${folder}`
    const log = (await fs.readdir(directory)).find((name) => name.endsWith('.log'))!
    const content = await fs.readFile(`${directory}/${log}`)
    content[Math.floor(content.length / 2)]! ^= 1
    await fs.writeFile(`${directory}/${log}`, content)
    await expect(crashed.open()).rejects.toThrow(message)
  })

  it('is detected when LevelDB returns a flipped bit from an SSTable without an error', async () => {
    const fixture = await levelFixture()
    homes.push(fixture)
    const leveldb = { recordsBufferSize: 64 * 1024 }
    const { current: store } = await fixture.open({ leveldb })
    const marker = bytes('the-value-to-be-flipped')
    await new Writer(store).entry([['victim', marker]])
    for (let entry = 0; entry < 60; entry++) {
      await new Writer(store).entry([[`key-${entry}`, Buffer.alloc(4_000, entry)]])
      await store.drain()
    }
    await store.close()
    const directory = `${fixture.directory}/state/1/records/0-0`
    let flipped = 0
    for (const name of await fs.readdir(directory)) {
      if (!name.endsWith('.ldb')) continue
      const content = await fs.readFile(`${directory}/${name}`)
      const at = content.indexOf(marker)
      if (at < 0) continue
      content[at + 5]! ^= 1
      flipped++
      await fs.writeFile(`${directory}/${name}`, content)
    }
    expect(flipped).toBeGreaterThan(0)
    const { current: again } = await fixture.open({ leveldb })
    await expect(latestOf(again, 'victim')).rejects.toThrow(/fails its checksum/)
    await again.close()
  })

  it('is never repaired automatically', async () => {
    const folder = new URL('../../../src/storage/state-db/', import.meta.url)
    for (const name of await fs.readdir(folder)) {
      if (!name.endsWith('.ts')) continue
      const source = await fs.readFile(new URL(name, folder), 'utf8')
      expect(source, name).not.toMatch(/\.(repair|destroy)\s*\(|db\.clear\s*\(/)
    }
  })
})

describe('a failed write', () => {
  it('stops all later writes, rejects all waiters, and preserves durable data', async () => {
    let writes = 0
    const fixture = await memoryFixture(async (kind, work) => {
      await Promise.resolve()
      if (kind === 'write' && ++writes > 4) throw new Error('EIO: i/o error, fdatasync')
      return work()
    })
    const { current: store } = await fixture.open({ tableBytesMax: 1_000 })
    const failures: Error[] = []
    store.onFailure((error) => failures.push(error))
    const writer = new Writer(store)
    await writer.entry([['a', bytes('1')]])
    await store.drain()
    await writer.entry([['a', Buffer.alloc(2_000)]])
    const room = store.room()
    const drained = store.drain()
    await expect(drained).rejects.toThrow(/fdatasync/)
    await expect(room).rejects.toThrow(/fdatasync/)
    expect(failures.map((error) => error.message)).toEqual(['EIO: i/o error, fdatasync'])
    expect(() => writer.entryNow([])).toThrow(/earlier failure/)
    await expect(store.drain()).rejects.toThrow(/earlier failure/)
    await expect(store.openSnapshot()).rejects.toThrow(/earlier failure/)
    expect(writes).toBe(5)
    await store.close()
    const { current: again } = await (await fixture.crash()).open()
    expect(textOf(await latestOf(again, 'a'))).toBe('1')
  })

  it('a failed read also fails the store permanently', async () => {
    let isBroken = false
    const fixture = await memoryFixture(async (kind, work) => {
      await Promise.resolve()
      if (isBroken && kind === 'read') throw new Error('LEVEL_IO_ERROR')
      return work()
    })
    const first = await fixture.open()
    await new Writer(first.current).entry([['a', bytes('1')]])
    await first.current.close()
    const { current: store } = await fixture.open()
    isBroken = true
    const failures: Error[] = []
    store.onFailure((error) => failures.push(error))
    await expect(latestOf(store, 'a')).rejects.toThrow('LEVEL_IO_ERROR')
    expect(failures).toHaveLength(1)
    await store.close()
  })
})

it('a read of a corrupt record fails also if its pointer is already cached', async () => {
  const fixture = await written()
  const { current } = await fixture.open()
  await current.prefetch({ pointers: ['a'], records: [], ranges: [] })
  fixture.store.damage(1, (key, value) => (isRecordKey(key) ? flipped(value) : value))
  await expect(latestOf(current, 'a')).rejects.toThrow(StateCorruptionError)
  await current.close()
})

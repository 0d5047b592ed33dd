// Tests the write-behind table: the content of its batches, and that readers keep an immutable copy.
import { describe, expect, it } from 'vitest'
import type { KeyChange, KeyRecord, KvMeta } from '../../../src/kv/types.ts'
import { EncodedChanges, recordsOf } from '../../../src/storage/state-db/table/encoded-changes.ts'
import { encodeGeneration } from '../../../src/storage/state-db/table/generation-encoder.ts'
import { pointerKey, recordKey } from '../../../src/storage/state-db/format/keys.ts'
import { decodePointer } from '../../../src/storage/state-db/format/record-codec.ts'
import { WriteBehindTable } from '../../../src/storage/state-db/table/table.ts'
import { INITIAL_META } from './support.ts'

const at = (revision: number): { revision: number; sub: number } => ({ revision, sub: 0 })

function changeOf(key: string, revision: number, predecessor?: number): KeyChange {
  const common = { at: at(revision), createRevision: predecessor ?? revision, version: 1 }
  const before = predecessor === undefined ? undefined : { ...at(predecessor), isTombstone: false }
  const rest = { contentType: '', lease: '', predecessor: before, skip: undefined }
  return {
    pointer: { ...common, changes: 1, isTombstone: false, skips: [], digest: { hi: 1, lo: 2 } },
    record: { ...common, key, value: Buffer.from(`${key}@${revision}`), ...rest },
  }
}

function commit(table: WriteBehindTable, changes: readonly KeyChange[]): void {
  const encoded = new EncodedChanges()
  for (const change of changes) encoded.add(change)
  const meta: KvMeta = { ...INITIAL_META, index: changes.at(-1)!.record.at.revision }
  table.commit({ changes, encoded, rows: [] }, meta)
}

/** Writes the current generation and returns its batch by hex key. Undefined marks a deletion. */
function write(table: WriteBehindTable): Map<string, Buffer | undefined> {
  const written = new Map<string, Buffer | undefined>()
  const put = (key: Uint8Array, value?: Uint8Array): void => {
    const name = Buffer.from(key).toString('hex')
    if (key[0] !== 'm'.charCodeAt(0)) expect(written.has(name)).toBe(false)
    written.set(name, value && Buffer.from(value))
  }
  const batch = { put, keep: put, delete: put, write: () => Promise.resolve() }
  for (const _turn of encodeGeneration(table.cut(), batch)) continue
  table.written()
  return written
}

const values = (records: Iterable<KeyRecord>): string[] =>
  [...records].map(({ value }) => Buffer.from(value!).toString())

describe('the write-behind table', () => {
  it('writes every record, but only the last pointer of each key', () => {
    const table = new WriteBehindTable()
    commit(table, [changeOf('a', 2), changeOf('b', 3), changeOf('a', 4, 2)])
    commit(table, [changeOf('a', 7, 4), changeOf('c', 9)])
    const batch = write(table)
    for (const revision of [2, 3, 4, 7, 9]) expect(batch.has(recordKey(at(revision)).toString('hex'))).toBe(true)
    for (const [key, revision] of [
      ['a', 7],
      ['b', 3],
      ['c', 9],
    ] as const) {
      const name = pointerKey(key)
      expect(decodePointer(name, batch.get(name.toString('hex'))!).at).toEqual(at(revision))
    }
    commit(table, [changeOf('a', 10, 7)])
    expect([...write(table).keys()].filter((name) => name.startsWith(pointerKey('').toString('hex')))).toEqual([
      pointerKey('a').toString('hex'),
    ])
  })

  it('writes the latest pointer last if a key was recreated after its history was removed', () => {
    const table = new WriteBehindTable()
    commit(table, [changeOf('a', 2), changeOf('a', 3)])
    const pointers: number[] = []
    const put = (key: Uint8Array, value: Uint8Array): void => {
      if (pointerKey('a').equals(key)) pointers.push(decodePointer(pointerKey('a'), Buffer.from(value)).at.revision)
    }
    const batch = { put, keep: put, delete: () => {}, write: () => Promise.resolve() }
    for (const _turn of encodeGeneration(table.cut(), batch)) continue
    expect(pointers).toEqual([2, 3])
  })

  it('removes the pointer of a key unless the key has been rewritten', () => {
    const table = new WriteBehindTable()
    const removal = { records: [at(1)], progress: 2 }
    commit(table, [changeOf('b', 2)])
    table.remove({ ...removal, keys: ['a', 'c'] })
    commit(table, [changeOf('a', 3)])
    expect(table.find('a')?.pointer?.at).toEqual(at(3))
    expect(table.find('c')).toEqual({ pointer: undefined, record: undefined })
    expect(table.find('d')).toBeUndefined()
    const batch = write(table)
    expect(batch.get(pointerKey('a').toString('hex'))).toBeDefined()
    expect(batch.has(pointerKey('c').toString('hex'))).toBe(true)
    expect(batch.get(pointerKey('c').toString('hex'))).toBeUndefined()
  })

  it('does not modify data that it has returned, however many batches follow', () => {
    const table = new WriteBehindTable()
    commit(table, [changeOf('a', 2), changeOf('b', 3)])
    const known = table.find('a')!
    write(table)
    commit(table, [changeOf('c', 4)])
    const page = table.recordsFrom(4)
    write(table)
    for (let revision = 5; revision < 40; revision++) {
      commit(table, [changeOf(`key-${revision}`, revision)])
      write(table)
    }
    expect(values([known.record!])).toEqual(['a@2'])
    expect(values(recordsOf(page))).toEqual(['c@4'])
  })

  it('finds changes since a mark even after they are written, and drops them on release', () => {
    const table = new WriteBehindTable()
    const mark = table.mark()
    commit(table, [changeOf('a', 2)])
    write(table)
    commit(table, [changeOf('b', 3)])
    write(table)
    expect(table.find('a')).toBeUndefined()
    expect(table.find('a', mark)?.pointer?.at).toEqual(at(2))
    expect(table.find('b', table.mark())).toBeUndefined()
    table.release(mark)
    for (let revision = 4; revision < 8; revision++) {
      commit(table, [changeOf('c', revision, revision === 4 ? undefined : revision - 1)])
      expect(values([table.recordAt(at(revision))!])).toEqual([`c@${revision}`])
      write(table)
    }
    expect(table.find('a', mark)).toBeUndefined()
  })
})

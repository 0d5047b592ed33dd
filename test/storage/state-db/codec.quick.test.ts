// Tests the encoding of pointers, records and metadata with round trips and invalid input.
import * as fc from 'fast-check'
import { readConfiguration, writeConfiguration } from '../../../src/node/configuration-codec.ts'
import { describe, expect, it } from 'vitest'
import { ByteReader, ByteWriter, DecodeError } from '../../../src/lib/bytes.ts'
import type { KeyPointer, KeyRecord, RevisionId } from '../../../src/kv/types.ts'
import {
  pointerKey,
  purgeListKey,
  recordKey,
  revisionOf,
  userKeyOf,
} from '../../../src/storage/state-db/format/keys.ts'
import { readMeta, writeMeta } from '../../../src/storage/state-db/format/meta-codec.ts'
import { PurgeListWriter, readPurgeList, type PurgeItem } from '../../../src/storage/state-db/disk/purge-list.ts'
import {
  decodePointer,
  decodeRecord,
  encodePointer,
  encodeRecord,
} from '../../../src/storage/state-db/format/record-codec.ts'
import { StoredPairs, openValue } from '../../../src/storage/state-db/format/stored-value.ts'
import { CONFIGURATION, INITIAL_META } from './support.ts'

const count = fc.oneof(fc.nat({ max: 300 }), fc.maxSafeNat())
const sub = fc.nat({ max: 0xffffffff })
const revisionId = fc.record({ revision: count, sub })
const word = fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 })
const hash = fc.record({ hi: word, lo: word })
const key = fc.uint8Array({ minLength: 1, maxLength: 40 }).map((bytes) => Buffer.from(bytes).toString('latin1'))

const pointer: fc.Arbitrary<KeyPointer> = fc.record({
  at: revisionId,
  createRevision: count,
  version: count,
  changes: count,
  isTombstone: fc.boolean(),
  isPlain: fc.boolean(),
  skips: fc.array(revisionId, { maxLength: 20 }),
  digest: hash,
})

/** The codec treats retained versions as opaque bytes; the state machine decodes them. */
const weighed = fc
  .record({
    pointer,
    sinceS: count,
    weight: count,
    back: fc.nat({ max: 1_000 }),
    bytes: fc.uint8Array({ maxLength: 40 }),
  })
  .map(({ pointer, sinceS, weight, back, bytes }) => {
    const end = pointer.at.revision
    const retained = { count: 3, weight, end, from: Math.max(0, end - back), bytes: Buffer.from(bytes) }
    return Object.assign({}, pointer, { sinceS, weight, retained: back % 3 === 0 ? undefined : retained })
  })

const retentionStep = fc.record({
  keepsReplaced: fc.boolean(),
  left: fc.array(fc.record({ revision: fc.nat({ max: 300 }), sub }), { maxLength: 4 }),
})

const record: fc.Arbitrary<KeyRecord> = fc.record({
  at: revisionId,
  key,
  value: fc.option(
    fc.uint8Array({ maxLength: 100 }).map((bytes) => Buffer.from(bytes)),
    { nil: undefined },
  ),
  contentType: fc.oneof(fc.constant(''), fc.string({ unit: 'grapheme' })),
  createRevision: count,
  version: count,
  lease: fc.oneof(fc.constant(''), fc.constant('00000000000000ab')),
  predecessor: fc.option(fc.record({ revision: count, sub, isTombstone: fc.boolean() }), { nil: undefined }),
  skip: fc.option(revisionId, { nil: undefined }),
})

const withStep = fc.record({ record, retentionStep }).map(({ record, retentionStep }) => {
  const { revision, sub } = record.at
  return Object.assign({}, record, { at: { revision: Math.max(300, revision), sub }, retentionStep })
})

const id = (revision: number): RevisionId => ({ revision, sub: 0 })

/** The distance to the previous change, the distance back to the replaced change, and whether it is a tombstone. */
const step = fc.record({
  revisions: fc.oneof(fc.nat({ max: 2 }), fc.nat({ max: 2 ** 40 })),
  back: fc.nat({ max: 500 }),
  tombstoneOf: fc.option(key, { nil: undefined }),
})

function itemsOf(steps: readonly { revisions: number; back: number; tombstoneOf: string | undefined }[]): PurgeItem[] {
  const items: PurgeItem[] = []
  let at: RevisionId = { revision: 1, sub: 0 }
  for (const { revisions, back, tombstoneOf } of steps) {
    at = revisions === 0 ? { revision: at.revision, sub: at.sub + 1 } : id(at.revision + revisions)
    items.push({ at, replaced: items[items.length - 1 - back]?.at, tombstoneOf })
  }
  return items
}

/** Decodes the bytes as a purge list. */
const list =
  (...bytes: number[]): (() => readonly PurgeItem[]) =>
  () =>
    readPurgeList(new ByteReader(Buffer.from(bytes)))

const row = new StoredPairs()

function storedPointer(name: string, value: KeyPointer): Buffer {
  encodePointer(row, name, value)
  expect(row.key).toEqual(pointerKey(name))
  return row.value
}

function storedRecord(value: KeyRecord): Buffer {
  encodeRecord(row, value)
  expect(row.key).toEqual(recordKey(value.at))
  return row.value
}

describe('the codecs', () => {
  it('round-trip every pointer and record', async () => {
    await fc.assert(
      fc.property(key, fc.oneof(pointer, weighed), (name, value) => {
        const stored = storedPointer(name, value)
        expect(decodePointer(pointerKey(name), stored)).toEqual(value)
      }),
    )
    await fc.assert(
      fc.property(fc.oneof(record, withStep), (value) => {
        const stored = storedRecord(value)
        expect(decodeRecord(recordKey(value.at), stored)).toEqual(value)
      }),
    )
  })

  it('round-trip purge lists, each keyed by its last change', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 400 }), (steps) => {
        const items = itemsOf(steps)
        const writer = new PurgeListWriter()
        for (const item of items) writer.add(item)
        const rows = writer.take()
        expect(writer.take()).toEqual([])
        const lists = rows.map(([at, stored]) => readPurgeList(openValue(at, stored)))
        expect(lists.flat()).toEqual(items)
        expect(rows.map(([at]) => at)).toEqual(lists.map((list) => purgeListKey(list.at(-1)!.at)))
      }),
    )
  })

  it('reject purge lists that are out of order or refer to impossible records', () => {
    expect(list(1, 9, 0, 2, 0)()).toEqual([{ at: id(9), replaced: id(7), tombstoneOf: undefined }])
    expect(list()).toThrow(/cut short/)
    expect(list(4, 9, 0, 2, 3, 0, 2, 0)()).toEqual([{ at: id(9), left: [id(6), id(7)] }])
    expect(list(8, 9, 0)).toThrow(/unknown flags 8/)
    expect(list(4, 9, 0, 0)).toThrow(/0 records/)
    expect(list(4, 9, 0, 9, 1, 0)).toThrow(/9 records/)
    expect(list(4, 9, 0, 1, 9, 0)).toThrow(/does not precede its change/)
    expect(list(0, 9, 1, 0, 0, 1)).toThrow(/out of order/)
    expect(list(1, 9, 0, 0, 0)).toThrow(/does not precede its change/)
    expect(list(1, 9, 0, 9, 0)).toThrow(/does not precede its change/)
    expect(list(1, 9, 0, 12, 0)).toThrow(/does not precede its change/)
    expect(list(2, 9, 0, 3, 0x61)).toThrow(/cut short/)
  })

  it('reject values that are truncated, modified, or read under another key', async () => {
    await fc.assert(
      fc.property(record, fc.nat(), fc.integer({ min: 1, max: 255 }), (value, at, change) => {
        const at13 = recordKey(value.at)
        const stored = Buffer.from(storedRecord(value))
        expect(() => decodeRecord(at13, stored.subarray(0, at % stored.length))).toThrow(DecodeError)
        const other = Buffer.from(at13)
        other[1 + (at % 12)]! ^= change
        expect(() => decodeRecord(other, stored)).toThrow(DecodeError)
        stored[at % stored.length]! ^= change
        expect(() => decodeRecord(at13, stored)).toThrow(DecodeError)
      }),
    )
  })

  it('produce the example in FORMAT.md', () => {
    const example: KeyPointer = {
      at: { revision: 2, sub: 0 },
      createRevision: 2,
      version: 1,
      changes: 1,
      isTombstone: false,
      isPlain: false,
      skips: [],
      digest: { hi: 1, lo: 2 },
    }
    const stored = storedPointer('a', example)
    expect(pointerKey('a').toString('hex')).toBe('6b61')
    expect(stored.subarray(0, -4).toString('hex')).toBe('01000200020101010000000200000000')
  })

  it.each([
    [1, { forgottenBelow: 9, deletionsFrom: 9, lastDeletion: 0, weight: 0, weighedFrom: 0 }],
    [5, { forgottenBelow: 3, deletionsFrom: 4, lastDeletion: 7, weight: 500, weighedFrom: 1 }],
  ])('round-trip metadata and configuration of cluster version %i', (clusterVersion, retained) => {
    const meta = { ...INITIAL_META, clusterVersion, retained, index: 2 ** 40, revision: 2 ** 52, compactRevision: 9 }
    const bytes = new ByteWriter()
    writeMeta(bytes, meta)
    writeConfiguration(bytes, CONFIGURATION)
    const reader = new ByteReader(bytes.finish())
    expect(readMeta(reader)).toEqual(meta)
    expect(readConfiguration(reader)).toEqual(CONFIGURATION)
    reader.end()
  })

  it('sort user keys by bytes and records by revision', async () => {
    await fc.assert(
      fc.property(revisionId, revisionId, (a, b) => {
        const order = Math.sign(a.revision - b.revision) || Math.sign(a.sub - b.sub)
        expect(Buffer.compare(recordKey(a), recordKey(b))).toBe(order)
        expect(revisionOf(recordKey(a))).toEqual(a)
      }),
    )
    await fc.assert(
      fc.property(key, key, (a, b) => {
        expect(Buffer.compare(pointerKey(a), pointerKey(b))).toBe(a < b ? -1 : a > b ? 1 : 0)
        expect(userKeyOf(pointerKey(a))).toBe(a)
      }),
    )
  })
})

// Tests the streaming check of a snapshot, which sees pointers first and then records.
import { describe, expect, it } from 'vitest'
import { scramble, ZERO_HASH } from '../../../src/lib/hash.ts'
import { pointerKey } from '../../../src/storage/state-db/format/keys.ts'
import { StreamCheck } from '../../../src/storage/state-db/snapshots/stream-check.ts'
import { recordDigest } from './support.ts'

const recordOf = (key, revision, { value = 'value', sub = 0 } = {}) => ({
  at: { revision, sub },
  key,
  value: value === undefined ? undefined : Buffer.from(value),
  contentType: '',
  createRevision: revision,
  version: 1,
  lease: '',
})
const deleted = (key, revision) => ({ ...recordOf(key, revision), value: undefined })

const pointerTo = (record) => {
  const isTombstone = record.value === undefined
  return [record.key, { at: record.at, isTombstone, digest: isTombstone ? ZERO_HASH : recordDigest(record) }]
}

function hasMatched(pointers, records, slotsMax) {
  const check = new StreamCheck(slotsMax)
  for (const [key, pointer] of pointers) check.addPointer(pointerKey(key), pointer)
  for (const record of records) check.addRecord(record, recordDigest)
  return check.hasMatched
}

describe('the stream check', () => {
  const replaced = recordOf('a', 10)
  const latest = [recordOf('a', 12), deleted('b', 13), recordOf('c', 14), recordOf('d', 14, { sub: 1 })]
  const pointers = latest.map(pointerTo)

  it('matches with replaced records, tombstones and several changes per revision', () => {
    expect(hasMatched(pointers, [replaced, ...latest])).toBe(true)
    expect(hasMatched([], [])).toBe(true)
  })

  it('does not match if a record is missing or has another key or value, or if two keys are swapped', () => {
    expect(hasMatched(pointers, latest.slice(1))).toBe(false)
    expect(hasMatched(pointers, [...latest.slice(0, 3), recordOf('e', 14, { sub: 1 })])).toBe(false)
    expect(hasMatched(pointers, [...latest.slice(0, 3), recordOf('d', 14, { sub: 1, value: 'other' })])).toBe(false)
    expect(hasMatched(pointers, [latest[0], recordOf('b', 13), ...latest.slice(2)])).toBe(false)
    const [[a, toA], [b, toB], ...others] = pointers
    expect(hasMatched([[a, toB], [b, toA], ...others], latest)).toBe(false)
  })

  it('matches with ten thousand keys, half of them replaced, starting at any revision', () => {
    for (const first of [1, 2 ** 32 - 5_000, 2 ** 52]) {
      const old = Array.from({ length: 10_000 }, (_, nth) => recordOf(`key-${nth}`, first + nth))
      const now = old.map((record, nth) => (nth % 2 === 0 ? record : recordOf(record.key, first + 10_000 + nth)))
      expect(hasMatched(now.map(pointerTo), [...old, ...now.filter((_, nth) => nth % 2 === 1)])).toBe(true)
    }
  })

  it('does not mistake a replaced record for one of a transaction', () => {
    // The fingerprints of these two ids have the same lower 32 bits.
    const current = recordOf('a', (10 ^ scramble(0) ^ scramble(0x9e3779b9 | 0)) >>> 0, { sub: 1 })
    expect(hasMatched([pointerTo(current)], [replaced, current])).toBe(true)
  })

  it('is inconclusive if there are more keys than it can track', () => {
    const records = Array.from({ length: 4_000 }, (_, nth) => recordOf(`key-${nth}`, nth + 1))
    expect(hasMatched(records.map(pointerTo), records, 4_096)).toBe(false)
    expect(hasMatched(records.slice(0, 3_000).map(pointerTo), records.slice(0, 3_000), 4_096)).toBe(true)
  })
})

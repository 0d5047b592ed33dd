// Tests the cache. It may evict any key, but returns only the latest data and stays within its memory limit.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { KeyPointer, KeyRecord } from '../../../src/kv/types.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { Cache, type KeyBytes } from '../../../src/storage/state-db/cache/cache.ts'
import { KeyFilter } from '../../../src/storage/state-db/cache/key-filter.ts'
import { encodePointer, encodeRecord } from '../../../src/storage/state-db/format/record-codec.ts'
import type { KnownKey } from '../../../src/storage/state-db/format/known-key.ts'
import { payloadAt, payloadEnd, StoredPairs } from '../../../src/storage/state-db/format/stored-value.ts'
import { casesOf, SEED } from '../../support/seed.ts'

const EMPTY = Buffer.alloc(0)
const row = new StoredPairs()

/** The filter is incomplete, so it has no effect. */
const cacheOf = (bytesMax: number): Cache => new Cache(bytesMax, new KeyFilter(64))

function pointerOf(revision: number): KeyPointer {
  const at = { revision, sub: 0 }
  const flags = { isTombstone: false, isPlain: false }
  return { at, createRevision: 2, version: 1, changes: 1, ...flags, skips: [], digest: { hi: -1, lo: 1 } }
}

function recordOf(key: string, revision: number, value: Buffer): KeyRecord {
  const { at, createRevision, version } = pointerOf(revision)
  const rest = { contentType: '', lease: '', predecessor: undefined, skip: undefined }
  return { at, key, value, createRevision, version, ...rest }
}

/** Encodes a pointer and optionally a record. */
function keyBytes(key: string, revision: number, record: Buffer = Buffer.alloc(0)): KeyBytes {
  encodePointer(row, key, pointerOf(revision))
  const recordAt = row.value.length
  const bytes = Buffer.concat([row.value, record])
  return { bytes, pointerAt: payloadAt(0), pointerEnd: payloadEnd(recordAt), recordAt, recordEnd: bytes.length }
}

function tombstoneBytes(key: string, revision: number): KeyBytes {
  encodePointer(row, key, { ...pointerOf(revision), isTombstone: true, createRevision: 0, version: 0 })
  const bytes = Buffer.from(row.value)
  return { bytes, pointerAt: payloadAt(0), pointerEnd: payloadEnd(bytes.length), recordAt: 0, recordEnd: 0 }
}

function storedRecord(key: string, revision: number, value: Buffer): Buffer {
  encodeRecord(row, recordOf(key, revision, value))
  return Buffer.from(row.value)
}

function put(cache: Cache, key: string, revision: number, value: Buffer): void {
  cache.set(key, keyBytes(key, revision, storedRecord(key, revision, value)))
}

/** Retries, because a full cache samples records. */
function attachOften(cache: Cache, key: string, revision: number, value: Buffer): void {
  for (let times = 0; times < 16; times++) cache.attach(key, { revision, sub: 0 }, storedRecord(key, revision, value))
}

const text = (found: KnownKey | undefined): string | undefined =>
  found?.record?.value && Buffer.from(found.record.value).toString()

const operation = fc.record({
  key: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'x'.repeat(300)),
  kind: fc.constantFrom('put', 'put', 'pointer', 'absent', 'attach', 'get', 'get', 'look'),
  length: fc.oneof(fc.nat({ max: 300 }), fc.nat({ max: 3_000 })),
})

describe('the cache', () => {
  it('releases a full ring, and then caches records again', () => {
    const cache = cacheOf(20_000)
    for (let nth = 0; nth < 100; nth++) put(cache, `key${nth}`, 2, Buffer.alloc(500))
    expect(cache.release()).toBe(true)
    expect(cache.sizeBytes).toBeLessThan(5_000)
    expect(cache.get('key99', false)).toBeUndefined()
    put(cache, 'a', 3, Buffer.from('new'))
    expect(cache.release()).toBe(false)
    expect(text(cache.get('a', true))).toBe('new')
  })

  it('returns only the latest data, and stays within its limit', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 20_000 }),
        fc.array(operation, { maxLength: 300 }),
        fc.constantFrom(0, Infinity),
        (bytesMax, steps, liveKeys) => {
          const filter = new KeyFilter(64)
          filter.complete(0)
          const cache = new Cache(bytesMax, filter, () => liveKeys)
          const latest = new Map<string, { revision: number; value: Buffer | undefined }>()
          for (const [step, { key, kind, length }] of steps.entries()) {
            const revision = step + 2
            const value = Buffer.alloc(length, step)
            const known = latest.get(key)
            if (length % 97 === 96 && cache.release()) expect(cache.release()).toBe(false)
            if (kind === 'put') {
              put(cache, key, revision, value)
              latest.set(key, { revision, value })
            } else if (kind === 'pointer') {
              cache.set(key, keyBytes(key, revision))
              latest.set(key, { revision, value })
            } else if (kind === 'absent') {
              cache.set(key)
              latest.delete(key)
            } else if (kind === 'attach' && known?.value !== undefined) {
              cache.attach(key, { revision: known.revision, sub: 0 }, storedRecord(key, known.revision, known.value))
            } else {
              const found = cache.get(key, kind === 'get')
              if (found === undefined) continue
              expect(found.pointer).toEqual(known && pointerOf(known.revision))
              if (found.record !== undefined)
                expect(found.record).toEqual(recordOf(key, known!.revision, known!.value!))
              if (kind === 'look') expect(found.record).toBeUndefined()
            }
            expect(cache.sizeBytes).toBeLessThanOrEqual(Math.max(bytesMax, 16))
          }
        },
      ),
      { numRuns: 500 },
    )
  })

  it.each([
    ['small', 2_000, () => 50],
    ['mixed', 300, (prng) => prng.pick([10, 10, 500, 2_000])],
  ])(`keeps %s live values that nobody reads, while other keys come and go (SEED=${SEED})`, (name, count, lengthOf) => {
    const prng = new Prng(casesOf(`cache/${name}`))
    const cache = new Cache(2 * 1_048_576, new KeyFilter(64), () => count)
    const live = new Map<string, Buffer>()
    const write = (nth, revision) => {
      live.set(`live/${nth}`, Buffer.alloc(lengthOf(prng), revision))
      put(cache, `live/${nth}`, revision, live.get(`live/${nth}`)!)
    }
    // The first keys form a long run of live entries, and the others are written to a full ring.
    for (let nth = 0; nth < count / 2; nth++) write(nth, 2)
    for (let job = 0; job < 20_000; job++) {
      put(cache, `jobs/${job}`, job + 3, Buffer.alloc(prng.chance(1, 500) ? 100_000 : prng.below(1_000)))
      cache.set(`jobs/${job}`, prng.chance(1, 2) ? undefined : tombstoneBytes(`jobs/${job}`, job + 3))
      if (job > 5_000 && job % 5 === 0) write(count / 2 + prng.below(count / 2), job + 3)
    }
    expect(cache.get('jobs/0', false)).toBeUndefined()
    const missing = [...live].filter(([key, value]) => !value.equals(cache.get(key, true)?.record?.value ?? EMPTY))
    expect(missing.map(([key]) => key)).toEqual([])
  })

  it('admits records again once the keys that filled it are deleted', () => {
    let liveKeys = 0
    const cache = new Cache(100_000, new KeyFilter(64), () => liveKeys)
    for (; liveKeys < 1_000; liveKeys++) put(cache, `key-${liveKeys}`, 2, Buffer.alloc(200))
    put(cache, 'a', 3, Buffer.from('a'))
    expect(cache.get('a', true)?.record).toBeUndefined()
    while (liveKeys > 0) cache.set(`key-${--liveKeys}`, tombstoneBytes(`key-${liveKeys}`, 4))
    cache.attach('a', { revision: 3, sub: 0 }, storedRecord('a', 3, Buffer.from('a')))
    put(cache, 'b', 5, Buffer.from('b'))
    expect([text(cache.get('a', true)), text(cache.get('b', true))]).toEqual(['a', 'b'])
  })

  it('returns copies that stay valid after the ring wraps', () => {
    const cache = cacheOf(10_000)
    put(cache, 'a', 2, Buffer.from('first'))
    const read = cache.get('a', true)
    for (let nth = 0; nth < 500; nth++) put(cache, `key-${nth}`, nth + 3, Buffer.alloc(50, 'z'))
    expect(text(read)).toBe('first')
  })

  it('keeps used keys and evicts unused ones', () => {
    const cache = cacheOf(40_000)
    for (let nth = 0; nth < 2_000; nth++) {
      put(cache, `key-${nth}`, nth + 2, Buffer.alloc(50))
      if (nth === 0) put(cache, 'hot', 9, Buffer.from('hot'))
      expect(text(cache.get('hot', true))).toBe('hot')
    }
    expect(cache.get('key-0', false)).toBeUndefined()
    expect(cache.get('key-1999', false)).toBeDefined()
  })

  it('updates a key in place, so one hot key evicts nothing', () => {
    const cache = cacheOf(8_000)
    put(cache, 'quiet', 2, Buffer.from('still here'))
    for (let nth = 0; nth < 5_000; nth++) put(cache, 'hot', nth + 3, Buffer.alloc(100))
    expect(text(cache.get('quiet', true))).toBe('still here')
  })

  it('keeps only the pointer of an oversized record, and drops an oversized key', () => {
    const cache = cacheOf(8_000)
    put(cache, 'a', 2, Buffer.from('small'))
    put(cache, 'a', 3, Buffer.alloc(5_000))
    expect(cache.get('a', true)).toEqual({ pointer: pointerOf(3), record: undefined })
    const long = 'k'.repeat(4_000)
    cache.set(long, keyBytes(long, 4))
    expect(cache.get(long, true)).toBeUndefined()
  })

  it('evicts records before pointers, except for records that are read', () => {
    const cache = cacheOf(100_000)
    const keys = Array.from({ length: 1_000 }, (_, nth) => `key-${nth}`)
    put(cache, 'read', 2, Buffer.alloc(200, 'r'))
    for (const [nth, key] of keys.entries()) {
      put(cache, key, nth + 3, Buffer.alloc(200))
      expect(text(cache.get('read', true))).toBe('r'.repeat(200))
    }
    const all = keys.map((key) => cache.get(key, true))
    // With their records, at most a third of them would fit.
    expect(all.filter((found) => found !== undefined)).toHaveLength(1_000)
    expect(all.filter((found) => found?.record !== undefined).length).toBeLessThan(300)
  })

  it('fits the pointers of 19,000 keys of 16 bytes in 1 MiB, even if each was first cached as absent', () => {
    const cache = cacheOf(1024 * 1024)
    const keys = Array.from({ length: 19_000 }, (_, nth) => `key/${String(nth).padStart(12, '0')}`)
    for (const [nth, key] of keys.entries()) {
      cache.set(key)
      put(cache, key, 1_000_000 + nth, Buffer.alloc(128))
    }
    expect(keys.filter((key) => cache.get(key, false) === undefined)).toEqual([])
  })

  it('grows its memory use only as keys are added', () => {
    const bytesMax = 2 ** 30
    const before = process.memoryUsage.rss()
    const cache = cacheOf(bytesMax)
    put(cache, 'a', 2, Buffer.alloc(100))
    expect(process.memoryUsage.rss() - before).toBeLessThan(bytesMax / 4)
  })

  it('keeps most pointers while many different records are read', () => {
    const cache = cacheOf(1024 * 1024)
    const keys = Array.from({ length: 19_000 }, (_, nth) => `key/${String(nth).padStart(12, '0')}`)
    for (const [nth, key] of keys.entries()) put(cache, key, nth + 2, Buffer.alloc(128))
    for (const [nth, key] of keys.entries())
      cache.attach(key, { revision: nth + 2, sub: 0 }, storedRecord(key, nth + 2, Buffer.alloc(128)))
    // With all of these records, only a third of the keys would fit.
    expect(keys.filter((key) => cache.get(key, false) !== undefined).length).toBeGreaterThan(14_000)
  })

  it('keeps pointer and record of a key that is both read and rewritten', () => {
    const cache = cacheOf(20_000)
    for (let nth = 0; nth < 1_000; nth++) put(cache, `key-${nth}`, nth + 2, Buffer.alloc(100))
    cache.set('a', keyBytes('a', 2_000))
    put(cache, 'a', 2_001, Buffer.from('not asked for'))
    expect(cache.get('a', true)?.record).toBeUndefined()
    attachOften(cache, 'a', 2_001, Buffer.from('now it is'))
    put(cache, 'a', 2_002, Buffer.from('and the next'))
    expect(text(cache.get('a', true))).toBe('and the next')
  })

  it('keeps only the pointer of a large record, also in place of a cached small one', () => {
    const cache = cacheOf(8 * 1_048_576)
    const large = Buffer.alloc(300_000)
    put(cache, 'a', 2, Buffer.from('small'))
    put(cache, 'a', 3, large)
    attachOften(cache, 'a', 3, large)
    expect(cache.get('a', true)).toMatchObject({ pointer: { at: { revision: 3 } }, record: undefined })
  })

  it('attaches a record only to the pointer that refers to it', () => {
    const cache = cacheOf(8_000)
    cache.set('a', keyBytes('a', 5))
    cache.attach('a', { revision: 4, sub: 0 }, storedRecord('a', 4, Buffer.from('older')))
    expect(cache.get('a', true)?.record).toBeUndefined()
    cache.attach('a', { revision: 5, sub: 0 }, storedRecord('a', 5, Buffer.from('right')))
    expect(text(cache.get('a', true))).toBe('right')
  })
})

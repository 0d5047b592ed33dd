// Both implementations of the checksum agree with zlib.
import { crc32 as zlibCrc32 } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { crc32 } from '../../src/lib/checksum.ts'

test('matches the standard check value', () => {
  expect(crc32(Buffer.from('123456789'))).toBe(0xcbf43926)
  expect(crc32(Buffer.alloc(0))).toBe(0)
})

test('matches zlib for any range and any seed', async () => {
  const part = fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 600 }), fc.nat(600), fc.nat(600), fc.nat(0xffffffff))
  await fc.assert(
    fc.property(part, ([bytes, a, b, seed]) => {
      const [from, to] = [Math.min(a, b, bytes.length), Math.min(Math.max(a, b), bytes.length)]
      expect(crc32(bytes, seed, from, to)).toBe(zlibCrc32(bytes.subarray(from, to), seed))
    }),
    { numRuns: 1_000 },
  )
})

test('returns the seed for empty input, even without a backing buffer', () => {
  expect(crc32(new Uint8Array(0), 7)).toBe(7)
})

test('can be chained across any split', () => {
  const bytes = Buffer.from(Array.from({ length: 500 }, (_, at) => (at * 73) & 0xff))
  for (let cut = 0; cut <= bytes.length; cut++)
    expect(crc32(bytes, crc32(bytes, 0, 0, cut), cut)).toBe(zlibCrc32(bytes))
})

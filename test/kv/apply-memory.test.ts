// Small commands that refer to large values: apply must not multiply them in memory.
import { expect, test } from 'vitest'
import { NO_CONDITION } from '../../src/api/commands.ts'
import { ALL_KEYS } from '../../src/api/ranges.ts'
import { encodeResult, isResultLongerThan } from '../../src/api/codec/result-codec.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { put, Replica } from './replica.ts'

const MiB = 1_048_576
const get = { op: 'get', range: ALL_KEYS, limit: 1_000, reverse: false, keysOnly: false, countOnly: false }
const append = (key, text) => ({ op: 'append', key, value: Buffer.from(text), condition: NO_CONDITION })

function started(version) {
  const replica = new Replica()
  replica.do({ op: 'raise-version', version })
  return replica
}

function resultWith(value, count) {
  const entry = { key: 'a', value, contentType: '', createRevision: 2, modRevision: 2, version: 1, lease: '' }
  const range = { kind: 'range', revision: 2, entries: [entry], count: 1, isMore: false }
  return { kind: 'txn', revision: 2, succeeded: true, results: Array.from({ length: count }, () => range) }
}

test('a result is measured exactly, and without encoding it if it is large', () => {
  const small = resultWith(Buffer.alloc(100), 128)
  const { length } = encodeResult(small)
  expect([length - 1, length].map((bytes) => isResultLongerThan(small, bytes))).toEqual([true, false])
  // Encoding this value would throw.
  expect(isResultLongerThan(resultWith({ length: 2 ** 40 }, 128), KV_LIMITS.resultBytesMax)).toBe(true)
})

test('small values do not make a transaction fetch many large ones at once', () => {
  const replica = started(5)
  replica.entry(Array.from({ length: 20 }, (_, key) => put(`a${key}`, '')))
  replica.entry(Array.from({ length: 20 }, (_, key) => put(`b${key}`, 'x'.repeat(MiB))))
  expect(replica.do({ op: 'txn', compares: [], success: [get], failure: [] })).toMatchObject({
    reason: 'result-too-large',
  })
  expect(
    replica.reads.flatMap(({ records }) => records).filter((key) => key.startsWith('b')).length,
  ).toBeLessThanOrEqual(5)
})

test('consecutive appends share their memory, and keep their own values', () => {
  const replica = started(5)
  replica.do(put('a', 'x'.repeat(1_000)))
  replica.entry(Array.from({ length: 64 }, (_, nth) => append('a', `${nth % 10}`)))
  const values = replica.changes.slice(-64).map(({ record }) => record.value)
  expect(new Set(values.map(({ buffer }) => buffer)).size).toBeLessThanOrEqual(2)
  expect(values.map((value) => `${value.length} ${value.at(-1) - 48}`)).toEqual(
    values.map((_, nth) => `${1_001 + nth} ${nth % 10}`),
  )
})

test.each([
  [5, MiB],
  [6, 1.5 * MiB],
])('at cluster version %i, append accepts up to %i bytes', (version, bytes) => {
  const replica = started(version)
  replica.do(put('a', 'x'.repeat(bytes - 1)))
  expect(replica.do(append('a', 'x'))).toMatchObject({ kind: 'put' })
  expect(replica.do(append('a', 'x'))).toMatchObject({ reason: 'value-too-large' })
})

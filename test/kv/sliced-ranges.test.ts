// An operation on a range that spans several slices sees the earlier writes of its transaction in the right positions.
import { expect, test } from 'vitest'
import { KEYS_PER_SLICE } from '../../src/kv/execution/slices.ts'
import { Prng } from '../../src/lib/prng.ts'
import { casesOf } from '../support/seed.ts'
import { deletion, put, Replica } from './replica.ts'

const nameOf = (at) => `k${String(at).padStart(5, '0')}`
const range = { from: 'k', to: 'l' }

test.each([KEYS_PER_SLICE, 2 * KEYS_PER_SLICE + 37])('among %i stored keys', (count) => {
  const prng = new Prng(casesOf(`sliced ranges ${count}`))
  // Stored keys have odd numbers, so a new key can precede or follow each of them.
  const stored = Array.from({ length: count }, (_, at) => nameOf(2 * at + 1))
  const ends = [0, KEYS_PER_SLICE, count - KEYS_PER_SLICE, count].flatMap((at) => [2 * at - 1, 2 * at, 2 * at + 1])
  const numbers = [...ends.filter((at) => at >= 0), ...Array.from({ length: 20 }, () => prng.below(2 * count))]
  const writes = [...new Set(numbers)].map((at) => (prng.chance(1, 4) ? deletion(nameOf(at)) : put(nameOf(at), 'new')))
  const expected = new Set(stored)
  for (const { op, key } of writes) expected[op === 'put' ? 'add' : 'delete'](key)
  const keys = [...expected].sort()

  const replica = new Replica()
  replica.entry(stored.map((key) => put(key, 'old')))
  const get = { op: 'get', range, limit: KEYS_PER_SLICE, keysOnly: true, countOnly: false }
  const success = [...writes, { ...get, reverse: false }, { ...get, reverse: true }, { op: 'delete-range', range }]
  const [forward, reverse, deleted] = replica.do({ op: 'txn', compares: [], success, failure: [] }).results.slice(-3)
  expect(forward.entries.map(({ key }) => key)).toEqual(keys.slice(0, get.limit))
  expect(reverse.entries.map(({ key }) => key)).toEqual(keys.toReversed().slice(0, get.limit))
  expect(deleted.count).toBe(keys.length)
  expect(replica.changes.slice(-keys.length).map(({ record }) => record.key)).toEqual(keys)
})

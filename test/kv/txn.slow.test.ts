// Transactions and range deletions are atomic and use one revision, and each operation sees the earlier ones. Each test
// covers one rule.
import { describe, expect, test } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../src/api/cluster-version.ts'
import {
  NO_CONDITION,
  type Command,
  type Compare,
  type FindOperation,
  type KeyRange,
  type TxnCommand,
  type TxnGet,
  type TxnOperation,
} from '../../src/api/commands.ts'
import { ALL_KEYS, rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { KV_LIMITS } from '../../src/kv/limits.ts'
import { compact, deletion, put, Replica } from './replica.ts'

const txn = (fields: Partial<TxnCommand>): TxnCommand => ({
  op: 'txn',
  compares: [],
  success: [],
  failure: [],
  ...fields,
})
const deleteRange = (prefix: string): Command & { op: 'delete-range' } => ({
  op: 'delete-range',
  range: rangeOfPrefix(prefix),
})
const get = (range: KeyRange, fields: Partial<TxnGet> = {}): TxnGet => ({
  op: 'get',
  range,
  limit: 100,
  reverse: false,
  keysOnly: false,
  countOnly: false,
  ...fields,
})
const add = (key: string): TxnOperation => ({ op: 'add', key, by: 1n, condition: NO_CONDITION })
const version = (key: string, operand: number): Compare => ({
  range: rangeOfKey(key),
  target: 'version',
  operator: '=',
  operand,
})
const keysOf = (replica: Replica, operation: TxnOperation, before: TxnOperation[] = []): string[] => {
  const result = replica.do(txn({ success: [...before, operation] }))
  const last = result.kind === 'txn' ? result.results.at(-1) : undefined
  return last?.kind === 'range' ? last.entries.map(({ key }) => key) : []
}

describe('a transaction', () => {
  test('makes all its changes in one revision, numbered in order', () => {
    const replica = new Replica()
    replica.do(put('a', '1'))
    const success = [put('b', '1'), deletion('a'), add('n'), deletion('gone')]
    expect(replica.do(txn({ success }))).toMatchObject({
      kind: 'txn',
      revision: 3,
      succeeded: true,
      results: [{ revision: 3, isCreated: true }, { count: 1 }, { value: 1n }, { count: 0 }],
    })
    expect(replica.changes.slice(1).map(({ record }) => [record.key, record.at])).toEqual([
      ['b', { revision: 3, sub: 0 }],
      ['a', { revision: 3, sub: 1 }],
      ['n', { revision: 3, sub: 2 }],
    ])
    expect(replica.do(put('c', ''))).toMatchObject({ revision: 4 })
  })

  test('that changes nothing uses no revision', () => {
    const replica = new Replica()
    expect(replica.do(txn({ success: [get(ALL_KEYS), deletion('x')] }))).toMatchObject({ revision: 1, succeeded: true })
    expect(replica.meta.revision).toBe(1)
  })

  test('has no effect if one of its operations is rejected', () => {
    const replica = new Replica()
    replica.entry([put('x', 'no number'), put('t', '', { ttlMs: 50 })])
    const before = replica.meta
    const rows = replica.state.rows()
    const success = [put('a', '', { ttlMs: 10 }), put('t', ''), deletion('x'), txn({ success: [add('y'), add('z')] })]
    const refusals = [
      txn({ success: [...success, add('t')] }),
      txn({ success: [...success, put('b', '', { lease: '0000000000000009' })] }),
    ]
    expect(replica.entry(refusals)).toMatchObject([{ reason: 'not-a-number' }, { reason: 'lease-not-found' }])
    expect(replica.meta).toEqual({ ...before, index: 2 })
    expect(replica.state.rows()).toEqual(rows)
    expect(replica.coordination.leases()).toMatchObject([{ keys: ['t'] }])
    expect(replica.do(txn({ success }))).toMatchObject({ kind: 'txn', revision: 4 })
    expect(replica.coordination.leases()).toMatchObject([{ keys: ['a'] }])
  })

  test('sees its own writes, also in range reads', () => {
    const replica = new Replica()
    replica.entry([put('a', '1'), put('b', '1'), put('c', '1')])
    const before = [deletion('b'), put('bb', '2'), put('d', '2')]
    expect(keysOf(replica, get(ALL_KEYS), before)).toEqual(['a', 'bb', 'c', 'd'])
    expect(keysOf(replica, get(ALL_KEYS, { reverse: true, limit: 2 }), [deleteRange('c')])).toEqual(['d', 'bb'])
  })

  test('fills the limit of a read after deleting a range', () => {
    const replica = new Replica()
    replica.entry(['a1', 'a2', 'a3', 'b1', 'b2', 'b3', 'b4'].map((key) => put(key, '')))
    const result = replica.do(txn({ success: [deleteRange('a'), deletion('b1'), get(ALL_KEYS, { limit: 2 })] }))
    expect(result).toMatchObject({
      results: [{ count: 3 }, { count: 1 }, { count: 2, isMore: true, entries: [{ key: 'b2' }, { key: 'b3' }] }],
    })
  })

  test('fills the limit after single-key deletes, in both directions and in nested transactions', () => {
    const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
    for (const gone of [['a'], ['a', 'b', 'c'], ['a', 'c'], ['a', 'x', 'b']]) {
      for (const reverse of [false, true]) {
        const order = reverse ? keys.toReversed() : keys
        // Counted from the end at which the read begins.
        const deleted = gone.map((key) => order[keys.indexOf(key)] ?? key)
        const left = order.filter((key) => !deleted.includes(key))
        const deletions = deleted.map((key) => deletion(key))
        for (const before of [
          deletions,
          [txn({ success: deletions })],
          [...deletions, put(deleted[0]!, ''), deletion(deleted[0]!)],
        ]) {
          const replica = new Replica()
          replica.entry(keys.map((key) => put(key, '')))
          const read = get(ALL_KEYS, { reverse, limit: 2 })
          const result = replica.do(txn({ success: [...before, read] }))
          const last = result.kind === 'txn' ? result.results.at(-1) : undefined
          expect(last).toMatchObject({ count: 2, isMore: true, entries: left.slice(0, 2).map((key) => ({ key })) })
        }
      }
    }
  })

  test('takes one branch, and evaluates nested comparisons against the initial state', () => {
    const replica = new Replica()
    const nested = txn({ compares: [version('a', 0)], success: [put('b', 'yes')], failure: [put('b', 'no')] })
    const outer = txn({ compares: [version('a', 0)], success: [put('a', ''), nested], failure: [get(ALL_KEYS)] })
    expect(replica.do(outer)).toMatchObject({ succeeded: true, results: [{}, { kind: 'txn', succeeded: true }] })
    expect(replica.do(outer)).toMatchObject({ succeeded: false, results: [{ count: 2 }] })
    expect(String(replica.changes.at(-1)?.record.value)).toBe('yes')
  })

  test('treats the numbers of a missing key as zero, and fails comparisons of its value', () => {
    const replica = new Replica()
    replica.entry([put('gone', 'x'), deletion('gone'), compact(3)])
    const holds = (fields: object): boolean => {
      const result = replica.do(txn({ compares: [{ range: rangeOfKey('gone'), ...fields } as Compare] }))
      return result.kind === 'txn' && result.succeeded
    }
    for (const target of ['version', 'createRevision', 'modRevision']) {
      expect(holds({ target, operator: '=', operand: 0 })).toBe(true)
      expect(holds({ target, operator: '>', operand: 0 })).toBe(false)
    }
    expect(holds({ target: 'lease', operator: '=', operand: '' })).toBe(true)
    for (const operator of ['=', '!=', '<', '>'])
      expect(holds({ target: 'value', operator, operand: Buffer.from('x') })).toBe(false)
  })

  test('compares values as bytes, and a range by all of its keys', () => {
    const replica = new Replica()
    replica.entry([put('r1', '\xff'), put('r2', '\x7f\xff')])
    const holds = (operator: '<' | '>', operand: string, range = rangeOfPrefix('r')): boolean => {
      const compare: Compare = { range, target: 'value', operator, operand: Buffer.from(operand, 'latin1') }
      const result = replica.do(txn({ compares: [compare] }))
      return result.kind === 'txn' && result.succeeded
    }
    expect(holds('>', '\x7f')).toBe(true)
    expect(holds('>', '\x80')).toBe(false)
    expect(holds('>', '\x80', rangeOfKey('r1'))).toBe(true)
  })

  test('counts without reading values, and can return keys only', () => {
    const replica = new Replica()
    replica.entry([put('a', '1', { contentType: 'x/y' }), put('b', '1')])
    expect(replica.do(txn({ success: [get(ALL_KEYS, { countOnly: true })] }))).toMatchObject({
      results: [{ count: 2, entries: [], isMore: false }],
    })
    expect(replica.reads.flatMap(({ records }) => records)).toEqual([])
    expect(replica.do(txn({ success: [get(ALL_KEYS, { keysOnly: true, limit: 1 })] }))).toMatchObject({
      results: [{ count: 1, isMore: true, entries: [{ key: 'a', contentType: 'x/y', value: { length: 0 } }] }],
    })
  })

  test('fetches large values a few at a time, and is rejected if it reads too many', () => {
    const replica = new Replica()
    const large = 'x'.repeat(1_048_576)
    replica.entry(Array.from({ length: 40 }, (_, at) => put(`k${String(at).padStart(2, '0')}`, large)))
    const rejection = replica.do(txn({ success: [put('new', ''), get(ALL_KEYS)] }))
    expect(rejection).toMatchObject({ kind: 'refused', reason: 'result-too-large' })
    expect(replica.reads.flatMap(({ records }) => records).length).toBeLessThanOrEqual(16)
    expect(replica.do(txn({ success: [get(ALL_KEYS, { limit: 4 })] }))).toMatchObject({ kind: 'txn' })
    // Keys that an earlier operation deletes are not fetched for a later read.
    const deleting = txn({ success: [deleteRange('k'), get(ALL_KEYS)] })
    expect(replica.do(deleting)).toMatchObject({ results: [{ count: 40 }, { count: 0 }] })
  })

  test('reads nothing for the branch that is not taken', () => {
    const replica = new Replica()
    replica.entry([put('a', ''), put('b', ''), put('c', '')])
    replica.do(
      txn({ compares: [version('a', 1)], success: [get(rangeOfKey('b'))], failure: [get(rangeOfPrefix('c'))] }),
    )
    expect(replica.reads.flatMap(({ pointers }) => pointers)).not.toContain('c')
    expect(replica.reads.flatMap(({ ranges }) => ranges)).toEqual([])
  })

  test('may scan a limited number of keys', () => {
    const replica = new Replica()
    const count = KV_LIMITS.commandKeysMax + 1
    replica.entry(Array.from({ length: count }, (_, at) => put(`k${at}`, '')))
    const everywhere: Compare = { ...version('', 1), range: ALL_KEYS }
    for (const command of [
      txn({ success: [get(ALL_KEYS, { countOnly: true })] }),
      txn({ compares: [everywhere] }),
      txn({ success: [put('x', ''), txn({ compares: [everywhere] })] }),
      txn({ success: [deleteRange('')] }),
      deleteRange(''),
    ])
      expect(replica.do(command)).toMatchObject({ kind: 'refused', reason: 'range-too-large', revision: count + 1 })
    expect(replica.do(txn({ success: [get(ALL_KEYS, { limit: 1 })] }))).toMatchObject({ kind: 'txn' })
  })
})

describe('a range deletion', () => {
  test('uses one revision for all its keys, in byte order', () => {
    const replica = new Replica()
    replica.entry([put('a\xff', ''), put('a', ''), put('b', '')])
    expect(replica.do(deleteRange('a'))).toEqual({ kind: 'deleted', revision: 5, count: 2, previous: undefined })
    expect(replica.changes.slice(3).map(({ record }) => [record.key, record.at.sub])).toEqual([
      ['a', 0],
      ['a\xff', 1],
    ])
    expect(replica.do(deleteRange('a'))).toMatchObject({ revision: 5, count: 0 })
  })

  test('sees earlier commands of its entry, and is seen by later ones', () => {
    const results = new Replica().entry([put('a', ''), deleteRange(''), put('a', ''), deleteRange('')])
    expect(results).toMatchObject([{ isCreated: true }, { count: 1 }, { isCreated: true }, { count: 1, revision: 5 }])
  })
})

const find = (fields: Partial<FindOperation>): FindOperation => ({
  op: 'find',
  range: ALL_KEYS,
  order: 'key',
  descending: false,
  createdFrom: 0,
  createdTo: 0,
  modifiedFrom: 0,
  modifiedTo: 0,
  limit: 100,
  keysOnly: false,
  ...fields,
})
const filled = (): Replica => {
  const replica = new Replica()
  replica.do({ op: 'raise-version', version: CLUSTER_VERSION_MAX })
  for (const [key, value] of Object.entries({ d: '3', b: '1', c: '2', a: '4' })) replica.do(put(key, value))
  replica.do(put('b', '9'))
  return replica
}

describe('find', () => {
  test.each([
    ['key', 'a b c d', 'd c b a'],
    ['createRevision', 'd b c a', 'a c b d'],
    ['modRevision', 'd c a b', 'b a c d'],
    ['version', 'a c d b', 'b a c d'],
    ['value', 'c d a b', 'b a d c'],
  ] as const)('sorts keys by %s, ascending or descending', (order, ascending, descending) => {
    expect(keysOf(filled(), find({ order })).join(' ')).toBe(ascending)
    expect(keysOf(filled(), find({ order, descending: true })).join(' ')).toBe(descending)
  })

  test('returns the next keys if the same transaction has changed or deleted the first ones', () => {
    const first = find({ order: 'modRevision', limit: 1 })
    expect(keysOf(filled(), first, [put('d', 'new'), deletion('c')])).toEqual(['a'])
    expect(keysOf(filled(), find({ order: 'createRevision', limit: 1 }), [put('new', ''), deletion('d')])).toEqual([
      'b',
    ])
  })

  test('filters by revisions, and counts the whole range', () => {
    const replica = filled()
    const found = replica.do(txn({ success: [find({ createdFrom: 3, createdTo: 4, modifiedTo: 5, limit: 1 })] }))
    const [result] = found.kind === 'txn' ? found.results : []
    expect(result).toMatchObject({ kind: 'range', count: 4, isMore: false, entries: [{ key: 'c' }] })
  })
})

// When a transaction with a large result can be split into a read and a conditional write.
import { expect, it } from 'vitest'
import { rangeOfKey, rangeOfPrefix } from '../../src/api/ranges.ts'
import { Prng } from '../../src/lib/prng.ts'
import { isCompleteResult, readPhase, writePhase } from '../../src/client/sessions/guarded-txn.ts'
import { deletion, put, Replica } from '../kv/replica.ts'
import { casesOf } from '../support/seed.ts'

const KEYS = ['a/1', 'a/22', 'b']
const get = (range) => ({ op: 'get', range, limit: 10, reverse: false, keysOnly: false, countOnly: false })

/** Each operation with the keys whose values it returns, and the keys that it writes. */
const OPERATIONS = [
  [get(rangeOfPrefix('a/')), ['a/1', 'a/22'], []],
  [{ op: 'delete-range', range: rangeOfPrefix('a/') }, [], ['a/1', 'a/22']],
  ...KEYS.flatMap((key) => [
    [get(rangeOfKey(key)), [key], []],
    [put(key, 'new'), [], [key]],
    [put(key, 'new', { wantsPrevious: true }), [key], [key]],
    [deletion(key, { wantsPrevious: true }), [key], [key]],
  ]),
]

function replicaOf(keys) {
  const replica = new Replica()
  for (const key of keys) replica.do(put(key, `old ${key}`))
  return replica
}

const withoutRevision = (result) =>
  JSON.parse(JSON.stringify(result, (name, field) => (name === 'revision' ? undefined : field)))

it('the two phases equal the transaction, unless it reads its own writes or another client interferes', () => {
  const prng = new Prng(casesOf('guarded transactions'))
  for (let nth = 0; nth < 400; nth++) {
    const steps = Array.from({ length: prng.between(1, 3) }, () => prng.pick(OPERATIONS))
    const stored = KEYS.filter(() => prng.chance(2, 3))
    const branch = steps.map(([operation]) => operation)
    const compares = [{ range: rangeOfKey('c'), target: 'version', operator: '=', operand: prng.below(2) }]
    const [success, failure] = compares[0].operand === 0 ? [branch, []] : [[], branch]
    const txn = { op: 'txn', compares, success, failure }
    const where = JSON.stringify({ stored, txn })
    const [whole, split] = [replicaOf(stored), replicaOf(stored)]
    const seen = split.do(readPhase(txn))
    expect(isCompleteResult(txn, seen), where).toBe(steps.every(([, , written]) => written.length === 0))

    const phase = writePhase(txn, seen)
    const readsOwnWrite = steps.some(([, read], at) =>
      steps.slice(0, at).some(([, , written]) => written.some((key) => read.includes(key))),
    )
    expect(phase === undefined, where).toBe(readsOwnWrite)
    if (phase === undefined) continue
    const other = prng.pick([...KEYS, 'c', 'unrelated'])
    const interference = stored.includes(other) && prng.chance(1, 2) ? deletion(other) : put(other, 'other')
    for (const replica of [whole, split]) replica.do(interference)
    const before = split.meta.revision
    const merged = phase.merge(split.do(phase.command))
    if (other === 'c' || steps.some(([, read]) => read.includes(other)))
      expect([merged, split.meta.revision], where).toEqual([undefined, before])
    else {
      expect(withoutRevision(merged), where).toEqual(withoutRevision(whole.do(txn)))
      expect(split.meta.digest, where).toEqual(whole.meta.digest)
    }
  }
})

it.each([1, 2, 3])('a read with the limit %i is split only if it has seen its whole range', (limit) => {
  const txn = { op: 'txn', compares: [], success: [{ ...get(rangeOfPrefix('a/')), limit }, put('b', '')], failure: [] }
  expect(writePhase(txn, replicaOf(KEYS).do(readPhase(txn))) !== undefined).toBe(limit >= 2)
})

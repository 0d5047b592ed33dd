// Apply counts keys with the pointer index. Its results must be those of release 0.6.0, which read every counted key,
// including which commands exceed a limit. The limits are lowered, so that random commands often reach them.
import { createHash } from 'node:crypto'
import { expect, it, vi } from 'vitest'
import { encodeResult } from '../../../src/api/codec/result-codec.ts'
import { ALL_KEYS, rangeOfKey } from '../../../src/api/ranges.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { compact, deletion, put, Replica } from '../../kv/replica.ts'
import { casesOf, SEED } from '../../support/seed.ts'
import { AppliedState, KV_OPTIONS } from './applied-state.ts'
import { memoryFixture, transfer } from './support.ts'

vi.mock('../../../src/kv/execution/slices.ts', async (original) => ({
  ...(await original()),
  KEYS_PER_SLICE: 5,
  KEPT_NAME_BYTES_MAX: 600,
}))

/** With few keys, commands often hit a limit exactly. */
const SIZE = { keys: 24, entries: 60, commandKeysMax: 12, txnKeysMax: 30 }

/** The second store flushes almost every entry, drops the long names of deleted keys, and evicts its index. */
const STORES = [
  {},
  { tableBytesMax: 8_000, batchBytes: 1, cacheBytesMax: 20_000, indexSpareBytes: 0, indexPageBytes: 100 },
]

const times = (length, make) => Array.from({ length }, (_, nth) => make(nth))
const keyOf = (nth) => `k${1_000 + nth}`.padEnd(nth % 7 === 0 ? 150 : 0, '.')

function commandsOf(prng, keys) {
  const key = () => keyOf(prng.below(keys))
  const span = (lengthMax) => {
    const first = prng.below(keys)
    return { from: keyOf(first), to: keyOf(first + prng.below(lengthMax)) }
  }
  const range = () =>
    prng.pick([ALL_KEYS, rangeOfKey(key()), { from: key(), to: undefined }, ...times(6, () => span(keys))])
  const read = { reverse: false, keysOnly: false }
  const count = () => ({ op: 'get', ...read, range: range(), limit: 0, countOnly: true })
  const deleteRange = () => ({ op: 'delete-range', range: prng.chance(1, 4) ? range() : span(keys / 4) })
  const write = () => prng.pick([put(key(), 'v'), put(key(), 'v', { ttlMs: 1e9 }), deletion(key())])
  const get = () => ({ op: 'get', ...read, range: range(), limit: 3, countOnly: false })
  const txn = (depth = 0) => {
    const nested = () => (depth === 0 ? txn(1) : count())
    const operation = () => prng.pick([count, count, count, write, write, write, deleteRange, get, nested])()
    return { op: 'txn', compares: [], success: times(prng.between(1, 5), operation), failure: [] }
  }
  const fill = () => {
    const first = prng.below(keys / 4) * prng.below(4)
    return times(keys / 4, (nth) => put(keyOf(first + nth), 'v'))
  }
  const entry = () => times(5, () => prng.pick([fill, fill, txn, txn, txn, write, deleteRange])()).flat()
  return { entry, range }
}

/** Applies a random log to a state in Maps and to the state database, and returns a hash of everything they return. */
async function hashOfLog(version, { keys, entries, ...limits }) {
  Object.assign(KV_LIMITS, limits)
  const prng = new Prng(casesOf(`counts ${version} ${keys}`))
  const random = commandsOf(prng, keys)
  const hash = createHash('sha256')
  const outcomes = new Set()
  const replica = new Replica()
  let fixture = await memoryFixture()
  let state = await AppliedState.open(fixture)
  /** Counts by readers load pages of the same index while entries are applied. */
  const readers = []

  const apply = async (commands) => {
    const expected = replica.entry(commands)
    const results = await state.apply(commands)
    const encoded = Buffer.concat(expected.map((result) => encodeResult(result)))
    expect(Buffer.concat(results.map((result) => encodeResult(result))).equals(encoded), `SEED=${SEED}`).toBe(true)
    expect(state.store.meta).toEqual(replica.meta)
    hash.update(encoded).update(JSON.stringify(replica.meta.digest))
    for (const { kind, reason } of expected) outcomes.add(reason ?? kind)
  }
  const reopen = async (isFromSnapshot) => {
    await Promise.all(readers.splice(0))
    const { store } = state
    if (isFromSnapshot) {
      await store.drain()
      fixture = await memoryFixture()
      const states = await fixture.open(KV_OPTIONS)
      await states.install(await transfer(store, states))
      await states.finishInstall()
      await states.current.close()
    }
    await store.close()
    state = await AppliedState.open(fixture, prng.pick(STORES))
  }

  await apply([{ op: 'raise-version', version }])
  for (let nth = 0; nth < entries; nth++) {
    const view = state.store.openView()
    readers.push(view.count(random.range(), view.revision).finally(() => view.close()))
    await apply(random.entry())
    if (prng.chance(1, 5)) {
      await apply([compact(replica.meta.revision)])
      state.store.removeHistory(replica.meta.compactRevision)
    }
    if (prng.chance(1, 5)) await reopen(prng.chance(1, 3))
  }
  await Promise.all(readers)
  await state.store.close()
  expect([...outcomes]).toEqual(expect.arrayContaining(['txn', 'deleted', 'range-too-large']))
  return hash.digest('hex').slice(0, 16)
}

// The hashes were computed with release 0.6.0. With another seed, only the two states are compared.
it.each([
  [1, '577ea7621eab615a'],
  [2, 'cfb1a8a3eeb9585d'],
  [3, '49190b9ed9a51fff'],
  [4, 'b6e848d3829bcd57'],
  [5, '5b833ead023f45ac'],
  [6, '4721c4991de8b283'],
  [7, '1e5eaa1163ccadd6'],
  [8, '21988f26f549df27'],
])('at cluster version %i, counts give the results of release 0.6.0', async (version, expected) => {
  const hash = await hashOfLog(version, SIZE)
  if (SEED === 1) expect(hash).toBe(expected)
})

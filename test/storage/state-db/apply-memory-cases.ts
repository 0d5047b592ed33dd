// For every operation, small entries that touch as much data as they can. apply-memory.isolated.test.ts runs them.
import { expect } from 'vitest'
import { NO_CONDITION } from '../../../src/api/commands.ts'
import { rangeOfKey, rangeOfPrefix } from '../../../src/api/ranges.ts'
import { timerId } from '../../../src/kv/tables/timer-rows.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { deletion, put } from '../../kv/replica.ts'
import { heldBytes } from '../../support/memory.ts'
import { SEED } from '../../support/seed.ts'

export const MiB = 1_048_576
const VALUES = 64
const NAMES = 4_000

const prng = new Prng(`apply memory ${SEED}`)
const times = (length, create) => Array.from({ length }, (_, nth) => create(nth))
const txn = (success) => ({ op: 'txn', compares: [], success, failure: [] })
const append = (key) => ({ op: 'append', key, value: Buffer.from('x'), condition: NO_CONDITION })
const idOf = (nth) => nth.toString(16).padStart(16, '0')
const inSession = (id, sequence) => ({ kind: 'session', session: idOf(id), sequence, acknowledgedBelow: 0 })
const get = (range) => ({ op: 'get', range, limit: 1, reverse: false, keysOnly: false, countOnly: false })
const find = (range) => ({
  op: 'find',
  range,
  order: 'value',
  descending: false,
  createdFrom: 0,
  createdTo: 0,
  modifiedFrom: 0,
  modifiedTo: 0,
  limit: 1,
  keysOnly: false,
})
const lock = (id) => ({
  op: 'lock',
  kind: 'lock',
  name: `lock${id}`,
  lease: idOf(id),
  ttlMs: 0,
  waitMs: 0,
  owner: '',
  value: Buffer.alloc(0),
})

/** One command for each large value, in random order. */
export const eachValue = (create) =>
  times(VALUES, (nth) => ({ key: `value/${nth}`, place: prng.pick(times(VALUES, Number)) }))
    .sort((a, b) => a.place - b.place)
    .map(({ key }) => create(key))

/** Writes 16 MB of key names. A deletion writes each name at least three times. */
async function putNames(state, prefix, fields) {
  for (let from = 0; from < NAMES; from += 250)
    await state.apply(times(250, (nth) => put(`${prefix}/${from + nth}`.padEnd(4_000, '.'), '', fields)))
}

async function leaseWithNames(state, id, create = { op: 'lease-grant', lease: idOf(id), ttlMs: 1 }) {
  const [result] = await state.apply([create])
  await putNames(state, `leased${id}`, { lease: idOf(id) })
  return result
}

/** Stores 64 MB of results. A purge of `secret` changes one in each page. */
async function storeResults(state, dedupOf) {
  const read = (nth) => ({ ...txn([get(rangeOfKey(nth % 50 === 0 ? 'secret' : 'document'))]), dedup: dedupOf(nth) })
  const before = heldBytes()
  for (let from = 0; from < 4_000; from += 50) await state.apply(times(50, (nth) => read(from + nth)))
  await state.store.drain()
  expect(heldBytes() - before).toBeLessThan(16 * MiB)
  return times(50, read)
}

/** The operation changes a few rows, whatever the state contains. */
export const SMALL = undefined

/** Each case prepares the state and returns the commands of its entries. The cases run in this order. */
export const CASES = {
  append: () => [eachValue(append)],
  touch: () =>
    [60_000, Infinity].map((newTtlMs) => eachValue((key) => ({ op: 'touch', key, newTtlMs, condition: NO_CONDITION }))),
  txn: () => [eachValue((key) => txn([append(key)]))],
  revise: () => [eachValue((key) => txn([{ op: 'revise', key, wantsPrevious: true }]))],
  get: async (state) => {
    await putNames(state, 'counted')
    const counts = times(5, () => ({ ...get(rangeOfPrefix('counted/')), countOnly: true }))
    return [eachValue((key) => txn([get(rangeOfKey(key))])), [txn(counts)]]
  },
  find: () => [times(16, () => txn([find(rangeOfPrefix('value/'))]))],
  add: () => [eachValue((key) => ({ op: 'add', key, by: 1n, condition: NO_CONDITION }))],
  put: () => [eachValue((key) => put(key, '', { wantsPrevious: true, condition: { kind: 'never' } }))],
  delete: () => [eachValue((key) => deletion(key, { wantsPrevious: true }))],
  'delete-range': async (state) => {
    for (const part of [1, 2, 3]) await putNames(state, `alone/${part}`)
    await putNames(state, 'inside')
    const [alone, inside] = ['alone/', 'inside/'].map((prefix) => ({
      op: 'delete-range',
      range: rangeOfPrefix(prefix),
    }))
    return [[alone], [txn([inside])]]
  },
  'lease-revoke': async (state) => (await leaseWithNames(state, 1), [[{ op: 'lease-revoke', lease: idOf(1) }]]),
  unlock: async (state) => [
    [
      {
        op: 'unlock',
        kind: 'lock',
        name: 'lock2',
        token: (await leaseWithNames(state, 2, { ...lock(2), ttlMs: 1 })).token,
      },
    ],
  ],
  expire: async (state) => (
    await leaseWithNames(state, 3),
    (state.clusterTimeMs = 10),
    [[{ op: 'expire', leases: [idOf(3)], sessions: [] }]]
  ),
  'expire-timers': async (state) => {
    await state.apply([{ op: 'raise-version', version: 10 }])
    await putNames(state, 'timed', { ttlMs: 20_000 })
    state.clusterTimeMs += 20_000
    return [[{ op: 'expire-timers', leases: times(NAMES, (nth) => timerId(nth + 1)) }]]
  },
  'session-close': async (state) => {
    await state.apply(times(4, (id) => ({ op: 'session-open', session: idOf(id + 1), ttlMs: 1e6 })))
    await state.apply([put('secret', 'old')])
    const retries = await storeResults(state, (nth) => inSession(1 + Math.floor(nth / 1_000), nth + 1))
    return [
      retries,
      [deletion('secret'), { op: 'purge', purgedKey: 'secret' }],
      times(4, (id) => ({ op: 'session-close', session: idOf(id + 1) })),
    ]
  },
  purge: async (state) => [
    await storeResults(state, (nth) => ({ kind: 'key', key: `${nth}`, fingerprint: idOf(0) })),
    [{ op: 'purge', purgedKey: 'document' }],
  ],
  'begin-life': async (state) => (
    await leaseWithNames(state, 4, { ...lock(4), ttlMs: 1 }),
    [[{ op: 'begin-life', revision: 1, token: 1 }]]
  ),
  compact: SMALL,
  'advance-revision': SMALL,
  'lease-grant': SMALL,
  'lease-keep-alive': SMALL,
  'lease-claim': SMALL,
  lock: SMALL,
  proclaim: SMALL,
  'session-open': SMALL,
  'session-keep-alive': SMALL,
  'raise-version': SMALL,
  auth: SMALL,
  catalog: SMALL,
}

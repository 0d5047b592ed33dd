// Measures the memory that the applier holds for small entries that touch as much data as they can. The cases are in
// apply-memory-cases.ts. The limits are an eighth of the defaults.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { put } from '../../kv/replica.ts'
import { heldBytes } from '../../support/memory.ts'
import { SEED } from '../../support/seed.ts'
import { AppliedState } from './applied-state.ts'
import { levelFixture } from './support.ts'
import { CASES, eachValue, MiB, SMALL } from './apply-memory-cases.ts'

/** The values that an entry may keep for watchers, and a few steps. Each case touches at least 64 MB. */
const HELD_BYTES_MAX = 44 * MiB
const LIMITS = { tableBytesMax: 4 * MiB, cacheBytesMax: 4 * MiB }

let fixture
let state
beforeAll(async () => {
  fixture = await levelFixture()
  state = await AppliedState.open(fixture, LIMITS)
  state.isAwaited = false
  await state.apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }, put('document', 'x'.repeat(16_000))])
  for (const command of eachValue((key) => put(key, 'x'.repeat(1_000_000)))) await state.apply([command])
})
afterAll(async () => {
  await state.store.close()
  await fixture.dispose()
})

/** The most that is held before and after the commit, and at every 16th flush. */
async function peakOf(commands) {
  const { store } = state
  await store.drain()
  const before = heldBytes()
  let peak = 0
  let calls = 0
  const measure = () => (peak = Math.max(peak, heldBytes() - before))
  const { flush, commitEntry } = Object.getPrototypeOf(store)
  store.flush = () => (++calls % 16 === 0 && measure(), flush.call(store))
  store.commitEntry = (...args) => (measure(), commitEntry.apply(store, args), measure())
  const results = await state.apply(commands)
  delete store.flush
  delete store.commitEntry
  return { peak, results }
}

it.each(Object.keys(CASES).filter((op) => CASES[op] !== SMALL))('%s is applied in bounded memory', async (op) => {
  for (const commands of await CASES[op](state)) {
    const { peak, results } = await peakOf(commands)
    const reasons = new Set(results.map(({ reason }) => reason))
    expect(reasons).toEqual(new Set([{ add: 'not-a-number', find: 'result-too-large' }[op]]))
    expect(peak, `SEED=${SEED}`).toBeLessThan(HELD_BYTES_MAX)
  }
})

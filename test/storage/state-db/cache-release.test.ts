// A node that is short of memory releases its cache. That must free the memory, whatever has read the cache before.
import { expect, it, onTestFinished } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { pageFormat } from '../../../src/api/codec/page-codec.ts'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import { put } from '../../kv/replica.ts'
import { heldBytes } from '../../support/memory.ts'
import { AppliedState, KV_OPTIONS } from './applied-state.ts'
import { memoryFixture, startupScanFinished } from './support.ts'

const CACHE_BYTES = 16 * 1_048_576
const BOTH = [false, true]
const LISTINGS = BOTH.flatMap((isEncoded) =>
  BOTH.flatMap((keysOnly) => BOTH.map((reverse) => ({ isEncoded, keysOnly, reverse }))),
)

it.each(LISTINGS)('frees the cache after the listing %j', async ({ isEncoded, ...options }) => {
  const fixture = await memoryFixture()
  const state = new AppliedState(await fixture.open({ ...KV_OPTIONS, cacheBytesMax: CACHE_BYTES }))
  const { store } = state
  onTestFinished(() => store.close())
  await state.apply([{ op: 'raise-version', version: CLUSTER_VERSION_MAX }])
  await startupScanFinished(store)
  await state.apply(Array.from({ length: 2_000 }, (_, nth) => put(`key/${nth}`, 'v'.repeat(1_500))))
  await store.drain()
  const view = store.openView()
  const page = { range: ALL_KEYS, revision: store.meta.revision, itemsMax: 10, bytesMax: Infinity }
  await view.list({ ...page, ...options, format: isEncoded ? pageFormat : undefined })

  // The new ring counts in full, although its pages are untouched. The total grows only if the old ring remains.
  const before = heldBytes()
  expect(store.releaseCache()).toBe(true)
  expect(heldBytes() - before).toBeLessThan(CACHE_BYTES / 2)
  await view.close()
})

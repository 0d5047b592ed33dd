// The cache of timers works with any size, including one that has no room for a row.
import { expect, it } from 'vitest'
import { encodeTimer } from '../../../src/kv/tables/timer-rows.ts'
import { TimerCache } from '../../../src/storage/state-db/cache/timer-cache.ts'

const TIMER = { key: 'a', ttlMs: 60_000, expiresAtMs: 61_000, account: '' }

it.each([
  [0, undefined],
  [0.25, undefined],
  [100, TIMER],
])('a cache of %d bytes stores a timer only if it fits', (bytes, cached) => {
  const cache = new TimerCache(bytes)
  expect(cache.get(7)).toBe(undefined)
  cache.set(7, encodeTimer(TIMER))
  expect(cache.get(7)).toEqual(cached)
  cache.set(7, undefined)
  expect(cache.get(7)).toBe(undefined)
})

// The guard near a container's memory limit, with a simulated process.
import { expect, it, vi } from 'vitest'
import { loadMallocTrim } from '../../src/platform/malloc-trim.ts'
import { memoryGuard } from '../../src/server/memory-guard.ts'

const MiB = 1_048_576

it('collects garbage before it reports a shortage, and recovers without collecting continuously', () => {
  const state = { live: 200, garbage: 0, nowMs: 0, collections: 0 }
  const isShort = memoryGuard({
    limitBytes: () => 512 * MiB,
    usedBytes: () => (state.live + state.garbage) * MiB,
    collectGarbage: () => Object.assign(state, { garbage: 0, collections: state.collections + 1 }),
    trim: () => {},
    releaseCaches: () => false,
    now: () => state.nowMs,
  })
  const after = (change) => {
    Object.assign(state, change)
    return [isShort(8 * MiB), state.collections]
  }
  expect(after({ garbage: 50 })).toEqual([false, 0])
  expect(after({ garbage: 280 })).toEqual([false, 1])
  expect(after({ garbage: 60 })).toEqual([false, 1])
  expect(after({ live: 480 })).toEqual([true, 2])
  expect(after({ live: 200, garbage: 280 })).toEqual([true, 2])
  expect(after({ nowMs: 5_000 })).toEqual([false, 3])
})

it('ends a shortage that consists of freed memory, even if it is freed after the collection', () => {
  const state = { live: 400, freed: 0, nowMs: 0 }
  const isShort = memoryGuard({
    limitBytes: () => 512 * MiB,
    usedBytes: () => (state.live + state.freed) * MiB,
    collectGarbage: () => {},
    trim: () => (state.freed = 0),
    releaseCaches: () => false,
    now: () => state.nowMs,
  })
  expect(isShort(0)).toBe(true)
  Object.assign(state, { live: 200, freed: 200, nowMs: 50 })
  expect(isShort(0)).toBe(false)
})

it('releases the caches only if a collection does not end the shortage', () => {
  const state = { live: 200, cache: 120, garbage: 100 }
  const isShort = memoryGuard({
    limitBytes: () => 512 * MiB,
    usedBytes: () => (state.live + state.cache + state.garbage) * MiB,
    collectGarbage: () => (state.garbage = 0),
    trim: () => {},
    releaseCaches: () => Object.assign(state, { garbage: state.cache, cache: 0 }).garbage > 0,
    now: () => 0,
  })
  expect([isShort(8 * MiB), isShort(8 * MiB), state.cache]).toEqual([false, false, 120])
  state.live = 300
  expect([isShort(8 * MiB), isShort(8 * MiB), state.cache]).toEqual([true, false, 0])
})

it('follows a limit that changes with the use of other processes', () => {
  let limit = 1_024
  const isShort = memoryGuard({
    limitBytes: () => limit * MiB,
    usedBytes: () => 300 * MiB,
    collectGarbage: () => {},
    trim: () => {},
    releaseCaches: () => false,
    now: () => 0,
  })
  expect(isShort(8 * MiB)).toBe(false)
  limit = 350
  expect(isShort(8 * MiB)).toBe(true)
  limit = 1_024
  expect(isShort(8 * MiB)).toBe(false)
})

it('finds malloc_trim with glibc, and warns on other systems', () => {
  const warn = vi.fn()
  loadMallocTrim({ warn })()
  expect(warn).toHaveBeenCalledTimes(process.report.getReport().header.glibcVersionRuntime === undefined ? 1 : 0)
})

// The guard near a container's memory limit, with a simulated process.
import { expect, it } from 'vitest'
import { memoryGuard } from '../../src/server/memory-guard.ts'

const MiB = 1_048_576

it('collects garbage before it reports a shortage, and recovers without collecting continuously', () => {
  const state = { live: 200, garbage: 0, nowMs: 0, collections: 0 }
  const isShort = memoryGuard(512 * MiB, {
    usedBytes: () => (state.live + state.garbage) * MiB,
    collectGarbage: () => Object.assign(state, { garbage: 0, collections: state.collections + 1 }),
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

// The expiry queue stays ordered under all updates, and its size stays proportional to the number of live items.
import { describe, expect, test } from 'vitest'
import { ExpiryQueue, type Expiring } from '../../src/kv/tables/expiry-queue.ts'
import { Prng } from '../../src/lib/prng.ts'
import { SEED } from '../support/seed.ts'

const item = (id: number, expiresAtMs: number): Expiring => ({
  id: id.toString(16).padStart(16, '0'),
  expiresAtMs,
  isGone: false,
  queuedAtMs: undefined,
})

function dueOf(queue: ExpiryQueue<Expiring>, nowMs: number): Expiring[] {
  const due: Expiring[] = []
  queue.due(nowMs, (found) => due.push(found) > 0)
  return due
}

describe('the expiry queue', () => {
  test('does not accumulate nodes of items that were removed early', () => {
    const queue = new ExpiryQueue<Expiring>()
    const living = Array.from({ length: 100 }, (_, id) => item(id, 1_000_000 + id))
    for (const each of living) queue.track(each)
    for (let id = 0; id < 50_000; id++) {
      const brief = item(1_000 + id, 10_000_000 + id)
      queue.track(brief)
      brief.isGone = true
    }
    expect(queue.size).toBeLessThan(2_000)
    expect(dueOf(queue, 2_000_000)).toEqual(living)
  })

  test('does not accumulate nodes of an item whose expiry moves back and forth', () => {
    const queue = new ExpiryQueue<Expiring>()
    const one = item(1, 10_000_000)
    queue.track(one)
    for (let round = 0; round < 5_000; round++) {
      one.expiresAtMs = 1_000 + 2 * round
      queue.track(one)
      one.expiresAtMs = 10_000_000 + round
      queue.track(one)
      expect(queue.nextMs).toBe(10_000_000 + round)
    }
    expect(queue.size).toBeLessThan(2_000)
    expect(dueOf(queue, 20_000_000)[0]).toBe(one)
  })

  test('expires a restored item as before', () => {
    const queue = new ExpiryQueue<Expiring>()
    const one = item(0, 500)
    queue.track(one)
    one.isGone = true
    for (let id = 1; id <= 5_000; id++) queue.track(item(id, 1_000 + id))
    one.isGone = false
    queue.track(one)
    expect(queue.nextMs).toBe(500)
    expect(dueOf(queue, 500)).toEqual([one])
  })

  test('finds the same expired items as a linear scan', () => {
    const seed = `expiry ${SEED}`
    const prng = new Prng(seed)
    const queue = new ExpiryQueue<Expiring>()
    const all: Expiring[] = []
    for (let step = 0; step < 20_000; step++) {
      const fresh = item(step, prng.below(5_000))
      const known = all[prng.below(all.length + 1)]
      if (known === undefined || prng.below(4) === 0) {
        all.push(fresh)
        queue.track(fresh)
      } else if (prng.below(2) === 0) known.isGone = true
      else {
        known.isGone = false
        known.expiresAtMs = prng.below(5_000)
        queue.track(known)
      }
      if (step % 500 !== 0) continue
      const nowMs = prng.below(5_000)
      const expected = all.filter((each) => !each.isGone && each.expiresAtMs <= nowMs).map(({ id }) => id)
      const found = new Set(dueOf(queue, nowMs).map(({ id }) => id))
      expect([...found].sort(), `seed ${seed}`).toEqual(expected.sort())
    }
  })
})

// TransientSet and TransientMap behave like Set and Map under random operations.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../src/lib/prng.ts'
import { TransientMap, TransientSet } from '../../src/lib/transient.ts'
import { seedsOr } from '../support/seed.ts'

const SEEDS = seedsOr(3)

describe('A transient set', () => {
  test.each(SEEDS)('behaves like a Set (seed %i)', (seed) => {
    const random = new Prng(seed)
    const items = Array.from({ length: 50 }, (_, number) => ({ number, slot: -1 }))
    const set = new TransientSet<(typeof items)[number]>()
    const model = new Set<(typeof items)[number]>()
    for (let step = 0; step < 2_000; step++) {
      const item = items[random.below(items.length)]!
      if (random.below(2) === 0) {
        set.add(item)
        model.add(item)
      } else {
        set.delete(item)
        model.delete(item)
      }
      expect(set.size).toBe(model.size)
      expect(set.has(item)).toBe(model.has(item))
    }
    expect(new Set(set.values())).toEqual(model)
  })

  test('allows additions and deletions during iteration', () => {
    const items = Array.from({ length: 5 }, () => ({ slot: -1 }))
    const set = new TransientSet<{ slot: number }>()
    for (const item of items) set.add(item)
    const seen: unknown[] = []
    for (const item of set.values()) {
      seen.push(item)
      set.delete(item)
      set.add({ slot: -1 })
    }
    expect(seen).toEqual(items)
    expect(set.size).toBe(5)
  })

  test('does not confuse an item of another set with its own', () => {
    const [one, other] = [new TransientSet<{ slot: number }>(), new TransientSet<{ slot: number }>()]
    const mine = { slot: -1 }
    one.add(mine)
    const foreign = { slot: 0 }
    other.delete(foreign)
    one.delete(foreign)
    expect(one.values()).toEqual([mine])
  })
})

describe('A transient map', () => {
  test.each(SEEDS)('behaves like a Map, including order (seed %i)', (seed) => {
    const random = new Prng(seed)
    const map = new TransientMap<string>()
    const model = new Map<number, string>()
    for (let step = 0; step < 2_000; step++) {
      const number = random.below(40)
      if (random.below(2) === 0) {
        map.set(number, `item ${step}`)
        model.set(number, `item ${step}`)
      } else {
        expect(map.delete(number)).toBe(model.get(number))
        model.delete(number)
      }
      expect(map.size).toBe(model.size)
      expect(map.get(number)).toBe(model.get(number))
      expect(map.has(number)).toBe(model.has(number))
    }
    expect(map.entries()).toEqual([...model])
    expect(map.values()).toEqual([...model.values()])
    map.clear()
    expect(map.entries()).toEqual([])
  })
})

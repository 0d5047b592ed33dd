// The churn of an old store leaves the predicted keys, in whatever order a wave is applied.
import { expect, test } from 'vitest'
import {
  DOCUMENTS,
  firstJobAfter,
  LIVE_KEYS,
  QUEUE,
  SESSIONS,
  sessionsAfter,
  wavesOf,
} from '../../../scripts/bench/parts/old-store/churn.ts'

test.each([100, 101, 237])('%d transactions delete only live keys, and leave the predicted ones', (transactions) => {
  const live = new Set<string>()
  for (const wave of wavesOf(transactions)) {
    const touched = wave.map(({ deletions, puts }) => deletions.concat(puts.map(([key]) => key)))
    expect(new Set(touched.flat()).size).toBe(touched.flat().length)
    // This is etcd's limit.
    expect(Math.max(...touched.map((keys) => keys.length))).toBeLessThanOrEqual(128)
    expect(wave.flatMap(({ deletions }) => deletions).filter((key) => !live.delete(key))).toEqual([])
    for (const [key] of wave.flatMap(({ puts }) => puts)) live.add(key)
  }
  const under = (prefix) => [...live].filter((key) => key.startsWith(prefix)).toSorted()
  expect(under(QUEUE)[0]).toBe(firstJobAfter(transactions))
  expect(under(SESSIONS)).toEqual(sessionsAfter(transactions))
  expect(live.size).toBe(2 * LIVE_KEYS + DOCUMENTS.count)
})

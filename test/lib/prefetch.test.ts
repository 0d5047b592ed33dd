// Tests prefetching one item ahead of the consumer.
import { describe, expect, it } from 'vitest'
import { prefetchMap } from '../../src/lib/prefetch.ts'

async function* counted(asked, end) {
  for (let item = 1; item <= end; item++) {
    asked.push(item)
    yield item
  }
}

describe('prefetch', () => {
  it('yields all results in order, and runs one item ahead', async () => {
    const begun = []
    const results = prefetchMap(counted([], 4), async (item) => {
      begun.push(item)
      return item * 10
    })
    const seen = []
    for await (const result of results) seen.push([result, begun.at(-1)])
    expect(seen).toEqual([
      [10, 2],
      [20, 3],
      [30, 4],
      [40, 4],
    ])
  })

  it('throws an error after the results that precede it', async () => {
    const results = prefetchMap(counted([], 3), async (item) => {
      if (item > 1) throw new Error(`item ${item}`)
      return item
    })
    expect((await results.next()).value).toBe(1)
    await expect(results.next()).rejects.toThrow('item 2')
  })

  it('stops when the consumer leaves, without an unhandled rejection', async () => {
    const asked = []
    const results = prefetchMap(counted(asked, 9), async (item) => {
      if (item === 2) throw new Error('unheard')
      return item
    })
    for await (const result of results) if (result === 1) break
    expect(asked).toEqual([1, 2])
  })
})

// Tests key search: each match is found once, and each page examines a bounded number of keys.
import { expect, it } from 'vitest'
import type { KeyRange } from '../../../src/api/commands.ts'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import type { StateView } from '../../../src/node/ports.ts'
import { memoryFixture, Writer } from './support.ts'

const KEYS = 40_000
const nameOf = (nth: number): string => `key/${String(nth).padStart(5, '0')}`

/** Returns the matching keys of each page. */
async function pagesOf(view: StateView, word: string, itemsMax: number, reverse = false): Promise<string[][]> {
  const pages: string[][] = []
  for (let range: KeyRange | undefined = ALL_KEYS; range !== undefined;) {
    const matches = (key: string): boolean => key.endsWith(word)
    const query = { range, revision: view.revision, reverse, itemsMax, bytesMax: 1e6, separator: undefined, matches }
    const page = await view.list(query)
    pages.push(page.items.map((item) => (item.kind === 'record' ? item.record.key : item.prefix)))
    range = page.rest
  }
  return pages
}

it('finds all matching keys in both directions, with a bounded scan per page', async () => {
  const { current: store } = await (await memoryFixture()).open({ batchDelayMs: 0 })
  const writer = new Writer(store)
  const value = Buffer.from('x')
  for (let from = 0; from < KEYS; from += 2_000)
    await writer.entry(Array.from({ length: 2_000 }, (_, nth) => [nameOf(from + nth), value]))
  await store.drain()
  await writer.entry([[nameOf(20_777), undefined]])
  const view = store.openView()
  await writer.entry([[nameOf(10_777), undefined]])
  const expected = [0, 1, 3].map((tens) => nameOf(tens * 10_000 + 777))
  const once = await pagesOf(view, '0777', 10)
  expect(once.flat()).toEqual(expected)
  // 40,000 keys take three pages, regardless of the number of matches.
  expect(once).toHaveLength(3)
  expect(await pagesOf(view, 'nowhere', 10)).toEqual([[], [], []])
  expect((await pagesOf(view, '0777', 1, true)).flat()).toEqual(expected.toReversed())
  const some = await pagesOf(view, '99', 7)
  expect(some.flat()).toEqual(Array.from({ length: KEYS }, (_, nth) => nameOf(nth)).filter((key) => key.endsWith('99')))
  expect(Math.max(...some.map(({ length }) => length))).toBe(7)
  await view.close()
  await store.close()
})

// Runs the worked example in the README of the pointer index, and compares the page with each row of its table.
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { ALL_KEYS } from '../../../src/api/ranges.ts'
import { ListCursor } from '../../../src/storage/state-db/pointers/pointer-list.ts'
import { pagesOf } from '../../system/simulation/index-checker.ts'
import { memoryFixture, Writer } from './support.ts'

const README = new URL('../../../src/storage/state-db/pointers/README.md', import.meta.url)

function cellsOf({ entries, missingLive, missingNewest }) {
  const names: string[] = []
  for (const cursor = new ListCursor(entries); cursor.next();)
    names.push(`${cursor.key()}@${cursor.revision}${cursor.isTombstone ? '(t)' : ''}`)
  return [names.length === 0 ? 'none' : `\`${names.join(' ')}\``, String(missingLive), String(missingNewest || 'none')]
}

it('the index behaves as the example in its README says', async () => {
  const fixture = await memoryFixture()
  const { current: store } = await fixture.open({ batchDelayMs: 60_000, smallBatchDelayMs: 60_000 })
  onTestFinished(() => store.close())
  const writer = new Writer(store)
  const put = (...keys) => writer.entry(keys.map((key) => [key, Buffer.from('v')]))
  const remove = (key) => writer.entry([[key, undefined]])
  const evict = () => pagesOf(store).evictAll()
  const read = { range: ALL_KEYS, reverse: false, keysMax: 10 }
  const steps = {
    'Put `a`, `b` and `c`': () => put('a', 'b', 'c'),
    'Delete `a`': () => remove('a'),
    'Write a batch to disk, and evict the page': () => store.drain().then(evict),
    'Delete `b`': () => remove('b'),
    'Put `d`, and evict the page again': () => put('d').then(evict),
    'Scan all keys': () => store.prefetch({ pointers: [], records: [], ranges: [read] }),
  }
  const rows: string[] = []
  for (const [name, step] of Object.entries(steps)) {
    await step()
    rows.push(`| ${rows.length + 1}. ${name} | ${cellsOf(pagesOf(store).at(0)).join(' | ')} |`)
  }
  expect(readFileSync(README, 'utf8').match(/^\| \d\. .*/gm)).toEqual(rows)
  expect(store.keysOf(read)).toEqual(['c', 'd'])
})

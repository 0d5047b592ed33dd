// Tests that the checker of the pointer index reports each kind of violation, and that the simulation runs it.
import { expect, it, onTestFinished } from 'vitest'
import { memoryFixture, Writer } from '../../storage/state-db/support.ts'
import { expectPassed } from './expect-passed.ts'
import { IndexChecker, pagesOf } from './index-checker.ts'
import { runSeed } from './run-seed.ts'
import { Situations } from './situations.ts'

const VALUE = Buffer.from('v')

/** Key `a` is only on disk, and key `b` has only an entry. */
async function open() {
  const fixture = await memoryFixture()
  const { current: store } = await fixture.open({ batchDelayMs: 60_000, smallBatchDelayMs: 60_000 })
  onTestFinished(() => store.close())
  const writer = new Writer(store)
  await writer.entry([['a', VALUE]])
  await store.drain()
  const checker = new IndexChecker(store, { files: fixture.fileSystem, store: fixture.store }, new Situations())
  const put = store.put.bind(store)
  store.put = (change) => (checker.onChange(change), put(change))
  await writer.entry([['b', VALUE]])
  pagesOf(store).evictAll()
  return { checker, writer, page: pagesOf(store).at(0) }
}

it.each([
  ['an entry whose change is still buffered', ({ writer }) => writer.entry([['b', VALUE]]), 'has "b" at {"revision":3'],
  ['an early eviction', ({ page }) => page.evict(Infinity), '"b", which has no row on disk'],
  ['a wrong count', ({ page }) => page.missingLive--, 'counts 0 missing live keys instead of 1'],
  ['an outdated summary', ({ page }) => page.missingNewest--, '"a" at 2, but its summary ends at 1'],
])('reports %s', async (_name, damage, message) => {
  const opened = await open()
  expect(opened.checker.violation()).toBeUndefined()
  await damage(opened)
  expect(opened.checker.violation()).toContain(message)
})

it('runs in the simulation', async () => {
  const result = await runSeed(1, { isCalm: true, safetyMs: 2_000 })
  expectPassed(result)
  const { 'index-complete': complete = 0, 'index-evicted': evicted = 0 } = result.situations
  expect(complete + evicted).toBeGreaterThan(0)
})

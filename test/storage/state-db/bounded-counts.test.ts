// A count with a limit stops there.
import { expect, it } from 'vitest'
import { rangeOfPrefix } from '../../../src/api/ranges.ts'
import { memoryFixture, Writer } from './support.ts'

it('a count reads no further than its limit', async () => {
  const fixture = await memoryFixture()
  const { current: first } = await fixture.open()
  await new Writer(first).entry(Array.from({ length: 6_000 }, (_, nth) => [`k${nth}`, Buffer.of()]))
  await first.drain()
  await first.close()
  const { current } = await fixture.open({ cacheBytesMax: 0, indexSpareBytes: 0 })
  const view = current.openView()
  const countOf = async (keysMax) => {
    let steps = 0
    return { count: await view.count(rangeOfPrefix('k'), view.revision, () => steps++, keysMax), steps }
  }
  const [few, all] = [await countOf(3), await countOf(Infinity)]
  expect([few.count, all.count]).toEqual([3, 6_000])
  expect(few.steps).toBeLessThan(all.steps)
  await view.close()
  await current.close()
})

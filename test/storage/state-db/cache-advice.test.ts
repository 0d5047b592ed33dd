// Tests the advice that is logged when the cache is too small for all keys.
import { describe, expect, it } from 'vitest'
import { Writer, memoryFixture, realClock } from './support.ts'

const KEYS = 2_000

async function adviceWith(cacheBytesMax: number): Promise<string[]> {
  const fixture = await memoryFixture()
  const first = await fixture.open()
  await new Writer(first.current).entry(Array.from({ length: KEYS }, (_, nth) => [`key/${nth}`, Buffer.from('value')]))
  await first.current.close()
  const said: string[] = []
  const logger = { debug() {}, info: (_: unknown, message: string) => void said.push(message), warn() {}, error() {} }
  let laterMs = 0
  const clock = { ...realClock, now: () => realClock.now() + laterMs }
  const { current: store } = await fixture.open({ cacheBytesMax, logger, clock })
  // The size is checked again after a later batch.
  laterMs = 60_000
  await new Writer(store).entry([['key/0', Buffer.from('again')]])
  await store.drain()
  await store.close()
  return said.filter((message) => message.includes('--cache-size'))
}

describe('the cache size advice', () => {
  it('is logged once and names a sufficient size', async () => {
    expect(await adviceWith(40_000)).toEqual([expect.stringContaining('--cache-size 1MiB is enough')])
  })

  it('is not logged if the keys fit', async () => {
    expect(await adviceWith(1_000_000)).toEqual([])
  })
})

// An application passes on the cursors of outside callers, so `page` must reject any string as a client's mistake.
import { beforeEach, expect, it } from 'vitest'
import { WIRE_LIMITS } from '../../src/api/limits.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'
import { casesOf } from '../support/seed.ts'

let client
beforeEach(async () => {
  const cluster = await testCluster({ nodes: 1, seed: 1 })
  client = cluster.client()
  return () => cluster.close()
})

it('any string gets BAD_PARAMETER or COMPACTED', async () => {
  for (const key of ['a/1', 'a/2']) await client.put(key, '')
  const range = { prefix: 'a/', limit: 1 }
  const { cursor: valid } = await client.page(range)
  const prng = new Prng(casesOf('cursors'))
  const parts = ['A', '_', 'é', '\ud800', '\0', '%', '&limit=2', ' ', '\r\n']
  const repeated = parts.flatMap((part) => [1, 3_000, 11_000, 17_000, 1_000_000].map((count) => part.repeat(count)))
  const altered = Array.from({ length: 100 }, () => {
    const at = prng.below(valid.length)
    return valid.slice(0, at) + parts[prng.below(parts.length)] + valid.slice(at + prng.below(2))
  })
  for (const cursor of ['', ...repeated, ...altered.filter((text) => text !== valid)])
    await expect(client.page({ ...range, cursor }), cursor.slice(0, 80)).rejects.toMatchObject({
      code: expect.stringMatching(/^(BAD_PARAMETER|COMPACTED)$/),
    })
})

it('the longest cursor is accepted', async () => {
  const [first, second, to] = ['a', 'b', 'c'].map((letter) => letter.repeat(WIRE_LIMITS.keyBytesMax))
  for (const key of [first, second]) await client.put(key, '')
  const { cursor } = await client.page({ to, limit: 1 })
  expect((await client.page({ to, cursor })).entries.map(({ key }) => key)).toEqual([second])
})

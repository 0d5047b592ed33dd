// `getMany` at a revision shares requests, and returns what a `get` of each key would.
import { expect, test } from 'vitest'
import { SNAPSHOT_HEADER } from '../../src/api/headers.ts'
import { recordedClient, silence, times } from './recorded-client.ts'

/** Writes the keys, and then overwrites or deletes most of them. The last key does not exist at `revision`. */
async function withHistory(count, { padding = 0, options = {} } = {}) {
  const world = await recordedClient(options)
  const { other } = world
  const keys = times(count, (nth) => `items/${nth}`)
  const texts = keys.map((key) => key + ' '.repeat(padding))
  await Promise.all(keys.map((key, nth) => other.put(key, texts[nth], { note: 'first' })))
  const revision = other.lastRevision
  await Promise.all(keys.slice(2).map((key, nth) => (nth % 2 === 0 ? other.delete(key) : other.put(key, 'new'))))
  await other.put('later', '')
  return { world, revision, keys: [...keys, 'later'], texts: [...texts, undefined] }
}

const textsOf = (entries) => entries.map((entry) => entry?.text())
const factsOf = (entry) => entry && { ...entry, value: entry.text(), stalenessMs: typeof entry.stalenessMs }
const outcomeOf = (call) => call.then(textsOf, ({ code }) => code)

test.each([300, 3_000])('%i keys share a few requests', async (count) => {
  const { world, revision, keys, texts } = await withHistory(count)
  expect(textsOf(await world.client.getMany(keys, { revision }))).toEqual(texts)
  expect(world.sent.length).toBeLessThanOrEqual(count / 100)
})

test.each([{}, { minRevision: 1 }, { consistency: 'stale' }, { maxStaleMs: 5_000 }])(
  'the results with %j equal those of get',
  async (freshness) => {
    const { world, keys } = await withHistory(6)
    const lease = await world.other.lease({ ttlMs: 60_000 })
    const { revision } = await world.other.put(keys[0], 'leased', { lease })
    await world.other.put(keys[3], 'newer')
    const options = { ...freshness, revision }
    const single = await Promise.all(keys.map((key) => world.client.get(key, options)))
    expect((await world.client.getMany(keys, options)).map(factsOf)).toEqual(single.map(factsOf))
  },
)

test.each([
  ['compacted', ({ revision }) => ({ revision: revision - 1 })],
  ['in the future', ({ revision }) => ({ revision: revision + 1_000, timeoutMs: 500 })],
  ['read with an unreachable minRevision', ({ world }) => ({ revision: world.other.lastRevision, minRevision: 1_000 })],
])('a revision that is %s fails as it does for get', async (_, optionsOf) => {
  const history = await withHistory(6)
  const { world, keys } = history
  await world.other.compact(world.other.lastRevision)
  const options = optionsOf(history)
  const expected = await world.settle(outcomeOf(Promise.all(keys.map((key) => world.client.get(key, options)))))
  expect(expected).toBeTypeOf('string')
  expect(await world.settle(outcomeOf(world.client.getMany(keys, options)))).toBe(expected)
})

test.each([
  ['do not fit into one response', 30, { padding: 500_000 }],
  ['exceed inflightMax', 30, { options: { inflightMax: 4 } }],
])('keys that %s are all read', async (_, count, shape) => {
  const { world, revision, keys, texts } = await withHistory(count, shape)
  expect(textsOf(await world.client.getMany(keys, { revision }))).toEqual(texts)
})

test('a proxy that removes the revision from a batch does not cause current values', async () => {
  const { world, revision, keys, texts } = await withHistory(6)
  world.intercept = ({ request }) => {
    const { [SNAPSHOT_HEADER.toLowerCase()]: _, ...headers } = request.headers
    return world.forward({ ...request, headers })
  }
  expect(textsOf(await world.client.getMany(keys, { revision }))).toEqual(texts)
})

test.each([
  ['ABORTED', (_, stop) => stop.abort()],
  ['CLOSED', ({ client }) => void client.close()],
  ['TIMEOUT', () => {}],
])('a batch without a response ends with %s, and no key is read alone', async (code, end) => {
  const { world, revision, keys } = await withHistory(6)
  const stop = new AbortController()
  world.intercept = ({ request }) => silence(request)
  const outcome = outcomeOf(world.client.getMany(keys, { revision, signal: stop.signal, timeoutMs: 1_000 }))
  await world.cluster.advance(10)
  end(world, stop)
  expect([await world.settle(outcome), world.sizesOf('kv')]).toEqual([code, []])
})

// Exhausts the leases of one store and compacts its history, while another store on the same machines is in use.
import { request } from 'undici'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

const HOUR_MS = 3_600_000
/** The documented limit of a store. */
const LEASES_MAX = 100_000
const BATCH = 200

let cluster: StoreCluster
beforeAll(async () => {
  cluster = await StoreCluster.start()
})
afterAll(() => cluster?.close())

it('while one store has run out of leases and is being compacted, another grants locks and keeps its history', async () => {
  const stores = await Promise.all(['noisy', 'quiet'].map((name) => cluster.createStore(name)))
  await using noisy = new Client({ endpoints: cluster.urls(stores[0]), timeoutMs: 60_000 })
  await using quiet = new Client({ endpoints: cluster.urls(stores[1]), timeoutMs: 60_000 })
  const revisions = { noisy: (await noisy.put('a', 'first')).revision, quiet: (await quiet.put('a', 'first')).revision }
  await noisy.put('a', 'second')
  await quiet.put('a', 'second')

  // A client holds at most 1,000 leases, so these are granted over HTTP.
  const leases = `${cluster.url(stores[0], 'n1')}/v1/leases`
  const grant = async () => {
    const { statusCode, body } = await request(leases, { method: 'POST', body: '{"ttl":"1h"}' })
    await body.dump()
    return statusCode < 300
  }
  for (let granted = 0; granted < LEASES_MAX;) {
    const batch = Array.from({ length: Math.min(BATCH, LEASES_MAX - granted) }, (_, at) => `k/${granted + at}`)
    const [results] = await Promise.all([Promise.all(batch.map(grant)), ...batch.map((key) => noisy.put(key, ''))])
    expect(results).toContain(true)
    granted += results.filter(Boolean).length
  }
  const expectExhausted = async () => {
    const response = await callWhenAvailable('POST', leases, { body: { ttl: '1h' } })
    expect(response.json).toMatchObject({ code: 'OVERLOADED', detail: expect.stringContaining('lease') })
  }

  let token = 0
  const useQuiet = async (): Promise<void> => {
    await using lock = await quiet.lock('jobs', { ttlMs: HOUR_MS })
    expect(lock.token).toBeGreaterThan(token)
    token = lock.token
    // Locks have a reserve of leases, so only a granted lease shows that the limit is not shared.
    await quiet.put(`leased/${token}`, '', { lease: await quiet.lease({ ttlMs: HOUR_MS }), fence: lock })
    expect((await quiet.get('a', { revision: revisions.quiet })).text()).toBe('first')
  }
  const STEPS = 10
  for (let step = 1; step <= STEPS; step++)
    await Promise.all([expectExhausted(), noisy.compact((step * LEASES_MAX) / STEPS), useQuiet()])

  await expect(noisy.get('a', { revision: revisions.noisy })).rejects.toMatchObject({ code: 'COMPACTED' })
  await useQuiet()
})

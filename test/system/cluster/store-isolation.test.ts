// Exhausts the leases of one store and compacts its history, while another store on the same machines is in use.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

const HOUR_MS = 3_600_000
/** The documented limit of a store. */
const LEASES_MAX = 100_000
const BATCH = 1_000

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

  for (let first = 0; first < LEASES_MAX; first += BATCH)
    await Promise.all(
      Array.from({ length: BATCH }, async (_, at) => {
        await noisy.put(`leased/${first + at}`, '', { lease: await noisy.lease({ ttlMs: HOUR_MS }) })
      }),
    )
  const expectExhausted = async () => {
    const response = await callWhenAvailable('POST', `${cluster.url(stores[0], 'n1')}/v1/leases`, {
      body: { ttl: '1h' },
    })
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

// The IDs of a client come from the system when they are needed, unless a generator is injected.
import { randomBytes } from 'node:crypto'
import { afterEach, expect, test, vi } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'

vi.mock('node:crypto', async (original) => {
  const crypto = await original()
  return { ...crypto, randomBytes: vi.fn(crypto.randomBytes) }
})
afterEach(() => vi.restoreAllMocks())

/** Such clients start with identical states, as in the clones of a process. */
function clonedClient({ endpoints }) {
  vi.mocked(randomBytes).mockImplementation((size) => Buffer.alloc(size, 7))
  const client = new Client({ endpoints }, { prng: undefined })
  vi.mocked(randomBytes).mockReset()
  return client
}

test('clones with a stubbed Math.random have their own sessions, leases and locks', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 })
  vi.spyOn(Math, 'random').mockReturnValue(0.5)
  const clients = Array.from({ length: 5 }, () => clonedClient(cluster))
  for (const [at, client] of clients.entries()) expect((await client.add('n')).value).toBe(BigInt(at + 1))
  const leases = await Promise.all(clients.map((client) => client.lease({ ttlMs: 60_000 })))
  expect(new Set(leases.map(({ id }) => id)).size).toBe(clients.length)
  const locks = await Promise.allSettled(clients.map((client) => client.lock('l', { waitMs: 0 })))
  expect(locks.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
})

async function firstLeaseId(options) {
  await using cluster = await testCluster({ nodes: 1, ...options })
  return (await cluster.client().lease({ ttlMs: 60_000 })).id
}

test('test clusters repeat their IDs only with a seed', async () => {
  vi.spyOn(Math, 'random').mockReturnValue(0.5)
  expect(await firstLeaseId({})).not.toBe(await firstLeaseId({}))
  expect(await firstLeaseId({ seed: 1 })).toBe(await firstLeaseId({ seed: 1 }))
})

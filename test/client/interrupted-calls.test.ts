// Calls that consist of several requests, when a later request fails.
import { expect, test } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { FakeTransport, problemResponse } from '../support/fake-transport.ts'
import { VirtualClock } from '../support/virtual-clock.ts'
import { ModelCluster } from './model-cluster.ts'

test('a purge whose progress cannot be read is not reported as not applied', async () => {
  await using cluster = await ModelCluster.start()
  await using client = cluster.client({ timeoutMs: 60_000 })
  await client.put('a', 'secret')
  const abort = new AbortController()
  cluster.fate = ({ path }) => {
    if (!path.startsWith('/v1/purge')) return 'answered'
    setImmediate(() => abort.abort())
    return 'not sent'
  }
  await expect(client.purge('a', { signal: abort.signal })).rejects.toMatchObject({ outcome: 'unknown' })
})

test.each([
  [5, 60],
  [120, 120],
])('during an outage, the revocation of a lease of %i s is retried for %i s', async (ttl, retried) => {
  const [clock, endpoint] = [new VirtualClock(), 'http://n1:7700']
  const transport = new FakeTransport({ [endpoint]: problemResponse('TIMEOUT', 504, { outcome: 'unknown' }) })
  // A client with sessions would not get as far as the grant.
  await using client = new Client({ endpoints: [endpoint], timeoutMs: 1_000, sessions: false }, { transport, clock })
  const requestsIn = async (seconds) => {
    const before = transport.requests.length
    for (let second = 0; second < seconds; second++) {
      await clock.drain()
      clock.advance(1_000)
    }
    return transport.requests.length - before
  }
  const registration = client.keepRegistered('a', '', { ttlMs: ttl * 1_000, onProblem: () => {} })
  await requestsIn(1)
  await Promise.all([registration.close(), requestsIn(retried - 15)])
  expect(await requestsIn(30)).toBeGreaterThan(0)
  expect(await requestsIn(30)).toBe(0)
})

test('a waiter without a session recognizes its own entry after a lost response', async () => {
  await using cluster = await ModelCluster.start()
  await using client = cluster.client({ timeoutMs: 60_000, sessions: false })
  cluster.fate = ({ method }) => (method === 'POST' && cluster.commands.length === 0 ? 'lost answer' : 'answered')
  const { token } = await client.lock('a', { waitMs: 0 })
  expect(await client.lockInfo('a')).toMatchObject({ holder: { token }, queue: [] })
})

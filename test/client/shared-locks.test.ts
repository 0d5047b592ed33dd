// The locks, permits, leases and jobs of many callers share the requests of one client, and keep their guarantees.
import { expect, onTestFinished, test, vi } from 'vitest'
import { decodeBatchResponse, encodeBatchResponse } from '../../src/api/codec/batch-codec.ts'
import { Cancellation } from '../../src/client/connection/transport.ts'
import { TransportError } from '../../src/client/index.ts'
import { problemResponse } from '../support/fake-transport.ts'
import { recordedClient, silence, times } from './recorded-client.ts'

const release = (held) => held.release()
const JOBS = {
  lock: (client, name) => client.withLock(name, () => {}),
  'lock with a long TTL': (client, name) => client.withLock(name, () => {}, { ttlMs: 60_000 }),
  election: async (client, name) => (await client.election(name).campaign('a')).resign(),
  lease: async (client) => (await client.lease({ ttlMs: 15_000 })).revoke(),
  permit: (client, name) => client.semaphore(name, 1).acquire().then(release),
  'permit with a long TTL': (client, name) => client.semaphore(name, 1).acquire({ ttlMs: 60_000 }).then(release),
  'permit of a shared semaphore': (client) => client.semaphore('pool', 100).acquire().then(release),
  'shared read lock': (client) => client.readWriteLock('rw').read().then(release),
  'write lock': (client, name) => client.readWriteLock(name).write().then(release),
}
const codeOf = (call) => call.then(String, ({ code, outcome }) => `${code} ${outcome}`)
const holdersOf = ({ other }, count) =>
  Promise.all(times(count, async (nth) => (await other.lockInfo(`l${nth}`)).holder)).then((all) => all.filter(Boolean))

test.each(Object.keys(JOBS))('100 callers share a few requests for a %s, and leave nothing', async (job) => {
  const world = await recordedClient()
  await JOBS[job](world.client, 'first')
  world.sent = []
  await Promise.all(times(100, (nth) => JOBS[job](world.client, `l${nth}`)))
  expect(world.sent.length).toBeLessThanOrEqual(6)
  expect([await holdersOf(world, 100), await world.other.count('')]).toEqual([[], 0])
})

test('the first lock of a client takes one request for the session, one to join and one to release', async () => {
  const world = await recordedClient()
  await JOBS.lock(world.client, 'l')
  expect(world.sent.map(({ what }) => what)).toEqual(['session-open', 'lock', 'unlock'])
})

test.each(Object.keys(JOBS).filter((job) => job !== 'permit with a long TTL'))(
  'a %s passes stuck writes that have used up inflightMax',
  async (job) => {
    const world = await recordedClient({ inflightMax: 20 })
    await world.client.delete('opens the session')
    world.intercept = ({ items, request }) => (items[0]?.key?.startsWith('bulk') ? silence(request) : undefined)
    for (let nth = 0; nth < 20; nth++) {
      void codeOf(world.client.put(`bulk${nth}`, ''))
      await world.cluster.advance(21)
    }
    expect(await codeOf(world.client.get('key'))).toBe('OVERLOADED not-applied')
    await JOBS[job](world.client, 'l')
  },
)

test('locks do not count towards inflightMax, and stuck ones delay others by 20 ms at most', async () => {
  const world = await recordedClient({ inflightMax: 1 })
  await world.client.delete('opens the session')
  world.intercept = ({ items, request }) => (items[0]?.name?.startsWith('stuck') ? silence(request) : undefined)
  for (let nth = 0; nth < 70; nth++) {
    void codeOf(world.client.lock(`stuck${nth}`, { timeoutMs: 60_000 }))
    await world.cluster.advance(21)
  }
  const locking = world.client.lock('l')
  await world.cluster.advance(21)
  expect([(await locking).token, await world.client.get('key')]).toEqual([1, undefined])
})

test('a release needs no session, and a join without one has its own request', async () => {
  const world = await recordedClient({ sessions: false })
  await Promise.all(times(5, (nth) => JOBS.lock(world.client, `l${nth}`)))
  expect(world.sizesOf('lock')).toEqual([1, 1, 1, 1, 1])
  expect(world.sizesOf('unlock').length).toBeLessThan(5)
  expect(world.sizesOf('session-open')).toEqual([])
})

test('each caller of a batch gets its own result', async () => {
  const world = await recordedClient()
  await world.other.lock('l1')
  const locks = await Promise.allSettled(times(3, (nth) => world.client.lock(`l${nth}`, { waitMs: 0 })))
  expect(world.sizesOf('lock')).toEqual([3])
  expect(locks.map(({ value, reason }) => value?.token ?? reason.code)).toEqual([2, 'LOCKED', 3])
  expect(locks[1].reason).toMatchObject({ outcome: 'not-applied', attempts: 1 })
})

test.each([
  ['is lost', (world, request) => world.forward(request).then(() => Promise.reject(new TransportError('broken', '')))],
  ['is refused', () => Promise.reject(new TransportError('not-sent', 'refused'))],
  ['gets NO_LEADER', (_, request) => problemResponse('NO_LEADER', 503)(request)],
])('if a batch of joins %s, each is retried alone with its sequence number', async (_, fail) => {
  const world = await recordedClient()
  world.intercept = ({ items, request }) => (items.length === 3 ? fail(world, request) : undefined)
  const locks = await world.settle(Promise.all(times(3, (nth) => world.client.lock(`l${nth}`))))
  const [batch, ...retries] = world.sent.filter(({ what }) => what === 'lock')
  expect(retries.map(({ items }) => items)).toEqual(expect.arrayContaining(batch.items.map((item) => [item])))
  expect([retries.length, new Set(locks.map(({ token }) => token))]).toEqual([3, new Set([1, 2, 3])])
})

test.each([
  ['lock', (client, timeoutMs) => client.lock(`l${timeoutMs}`, { timeoutMs, waitMs: 0 })],
  ['lease-grant', (client, timeoutMs) => client.lease({ ttlMs: 15_000, timeoutMs })],
])('a %s shares a batch only with those that have its timeout', async (kind, call) => {
  const world = await recordedClient()
  await world.client.delete('opens the session')
  await Promise.allSettled([undefined, 500, 5_000, 500].map((timeoutMs) => call(world.client, timeoutMs)))
  expect(world.sizesOf(kind)).toEqual([1, 2, 1])
})

test('a release does not wait for the count of a permit', async () => {
  const world = await recordedClient()
  const lease = await world.client.lease({ ttlMs: 15_000 })
  await world.client.delete('opens the session')
  world.intercept = ({ items, request }) => (items.some(({ op }) => op === 'txn') ? silence(request) : undefined)
  for (let nth = 0; nth < 3; nth++) {
    void codeOf(world.client.semaphore('q', 5).acquire())
    await world.cluster.advance(1)
  }
  await lease.revoke()
})

/** Starts five joins, whose request arrives when the returned function is called. */
async function joinsInTransit(world, signalOf) {
  await world.client.delete('opens the session')
  const arrival = Promise.withResolvers()
  world.intercept = ({ what, items, request }) =>
    what === 'lock' && items.length > 1
      ? Promise.race([
          arrival.promise.then(() => world.forward({ ...request, cancellation: new Cancellation() })),
          silence(request),
        ])
      : undefined
  const calls = times(5, (nth) => codeOf(world.client.lock(`l${nth}`, { signal: signalOf(nth) }).then(() => 'held')))
  await world.cluster.advance(1)
  return () => (arrival.resolve(), world.settle(Promise.all(calls)))
}

test.each([
  ['abort', 'ABORTED', (_, stop) => stop.abort()],
  ['close', 'CLOSED', ({ client }) => void client.close()],
  ['shutdown', 'CLOSED', ({ client }) => void client.shutdown()],
])('after %s, joins that were in transit leave no entry', async (_, code, end) => {
  const world = await recordedClient()
  const stop = new AbortController()
  const arrive = await joinsInTransit(world, () => stop.signal)
  end(world, stop)
  await world.cluster.advance(600)
  expect(world.sizesOf('lease-revoke')).toEqual([])
  expect(await arrive()).toEqual(times(5, () => `${code} not-applied`))
  expect([world.sizesOf('lock'), await holdersOf(world, 5)]).toEqual([[5], []])
})

test('one aborted waiter keeps a slow batch from being cancelled early', async () => {
  const world = await recordedClient()
  const stop = new AbortController()
  const arrive = await joinsInTransit(world, (nth) => (nth === 4 ? stop.signal : undefined))
  stop.abort()
  await world.cluster.advance(600)
  expect(await arrive()).toEqual(['held', 'held', 'held', 'held', 'ABORTED not-applied'])
  expect(await holdersOf(world, 5)).toHaveLength(4)
})

test.each([0, 1])('the others leave a silent node although waiter %i was aborted', async (aborted) => {
  const world = await recordedClient({}, 3)
  await world.settle(world.client.delete('opens the session'))
  const joins = () => world.sent.filter(({ what }) => what === 'lock').map(({ request }) => request.endpoint)
  world.intercept = ({ request }) => (request.endpoint === joins()[0] ? silence(request) : undefined)
  const stop = new AbortController()
  const calls = times(3, (nth) => world.client.lock(`l${nth}`, { signal: nth === aborted ? stop.signal : undefined }))
  await world.cluster.advance(1)
  stop.abort()
  const outcomes = await world.settle(Promise.allSettled(calls))
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(2)
  expect(joins().slice(1)).not.toContain(joins()[0])
})

test('otherwise, all waiters leave a silent batch after 250 ms', async () => {
  const world = await recordedClient()
  await joinsInTransit(world, () => undefined)
  await world.cluster.advance(300)
  expect(await holdersOf(world, 5)).toHaveLength(5)
})

test('joins are sent separately if a proxy rejects their batch', async () => {
  const world = await recordedClient()
  world.intercept = ({ items }) => (items.length > 1 ? { status: 413, headers: {}, body: Buffer.of() } : undefined)
  await Promise.all(times(3, (nth) => world.client.lock(`l${nth}`)))
  expect(world.sizesOf('lock')).toEqual([3, 1, 1, 1])
})

test('a grant that fails within its batch is retried, and the others are not', async () => {
  const world = await recordedClient()
  world.intercept = async ({ items, request }) => {
    const response = await world.forward(request)
    if (items.length !== 2) return response
    const failed = { kind: 'error', code: 'NO_LEADER', outcome: 'not-applied', detail: '' }
    return { ...response, body: encodeBatchResponse([decodeBatchResponse(response.body)[0], failed]) }
  }
  await world.settle(Promise.all(times(2, () => world.client.lease({ ttlMs: 15_000 }))))
  expect(world.sizesOf('lease-grant')).toEqual([2, 1])
})

test('close does not wait for the function of a lock', async () => {
  const world = await recordedClient()
  const [started, finished] = [Promise.withResolvers(), Promise.withResolvers()]
  const running = world.client.withLock('l', () => (started.resolve(), finished.promise))
  await started.promise
  let isClosed = false
  void world.client.close().then(() => (isClosed = true))
  await world.cluster.advance(10)
  expect(isClosed).toBe(true)
  finished.resolve()
  await world.settle(running)
})

test('a single join that is rejected is not sent again', async () => {
  const world = await recordedClient()
  world.intercept = ({ what }) => (what === 'lock' ? problemResponse('PERMISSION_DENIED', 403, {})() : undefined)
  expect([await codeOf(world.client.lock('l')), world.sizesOf('lock')]).toEqual(['PERMISSION_DENIED not-applied', [1]])
})

test('close rejects the grants that are queued or in flight', async () => {
  const world = await recordedClient()
  world.intercept = ({ request }) => silence(request)
  const calls = []
  for (let nth = 0; nth < 3; nth++) {
    calls.push(codeOf(world.client.lease({ ttlMs: 15_000 })))
    await world.cluster.advance(1)
  }
  await world.client.close()
  expect(await Promise.all(calls)).toEqual(['CLOSED unknown', 'CLOSED unknown', 'CLOSED not-applied'])
  expect(await codeOf(world.client.keepLeaseAlive('0123456789abcdef'))).toBe('CLOSED not-applied')
})

test('an aborted grant is not sent, and does not affect its batch', async () => {
  const world = await recordedClient()
  const stop = new AbortController()
  const signals = [undefined, stop.signal, AbortSignal.abort()]
  const calls = signals.map((signal) => codeOf(world.client.lease({ ttlMs: 15_000, signal }).then(() => 'granted')))
  stop.abort()
  expect(await Promise.all(calls)).toEqual(['granted', 'ABORTED not-applied', 'ABORTED not-applied'])
  expect(world.sizesOf('lease-grant')).toEqual([1])
})

test.each([
  ['a permit', ['permit', 'permit'], 'permit', 2],
  ['a permit', ['read', 'write'], 'permit', 2],
  ['a reader', ['write'], 'read', 1],
  ['a writer', ['read'], 'write', 1],
  ['a writer', ['write'], 'write', 1],
])('%s waits behind %j', async (_, ahead, kind, permits) => {
  const { client, other, cluster } = await recordedClient()
  for (const [nth, each] of ahead.entries()) await other.put(`q/${each}/${String(nth).repeat(16)}`, '')
  let hasTurn = false
  const acquiring = kind === 'permit' ? client.semaphore('q', permits).acquire() : client.readWriteLock('q')[kind]()
  void acquiring.then(() => (hasTurn = true))
  await cluster.advance(500)
  expect(hasTurn).toBe(false)
  await other.delete(`q/${ahead[0]}/${'0'.repeat(16)}`)
  await acquiring
})

test('a permit is granted beside keys of the application, but not if its own key was deleted', async () => {
  const world = await recordedClient()
  await world.other.put('q/report', '')
  await JOBS.permit(world.client, 'q')
  world.intercept = ({ what, request }) =>
    what === 'txn' ? world.other.deleteRange({ prefix: 'q/' }).then(() => world.forward(request)) : undefined
  expect(await codeOf(world.client.semaphore('q', 5).acquire())).toBe('LEASE_NOT_FOUND not-applied')
})

test.each([1, 5, 256])('%i concurrent jobs that reuse their slots run in every period', async (jobs) => {
  const world = await recordedClient()
  for (let period = 0; period < 9; period++) {
    const run = (nth) => world.client.runOnce(`job${nth}`, period % 4, () => {}, { rememberMs: 3_000 })
    expect(await Promise.all(times(jobs, run))).toEqual(times(jobs, () => true))
    await world.cluster.advance(2_000)
  }
  expect(await world.other.count('cron/')).toBe(2 * jobs)
})

test('no function starts after another one of its batch has closed the client', async () => {
  const world = await recordedClient()
  await world.client.delete('opens the session')
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => vi.restoreAllMocks())
  const body = () => (void world.client.close(), 'ran')
  const calls = Promise.all(times(3, (nth) => codeOf(world.client.withLock(`l${nth}`, body))))
  expect(await world.settle(calls)).toEqual(['ran', 'CLOSED not-applied', 'CLOSED not-applied'])
  expect(await holdersOf(world, 3)).toHaveLength(1)
})

test('a permit lists its queue if the count is denied, and retries if it is unavailable', async () => {
  const world = await recordedClient()
  world.intercept = ({ what, request }) =>
    what === 'txn' ? problemResponse('PERMISSION_DENIED', 403)(request) : undefined
  await world.settle(JOBS.permit(world.client, 'q'))
  world.intercept = ({ what, request }) => (what === 'txn' ? silence(request) : undefined)
  await world.settle(JOBS.permit(world.client, 'q'))
  expect(world.sizesOf('kv')).toHaveLength(2)
})

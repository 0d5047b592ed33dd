// The time of a test cluster: real time, `advance`, and the test's fake timers.
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { VirtualClock } from '../../src/testing/virtual-clock.ts'
import { testCluster } from '../../src/testing/index.ts'
import { waitFor } from '../support/wait-for.ts'

afterEach(() => vi.useRealTimers())

test('keys expire after their TTL, and not before', async () => {
  await using cluster = await testCluster()
  const client = cluster.client()
  await client.put('code', '1234', { ttlMs: 600_000 })
  await cluster.advance('9m')
  expect(await client.get('code')).toBeDefined()
  await cluster.advance('2m')
  expect(await client.get('code')).toBeUndefined()
})

test.each([10_000, 3_600_000])('thousands of keys with a TTL of %i ms are gone a second after it', async (ttlMs) => {
  await using cluster = await testCluster({ seed: 1 })
  const client = cluster.client()
  await Promise.all(Array.from({ length: 3_000 }, (_, nth) => client.put(`logins/${nth}`, '', { ttlMs })))
  await cluster.advance(ttlMs + 1_000)
  expect(await client.count()).toBe(0)
})

test('a lease stays alive for an hour, and expires when its client is isolated', async () => {
  await using cluster = await testCluster()
  const [service, reader] = [cluster.client(), cluster.client()]
  const lease = await service.lease({ ttlMs: 10_000 })
  await service.put('services/a', 'up', { lease })
  await cluster.advance('1h')
  expect(lease.signal.aborted).toBe(false)
  expect(await reader.get('services/a')).toBeDefined()
  await cluster.isolate(service)
  await cluster.advance('15s')
  expect(lease.signal.aborted).toBe(true)
  expect(await reader.get('services/a')).toBeUndefined()
})

test.each(['all nodes run', 'a node is down'])('skips the idle time of a week in which %s', async (state) => {
  await using cluster = await testCluster({ seed: 1 })
  const [holder, reader] = [cluster.client(), cluster.client()]
  const held = [
    await holder.lock('cron'),
    await reader.lease({ ttlMs: 1_000 }),
    await holder.lease({ ttlMs: 3_600_000 }),
  ]
  const mirror = reader.mirror('')
  await mirror.ready
  if (state === 'a node is down') await cluster.kill('leader')
  await holder.put('report', 'x', { ttlMs: 7 * 86_400_000 })
  const before = await reader.status()

  await cluster.advance(7 * 86_400_000 - 1_000)
  expect(mirror.get('report')).toBeDefined()
  await cluster.advance('2s')
  expect(mirror.get('report')).toBeUndefined()
  expect(held.map(({ signal }) => signal.aborted)).toEqual([false, false, false])
  const after = await reader.status()
  expect(after.term).toBe(before.term)
  // Sending every keep-alive would take about two million log entries.
  expect(after.commitIndex - before.commitIndex).toBeLessThan(500)
})

test('a long advance hands over the lock of an isolated client on time', async () => {
  vi.useFakeTimers()
  await using cluster = await testCluster({ seed: 1 })
  const [holder, waiter] = [cluster.client(), cluster.client()]
  const lost = await holder.lock('cron', { ttlMs: 60_000 })
  const startMs = Date.now()
  const acquired = waiter.lock('cron').then((lock) => ({ lock, afterMs: Date.now() - startMs }))
  await cluster.settled()
  await cluster.isolate(holder)
  await cluster.advance('6h')
  const { lock, afterMs } = await acquired
  expect(afterMs).toBeGreaterThanOrEqual(59_000)
  expect(afterMs).toBeLessThan(65_000)
  expect([lost.signal.aborted, lock.signal.aborted]).toEqual([true, false])
})

test('advances the fake timers of the test without skipping any', async () => {
  vi.useFakeTimers()
  await using cluster = await testCluster()
  const client = cluster.client()
  const startedMs = Date.now()
  let renewals = 0
  const renewal = setInterval(() => {
    renewals++
    void client.put('alive', String(renewals), { ttlMs: 15_000 })
  }, 10_000)
  await cluster.advance('10s')
  const watch = client.watch({ key: 'alive' })
  const ends = []
  void (async () => {
    for await (const event of watch) if (event.kind === 'delete') ends.push(event)
  })()
  await cluster.advance('1h')
  expect(renewals).toBe(361)
  expect(ends).toEqual([])
  expect(Date.now() - startedMs).toBe(3_610_000)
  clearInterval(renewal)
  await cluster.advance('20s')
  expect(ends).toHaveLength(1)
})

test.each([
  ['no field', () => undefined],
  ['another container', (timers) => ({ heap: Object.values(timers) })],
  ['other due times', (timers) => Object.values(timers).map(({ callAt }) => ({ dueAt: callAt }))],
])('skips no timer of a clock whose private timers have %s', async (_, disguise) => {
  vi.useFakeTimers()
  const { clock } = setTimeout
  setTimeout.clock = new Proxy(clock, {
    get: (_clock, name) => (name === 'timers' ? disguise(clock.timers ?? {}) : clock[name]),
  })
  await using cluster = await testCluster({ nodes: 1, realTime: false })
  const client = cluster.client()
  const poll = () => setTimeout(() => void client.add('polls').then(poll), 30)
  poll()
  await cluster.advance('3s')
  expect((await client.get('polls')).text()).toBe('100')
})

test('works while timers and microtasks are faked', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'setImmediate', 'setInterval', 'queueMicrotask', 'performance', 'Date'] })
  await using cluster = await testCluster()
  const client = cluster.client()
  await client.put('a', '1')
  await cluster.kill('leader')
  await client.put('a', '2')
  expect((await client.get('a')).text()).toBe('2')
})

test('follows real time, except while the process is blocked', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  const client = cluster.client()
  await client.put('short', 'x', { ttlMs: 300 })
  await client.put('long', 'x', { ttlMs: 1_500 })
  const endMs = performance.now() + 2_000
  while (performance.now() < endMs);
  expect(await client.get('long')).toBeDefined()
  await waitFor(async () => expect(await client.get('short')).toBeUndefined())
})

test('rejects invalid durations', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  for (const wrong of ['soon', '5 parsecs', '', -1, NaN, undefined])
    await expect(cluster.advance(wrong), String(wrong)).rejects.toThrow(TypeError)
})

test('skips idle time while a client has an event listener, and reports a failover', async () => {
  await using cluster = await testCluster({ seed: 1 })
  const leaders: (string | undefined)[] = []
  const client = cluster.client().on('leader', ({ name }) => leaders.push(name))
  // Without skipping, this would take 2.6 million polls.
  await cluster.advance('30d')
  await client.get('a')
  await cluster.kill('leader')
  await cluster.advance('10s')
  expect(leaders.at(-1)).toBe(cluster.leader)
  await cluster.isolate(client)
  await cluster.advance('10s')
  expect(client.isConnected).toBe(false)
})

test('closing the cluster interrupts an advance', async () => {
  await using cluster = await testCluster({ seed: 1 })
  // A slow node prevents skipping.
  cluster.slow('follower', '1ms')
  cluster.client().on('leader', () => {})
  const advancing = cluster.advance('30d')
  await cluster.close()
  await expect(advancing).resolves.toBeUndefined()
})

test('rejects a duration without a unit', async () => {
  await using cluster = await testCluster({ nodes: 1 })
  await expect(cluster.advance('30' as never)).rejects.toThrow('"30" is not a valid duration')
})

test.each([1, 3])('skipped time is no stall, so %d nodes pass a year in a few steps', async (nodes) => {
  await using cluster = await testCluster({ nodes, seed: 1, realTime: false })
  const client = cluster.client()
  await client.put('plan', 'trial', { ttlMs: 20 * 86_400_000 })
  const lock = await client.lock('job')
  const settled = vi.spyOn(VirtualClock.prototype, 'settled')
  onTestFinished(() => settled.mockRestore())
  for (let month = 0; month < 12; month++) await cluster.advance('30d')
  expect(settled.mock.calls.length).toBeLessThan(2_000)
  expect([await client.get('plan'), lock.signal.aborted]).toEqual([undefined, false])
})

test('shows its clock, which moves only with advance unless it follows real time', async () => {
  await using cluster = await testCluster({ seed: 1, realTime: false })
  const { now } = cluster
  const startMs = now()
  expect(new Date(startMs).toISOString()).toMatch(/^2026-12-01T00:00:/)
  const store = await cluster.createStore('other')
  const createdMs = now()
  await cluster.client().put('a', '1')
  expect(now()).toBe(createdMs)
  await cluster.advance('1h')
  expect([now(), store.now()]).toEqual([createdMs + 3_600_000, createdMs + 3_600_000])
  await cluster.advance(0.25)
  expect(Number.isInteger(now())).toBe(true)
})

const CLOCKS = {
  'real timers': () => {},
  'fake timers': () => vi.useFakeTimers(),
  'its clock as Date.now': (cluster) => {
    const dateNow = vi.spyOn(Date, 'now').mockImplementation(cluster.now)
    onTestFinished(() => dateNow.mockRestore())
  },
}

test.each([1, 3].flatMap((nodes) => Object.keys(CLOCKS).map((clock) => [nodes, clock])))(
  'a cluster of %d with %s skips a month in a few steps, expires its keys, and keeps working',
  async (nodes, clock) => {
    const DAY_MS = 86_400_000
    await using cluster = await testCluster({ nodes, seed: 1 })
    CLOCKS[clock](cluster)
    const client = cluster.client()
    for (const days of [1, 30, 31]) await client.put(`days/${days}`, '', { ttlMs: days * DAY_MS })
    const [lock, mirror] = [await client.lock('job'), client.mirror('days/')]
    await mirror.ready
    const settled = vi.spyOn(VirtualClock.prototype, 'settled')
    onTestFinished(() => settled.mockRestore())
    const startMs = cluster.now()

    await cluster.advance(30 * DAY_MS + 1_000)
    expect(settled.mock.calls.length).toBeLessThan(500)
    expect(Math.floor((cluster.now() - startMs) / DAY_MS)).toBe(30)
    expect([await client.get('days/1'), await client.get('days/30')]).toEqual([undefined, undefined])
    expect((await client.get('days/31')).ttlMs / DAY_MS).toBeCloseTo(1)
    await client.put('days/new', 'x')
    await cluster.settled()
    expect([mirror.get('days/30'), mirror.get('days/new')?.text()]).toEqual([undefined, 'x'])
    expect(lock.signal.aborted).toBe(false)
  },
)

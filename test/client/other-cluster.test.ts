// Tests clients whose endpoints lead to an unrelated cluster, while their own is down.
import { expect, onTestFinished, test, vi } from 'vitest'
import { memoryPorts } from '../../src/client/connection/memory-endpoints.ts'
import { Client } from '../../src/client/index.ts'
import { testCluster } from '../../src/testing/index.ts'
import { renameStores } from '../support/store-identity.ts'

const NODES = ['n1', 'n2', 'n3']
const EXPLAINED = expect.stringMatching(/belongs to another cluster.*restart the application/)

async function start() {
  const cluster = await testCluster({ seed: expect.getState().currentTestName, realTime: false })
  onTestFinished(() => cluster.close())
  const other = await cluster.createStore('other')
  const renamed = renameStores((store) => store.replace('other', 'main'))
  onTestFinished(() => renamed[Symbol.dispose]())

  /** Advances the time until the call has settled, and returns its value or its error. */
  async function outcomeOf(call) {
    const settled = vi.fn()
    call.then(settled, settled)
    for (let ms = 0; ms < 60_000 && settled.mock.calls.length === 0; ms += 250) await cluster.advance(250)
    expect(settled).toHaveBeenCalled()
    return settled.mock.calls[0][0]
  }

  /** Returns a client that its own cluster has served. `proxy` may change its requests. */
  async function connect(options = {}, proxy = (request) => request) {
    const endpoints = [...cluster.endpoints, other.endpoints[0]]
    const { transport: direct, ...ports } = memoryPorts(endpoints, {})
    const transport = {
      send: (request) => direct.send(proxy(request)),
      stream: (request) => direct.stream(proxy(request)),
      close: () => direct.close(),
    }
    const client = new Client({ endpoints, readFrom: 'first', ...options }, { ...ports, transport })
    await outcomeOf(client.get('key'))
    return client
  }

  async function forAll(method) {
    for (const name of NODES) await cluster[method](name)
  }

  const stranger = new Client({ endpoints: other.endpoints })
  const revisionOfOther = async () => (await outcomeOf(stranger.page({ prefix: '' }))).revision
  return { cluster, other, connect, outcomeOf, forAll, revisionOfOther }
}

const CALLS = [
  (client) => client.get('key'),
  (client) => client.get('key', { consistency: 'stale' }),
  (client) => client.put('key', '2'),
  (client) => client.count({ prefix: '' }),
  (client) => client.deleteRange({ prefix: 'k' }),
  (client) => client.transaction(async (tx) => tx.put('key', String(await tx.get('key')))),
  (client) => client.lease({ ttlMs: 5_000 }),
  (client) => client.lock('free', { waitMs: 0 }),
  (client) => client.scan({ prefix: '' })[Symbol.asyncIterator]().next(),
  (client) => client.watch({ prefix: '' }).next(),
  (client) => client.cluster(),
]

test.for([true, false])('calls fail, say why, and change nothing, with sessions: %s', async (sessions) => {
  const { connect, outcomeOf, forAll, revisionOfOther } = await start()
  const clients = [await connect({ sessions }), await connect({ sessions })]
  await outcomeOf(clients[0].put('key', '1'))
  const before = await revisionOfOther()
  await forAll('kill')
  for (const client of clients) {
    const errors = await outcomeOf(Promise.all(CALLS.map((call) => call(client).catch((error) => error))))
    for (const [at, error] of errors.entries())
      expect(error, String(CALLS[at])).toMatchObject({ message: EXPLAINED, outcome: 'not-applied', retryable: true })
  }
  expect(await revisionOfOther()).toBe(before)
})

test('long-lived objects keep their state, report the cause, and continue when their cluster returns', async () => {
  const { cluster, connect, outcomeOf, forAll, revisionOfOther } = await start()
  const client = await connect()
  const onProblem = vi.fn()
  const LONG = { ttlMs: 120_000, onProblem() {} }
  await outcomeOf(client.put('app/n', '1'))
  const mirror = client.mirror('app/', { onProblem })
  const settings = await outcomeOf(client.settings('app/', { n: 0 }, { onProblem }))
  const event = client.watch({ key: 'app/n', revision: client.lastRevision + 1, onProblem }).next()
  const [lock, released] = await outcomeOf(Promise.all([client.lock('job', LONG), client.lock('other job', LONG)]))
  await outcomeOf(Promise.all([mirror.ready, client.keepRegistered('me', '', LONG).ready]))
  const before = await revisionOfOther()
  await forAll('kill')
  // The other cluster rejects these as it would a lost fence.
  for (const call of [client.put('fenced', '', { fence: lock }), released.release()].map(outcomeOf))
    expect(await call).toMatchObject({ message: EXPLAINED, retryable: true })
  await cluster.advance('45s')
  expect(onProblem.mock.calls.map(([{ cause }]) => cause.message)).toEqual([EXPLAINED, EXPLAINED, EXPLAINED])
  expect([mirror.size, mirror.isCurrent, settings.values.n]).toEqual([1, false, 1])
  await forAll('restart')
  await outcomeOf(client.put('app/n', '2', { fence: lock }))
  expect((await outcomeOf(event)).value.kind).toBe('put')
  await outcomeOf(Promise.all([mirror.refresh(), settings.refresh()]))
  expect([mirror.get('app/n').text(), settings.values.n, await revisionOfOther()]).toEqual(['2', 2, before])
})

test('a mirror that has already reported an outage also reports the other cluster, once', async () => {
  const { cluster, other, connect, outcomeOf, forAll } = await start()
  let isReused = false
  const client = await connect({}, (request) =>
    isReused || request.endpoint !== other.endpoints[0] ? request : { ...request, endpoint: cluster.endpoints[0] },
  )
  const causes = []
  await outcomeOf(client.mirror('app/', { onProblem: ({ cause }) => causes.push(cause.message) }).ready)
  await forAll('kill')
  await cluster.advance('10s')
  isReused = true
  await cluster.advance('30s')
  expect(causes).toEqual([expect.not.stringContaining('another cluster'), EXPLAINED])
})

test('if a proxy removes the request header, reads still fail, and the outcome of a write is unknown', async () => {
  const { connect, outcomeOf, forAll } = await start()
  const client = await connect({ sessions: false }, (request) => {
    const headers = { ...request.headers }
    delete headers['quorate-store']
    return { ...request, headers }
  })
  await forAll('kill')
  expect(await outcomeOf(client.get('key'))).toMatchObject({ message: EXPLAINED })
  expect(await outcomeOf(client.put('key', ''))).toMatchObject({ message: EXPLAINED, outcome: 'unknown' })
})

test('the status of a named endpoint is returned, but the client does not move there', async () => {
  const { other, connect, outcomeOf, forAll } = await start()
  const client = await connect()
  await forAll('kill')
  expect(await outcomeOf(client.status(other.endpoints[0]))).toMatchObject({ name: 'other.n1' })
  expect(await outcomeOf(client.get('key'))).toMatchObject({ message: EXPLAINED })
})

test("the client of the store main stays with its parent's cluster, even before its first call", async () => {
  const { connect, outcomeOf, forAll } = await start()
  const main = await outcomeOf((await connect()).store('main'))
  await forAll('kill')
  expect(await outcomeOf(main.get('key'))).toMatchObject({ message: EXPLAINED })
})

test('the client of a store asks main about a new ID, also on a connection that was not verified', async () => {
  const { cluster, outcomeOf } = await start()
  await cluster.createStore('orders')
  const orders = await outcomeOf(cluster.client().store('orders'))
  await outcomeOf(orders.put('key', '1'))
  using _ = renameStores((store) => store.replace(/^(orders .*).$/, '$1f'))
  expect(await outcomeOf(orders.get('key'))).toMatchObject({ message: EXPLAINED })
})

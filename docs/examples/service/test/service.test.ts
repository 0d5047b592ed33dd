// Tests the service in normal operation, at shutdown and during faults.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { setUp } from './setup.ts'

await test('a valid setting applies without a restart, and an invalid one is ignored', async (t) => {
  const { cluster, start } = await setUp(t)
  const a = await start('a')
  assert.equal((await a.get('/greet/Ada')).message, 'Hello, Ada!')

  const operator = cluster.client()
  await operator.put('greeter/settings/uppercase', 'true')
  await operator.put('greeter/settings/uppercase', 'maybe')
  await cluster.settled()
  assert.equal((await a.get('/greet/Ada')).message, 'HELLO, ADA!')
})

await test('the daily job runs on one instance, and again on the next day', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2027-03-01') })
  const { cluster, start } = await setUp(t)
  const summary = () => cluster.client().getJson('greeter/summary')
  await start('a')
  await start('b')
  assert.deepEqual(await summary(), { day: '2027-03-01', by: 'a' })

  t.mock.timers.setTime(Date.parse('2027-03-02'))
  await start('c')
  assert.deepEqual(await summary(), { day: '2027-03-02', by: 'c' })
})

await test('an instance that stops leaves the registry and hands over the job immediately', async (t) => {
  const { cluster, start } = await setUp(t)
  const a = await start('a')
  const b = await start('b')
  assert.deepEqual((await b.get('/instances')).urls, [a.url, b.url])
  assert.equal((await b.get('/report')).by, 'a')

  assert.equal(await a.stop(), true)
  await cluster.settled()
  assert.deepEqual((await b.get('/instances')).urls, [b.url])
  assert.equal((await b.get('/report')).by, 'b')
})

await test('an instance that stops responds to a request in progress, and closes its connection', async (t) => {
  const { cluster, start, finish } = await setUp(t)
  const a = await start('a')
  await cluster.isolate(a.client)
  const pending = fetch(`${a.url}/report`)
  await once(a.app.server, 'request')

  await finish(a.stop())
  const response = await pending
  assert.equal(response.status, 503)
  assert.equal(response.headers.get('connection'), 'close')
})

await test('a partitioned instance loses the job, and registers again when it reconnects', async (t) => {
  const { cluster, start } = await setUp(t)
  const a = await start('a')
  const b = await start('b')

  await cluster.isolate(a.client)
  await cluster.advance('30s')
  assert.deepEqual((await b.get('/instances')).urls, [b.url])
  assert.equal((await b.get('/report')).by, 'b')

  await cluster.heal()
  await cluster.advance('30s')
  assert.deepEqual((await b.get('/instances')).urls, [a.url, b.url])
})

await test('instances serve, stop and start during an outage', async (t) => {
  const { cluster, start, finish } = await setUp(t)
  await cluster.client().put('greeter/settings/greeting', 'Hi')
  const a = await start('a')

  await cluster.kill('n1')
  await cluster.kill('n2')
  await cluster.advance('20s')
  assert.equal((await a.get('/greet/Ada')).message, 'Hi, Ada!')
  assert.equal((await a.get('/health')).status, 'degraded')
  assert.equal((await finish(a.app.inject('/report'))).statusCode, 503)

  await finish(a.stop())
  const b = await start('b')
  assert.equal((await b.get('/greet/Ada')).message, 'Hello, Ada!')
  assert.equal((await finish(b.app.inject('/instances'))).statusCode, 503)

  await cluster.restart('n1')
  await cluster.advance('1m')
  assert.equal((await b.get('/greet/Ada')).message, 'Hi, Ada!')
  assert.equal((await b.get('/health')).status, 'ok')
  assert.equal((await b.get('/report')).by, 'b')
})

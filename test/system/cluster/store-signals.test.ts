// Tests that SIGHUP and the shutdown delay reach both `main` and the stores of a machine.
import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Client } from 'undici'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { until } from '../../support/real-cluster.ts'
import { call, StoreCluster } from '../../support/store-cluster.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-signals-'))
let cluster
let store
beforeAll(async () => {
  const flags = ['--audit-file', join(directory, 'audit.log'), '--shutdown-delay', '8s']
  cluster = await StoreCluster.start({ nodes: 1, flags })
  store = await cluster.createStore('orders', { on: ['n1'] })
})
afterAll(async () => {
  await cluster.close()
  rmSync(directory, { recursive: true })
})

it('SIGHUP reopens the audit files, and stops no process', async () => {
  const files = ['audit.log', 'audit.orders.log'].map((name) => join(directory, name))
  const children = cluster.children()
  for (const file of files) renameSync(file, `${file}.old`)
  cluster.machine('n1').signal('SIGHUP')
  await until('both files exist again', () => files.every((file) => existsSync(file)))
  await cluster.put(store, 'n1', 'a', '1')
  expect(cluster.children()).toEqual(children)
})

const put = async (client) => {
  const { statusCode, headers, body } = await client.request({ method: 'PUT', path: '/v1/kv/b', body: '1' })
  await body.dump()
  return `${statusCode} ${headers.connection}`
}

it('during the shutdown delay, readiness fails, and requests succeed but close their connections', async () => {
  const machine = cluster.machine('n1')
  const urls = [machine.url, cluster.url(store, 'n1')]
  const clients = urls.map((url) => new Client(url))
  expect(await Promise.all(clients.map(put))).toEqual(['201 keep-alive', '201 keep-alive'])

  // The connection of a watch is reused when the watch ends.
  clients.push(new Client(machine.url))
  const watch = await clients[2].request({ method: 'GET', path: '/v1/watch?prefix=b' })
  expect(watch.statusCode).toBe(200)

  machine.signal('SIGTERM')
  await watch.body.text()
  for (const url of urls)
    await until('readiness fails', async () => (await call('GET', `${url}/readyz`)).status === 503)
  expect(await Promise.all(clients.map(put))).toEqual(Array(3).fill('200 close'))
  expect(await Promise.all(clients.map(put))).toEqual(Array(3).fill('200 close'))
  expect((await call('GET', `${machine.url}/livez`)).status).toBe(200)
  expect(await machine.exit()).toBe(0)
  expect(cluster.children()).toEqual([])
})

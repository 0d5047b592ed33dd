// Tests the client behind a gateway that serves the store under a path.
import { expect, test } from 'vitest'
import { openGateway } from '../support/gateway.ts'
import { ModelCluster } from './model-cluster.ts'

test('calls, watches and locks work through a gateway path', async () => {
  await using cluster = await ModelCluster.start()
  await using proxy = await openGateway(cluster.endpoints[0]!)
  for (const sessions of [true, false]) {
    await using client = cluster.client({ endpoints: `${proxy.url}/store/`, sessions })
    expect(client.endpoints).toEqual([`${proxy.url}/store`])
    await client.put('a/../b', 'v')
    expect((await client.get('a/../b'))!.text()).toBe('v')
    expect(await client.count({ prefix: 'a/' })).toBe(1)
    expect((await client.status(`${proxy.url}/store`)).name).toBe('n1')
    await using watcher = client.watch({ initial: true })
    expect((await watcher.next()).value).toMatchObject({ kind: 'put', key: 'a/../b' })
    await (await client.lock('deploy')).release()
  }
  await using beside = cluster.client({ endpoints: proxy.url, timeoutMs: 500 })
  await expect(beside.get('a')).rejects.toMatchObject({ code: 'UNEXPECTED_ANSWER' })
})

test('a gateway may hide the names of nodes, but a response without any header of a node does not count', async () => {
  await using cluster = await ModelCluster.start()
  const add = { then: [{ add: { key: 'orders', by: 1 } }] }
  const names = ['quorate-node', 'quorate-leader']
  await using hiding = await openGateway(cluster.endpoints[0]!, names)
  await using client = cluster.client({ endpoints: `${hiding.url}/store` })
  await client.txnDocument(add)
  await client.auth.change({ roles: { web: { grants: [] } } })
  expect((await client.get('orders'))!.text()).toBe('1')
  await using anonymous = await openGateway(cluster.endpoints[0]!, [...names, 'quorate-revision'])
  await using other = cluster.client({ endpoints: `${anonymous.url}/store`, timeoutMs: 500 })
  await expect(other.txnDocument(add)).rejects.toMatchObject({ outcome: 'unknown' })
})

// An embedded node as a member of a cluster that has additional stores.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { startNode } from '../../../src/index.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

let cluster
beforeAll(async () => {
  cluster = await StoreCluster.start({ nodes: 1 })
  await cluster.succeed('PUT', '/v1/stores/orders', { on: ['n1'] })
  await cluster.succeed('PUT', '/v1/stores/events', { on: ['n1'], shards: 2 })
})
afterAll(() => cluster.close())

test.each(['main', 'worker'])(
  'a client in the %s thread opens only main, and names the alternative',
  async (thread) => {
    const { name, dataDir, args } = await cluster.newcomer(`in-${thread}`)
    const flag = (which) => args[args.indexOf(which) + 1]
    const settings = { 'peer-listen': flag('--peer-listen'), 'log-level': 'silent' }
    await using node = await startNode({ name, dataDir, thread, join: [flag('--join')], settings })
    const client = node.client({ timeoutMs: 60_000, followAdvertised: true })
    await client.put('thread', thread)
    const { members } = await client.cluster()
    expect(members.find((member) => member.name === name).url, 'it has no listen option').toBeNull()
    const main = await client.store('main')
    expect((await main.get('thread')).text()).toBe(thread)

    for (const opener of [client, main]) {
      for (const [method, store] of [
        ['store', 'orders'],
        ['store', 'events.1'],
        ['shards', 'events'],
      ])
        await expect(opener[method](store)).rejects.toMatchObject({
          code: 'BAD_PARAMETER',
          message: expect.stringContaining(`use new Client({ endpoints }).${method}('${store}')`),
        })
      await expect(opener.store('none')).rejects.toMatchObject({ code: 'STORE_NOT_FOUND' })
      // Each endpoint leads to a node of its own.
      const statuses = await Promise.all(opener.endpoints.map((url) => opener.status(url)))
      expect(new Set(statuses.map((status) => status.name)).size).toBe(statuses.length)
    }
  },
)

// The current client with a node of the last release, and that release's client with a current node.
import { dirname, join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Client } from '../../../src/client/index.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { LOCAL, RealCluster } from '../../support/real-cluster.ts'
import { LAST_RELEASE, unpackRelease } from '../../support/releases.ts'

async function expectToWork(ClientClass, bin) {
  const cluster = await RealCluster.start({ bin, nodes: 1 })
  onTestFinished(() => cluster.close())
  const client = new ClientClass({ endpoints: cluster.urls, timeoutMs: 60_000 })
  onTestFinished(() => client.close())
  await client.put('shop/stock', '10')
  await client.transaction(async (tx) => tx.put('shop/stock', `${(await tx.get('shop/stock')).text() - 1}`))
  const lease = await client.lease({ ttlMs: 60_000 })
  await client.withLock('job', (fence) => client.put('shop/online', 'yes', { lease, fence }))
  await lease.revoke()
  const events = []
  for await (const { kind, keyText } of client.watch({ prefix: 'shop/', revision: 1 }))
    if (events.push(`${kind} ${keyText}`) === 4) break
  expect(events).toEqual(['put shop/stock', 'put shop/stock', 'put shop/online', 'delete shop/online'])
  expect((await client.get('shop/stock')).text()).toBe('9')
}

test(`the client works with a node of ${LAST_RELEASE}`, async () => {
  await expectToWork(Client, await unpackRelease(LAST_RELEASE, directoryWith()))
})

test(`the client of ${LAST_RELEASE} works with a current node`, async () => {
  const dist = dirname(dirname(await unpackRelease(LAST_RELEASE, directoryWith())))
  await expectToWork((await import(join(dist, 'bundle/client.js'))).Client, LOCAL)
})

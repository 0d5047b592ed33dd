// The main calls of the client and the CLI work behind proxies that remove the names of nodes, as the manual allows.
import { join } from 'node:path'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { Client, op } from '../../src/client/index.ts'
import { directoryWith } from '../mapreduce/temp-directory.ts'
import { openGateway } from '../support/gateway.ts'
import { LOCAL, RealCluster } from '../support/real-cluster.ts'
import { run } from './data-harness.ts'

let cluster

beforeAll(async () => {
  cluster = await RealCluster.start({ bin: LOCAL })
  return () => cluster.close()
})

test.each(['quorate-node quorate-leader', 'quorate-node', 'quorate-leader'])('without %s', async (hidden) => {
  const proxies = await Promise.all(cluster.urls.map((url) => openGateway(url, hidden.split(' '))))
  onTestFinished(() => Promise.all(proxies.map((proxy) => proxy[Symbol.asyncDispose]())))
  const endpoints = proxies.map(({ url }) => `${url}/store`)
  await using client = new Client({ endpoints, followAdvertised: false, timeoutMs: 60_000 })
  await client.deleteRange({ prefix: 'app/' })
  await using settings = await client.settings('app/', { port: 1 })
  await client.put('app/port', '2')
  await client.txn().then(op.add('app/count', 1)).commit()
  await client.transaction(async (tx) => tx.put('app/copy', (await tx.get('app/count')).text()))
  await settings.refresh()
  expect([settings.values.port, (await client.get('app/copy')).text(), await client.count('app/')]).toEqual([2, '1', 3])
  expect(await client.runOnce('job', hidden, (fence) => client.put('fenced', '', { fence }))).toBe(true)
  await (await client.semaphore('pool', 1).acquire()).release()
  await (await client.election('boss').campaign('a')).resign()
  await (await client.lease({ ttlMs: 60_000 })).revoke()
  expect((await client.cluster()).members).toHaveLength(3)
  let backupBytes = 0
  for await (const chunk of client.backup()) backupBytes += chunk.length
  expect(backupBytes).toBeGreaterThan(100)

  const directory = directoryWith()
  for (const command of [
    'put app/name shop',
    'get app/name',
    'get --prefix app/',
    'log app/name',
    `export --output ${join(directory, 'keys')}`,
    `import ${join(directory, 'keys')}`,
    'del app/name',
    `backup ${join(directory, 'backup')}`,
    'status',
    'member list',
    'locks',
    'clients',
    'upgrade status',
    'transfer-leader',
  ]) {
    const { exitCode, stderr } = await run([...command.split(' '), '--endpoints', endpoints.join(), '--timeout', '60s'])
    expect(exitCode, `${command}: ${stderr}`).toBe(0)
  }
})

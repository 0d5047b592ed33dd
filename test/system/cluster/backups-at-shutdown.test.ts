// Tests that scheduled backups have every acknowledged write after an orderly stop, and that they cannot prevent one.
import { readdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { KEYS, MockS3, REGION } from '../../backup/schedule/mock-s3.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { run } from '../../cli/data-harness.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'
import { StoreCluster } from '../../support/store-cluster.ts'

let cluster
afterEach(() => cluster.close())

const stop = async (node) => expect(await node.stop('SIGTERM')).toBe(0)

const hasBase = (nodes) =>
  until('there is a base backup', async () => {
    const all = await Promise.all(nodes.map((node) => node.status()))
    return all.some((status) => typeof status?.backup?.baseAgeMs === 'number')
  })

it.each(['together', 'one by one'])('three nodes that stop %s archive every write', async (order) => {
  const backups = temporaryDirectory()
  cluster = await RealCluster.start({ nodes: 3, flags: ['--backup-to', backups, '--backup-log-every', '1h'] })
  await hasBase(cluster.nodes)
  let keys = 0
  const write = async (nodes) => {
    for (const node of nodes)
      for (const last = keys + 5; keys < last; keys++)
        await until('the write succeeds', async () => (await node.http('PUT', `/v1/kv/${keys}`, '')).status < 300)
  }
  if (order === 'together') {
    await write(cluster.nodes)
    await Promise.all(cluster.nodes.map(stop))
  } else {
    // The writer goes first, and the others acknowledge more writes.
    const all = await Promise.all(cluster.nodes.map((node) => node.status()))
    const writer = cluster.nodes[all.findIndex(({ backup }) => typeof backup?.baseAgeMs === 'number')]
    const others = cluster.nodes.filter((node) => node !== writer)
    await stop(writer)
    await write(others)
    for (const node of others) await stop(node)
  }
  const target = ['--data-dir', join(temporaryDirectory(), 'n1'), '--name', 'n1', '--copy', '--json']
  expect(JSON.parse((await run(['restore', backups, ...target])).stdout)).toMatchObject({ keys, warnings: [] })
  for (const { output } of cluster.nodes) expect(output).not.toContain('could not add its last writes')
})

it('a node that stops before its first base backup, or after a purge, writes that backup', async () => {
  const backups = temporaryDirectory()
  const flags = ['--backup-to', backups, '--backup-log-every', '1h']
  cluster = await RealCluster.create({ nodes: 1, flags })
  const [node] = cluster.nodes
  for (const keys of [1, 2, 3]) {
    await node.start().ready()
    await node.http('PUT', `/v1/kv/${keys}`, '')
    if (keys === 2) expect((await run(['purge', '1', '--endpoints', node.url])).exitCode ?? 0).toBe(0)
    await stop(node)
    const target = ['--data-dir', join(temporaryDirectory(), 'n1'), '--name', 'n1', '--copy', '--json']
    expect(JSON.parse((await run(['restore', backups, ...target])).stdout)).toMatchObject({ keys })
  }
})

it('a destination that does not respond makes the stop fail, but does not prevent it', async () => {
  const mock = await MockS3.start()
  mock.encryption = 'AES256'
  const place = ['--backup-to', 's3://backups/q', '--backup-endpoint', mock.endpoint, '--backup-sse', 'AES256']
  cluster = await RealCluster.create({ nodes: 1, flags: [...place, '--backup-region', REGION] })
  const [node] = cluster.nodes
  const { accessKeyId, secretAccessKey, sessionToken } = KEYS
  const env = {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_SESSION_TOKEN: sessionToken,
  }
  await node.start([], env).ready()
  await hasBase([node])
  mock.faults.shift = () => () => 'served'
  await node.http('PUT', '/v1/kv/a', '')
  expect(await node.stop('SIGTERM')).toBe(1)
  expect(node.output).toContain('could not add its last writes to the backups: the destination did not store')
})

it('a store that cannot archive its last writes makes the stop of its machine fail', async () => {
  const backups = temporaryDirectory()
  cluster = await StoreCluster.start({ nodes: 1, flags: ['--backup-to', backups, '--backup-log-every', '1h'] })
  const node = cluster.machine('n1')
  await hasBase([node])
  const ofMain = readdirSync(backups)
  const orders = await cluster.createStore('orders', { on: ['n1'] })
  await cluster.waitFor('orders', ({ backup }) => typeof backup?.baseAgeMs === 'number')
  await cluster.put(orders, 'n1', 'a', '')
  const directory = join(
    backups,
    readdirSync(backups).find((name) => !ofMain.includes(name)),
  )
  renameSync(directory, `${directory}.away`)
  writeFileSync(directory, '')
  expect(await node.stop('SIGTERM')).toBe(1)
  expect(node.output).toContain('the node of the store orders exited with code 1')
})

// Tests that scheduled backups have every acknowledged write after an orderly stop, and that they cannot prevent one.
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { KEYS, MockS3, REGION } from '../../backup/schedule/mock-s3.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { run } from '../../cli/data-harness.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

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

it('a destination that does not respond is reported, and the node still stops in order', async () => {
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
  await stop(node)
  expect(node.output).toContain('could not add its last writes to the backups: the destination did not respond')
})

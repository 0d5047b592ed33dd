// Tests scheduled backups end to end: killing a node during a backup, losing all disks, and restoring.
import { readdirSync } from 'node:fs'
import { rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { Archive } from '../../../src/backup/schedule/archive.ts'
import { S3Backend } from '../../../src/backup/s3/s3-backend.ts'
import { KEYS, MockS3, REGION } from '../../backup/schedule/mock-s3.ts'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'

const URL = 's3://backups/of-a-test'
const ENVIRONMENT = {
  AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
  AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
  AWS_SESSION_TOKEN: KEYS.sessionToken,
  AWS_REGION: REGION,
}

const quorate = (...args) => run(process.execPath, [BIN, ...args], { env: { ...process.env, ...ENVIRONMENT } })

let cluster
afterEach(() => cluster.close())

it('a killed node leaves no partial backup, and a cluster that lost its disks is restored only on request', async () => {
  const mock = await MockS3.start()
  const keyFile = join(temporaryDirectory(), 'key')
  await writeFile(keyFile, 'a key of at least 16 bytes')
  const key = ['--key-file', keyFile]
  const place = ['--backup-to', URL, '--backup-endpoint', mock.endpoint, '--backup-key-file', keyFile]
  const flags = [...place, '--backup-log-every', '1s']
  cluster = await RealCluster.create({ nodes: 1, flags })
  const [node] = cluster.nodes
  const archive = new Archive(
    new S3Backend({ url: URL, region: REGION, endpoint: mock.endpoint, keys: KEYS }),
    undefined,
  )
  const start = (...extra) => node.start(extra, ENVIRONMENT)

  // The first chunk of the first backup is stored, but its response never arrives.
  let isStalled = false
  mock.faults.shift = () => (request, response) => {
    if (isStalled || !/\/base-.*\/0000(\?|$)/.test(request.url)) return
    isStalled = true
    response.end = () => {}
  }
  await start().ready()
  await until('the node writes a backup', () => isStalled)
  await node.stop()
  expect(await archive.clusters()).toEqual([expect.stringMatching(/^[0-9a-f]{16}-[0-9a-f]{16}$/)])
  const [name] = await archive.clusters()
  expect(await archive.bases(name)).toEqual([])

  await start().ready()
  await until('there is a whole backup', async () => (await archive.bases(name)).length === 1)
  await node.http('PUT', '/v1/kv/after', 'the backup')
  const writtenAtMs = Date.now()
  const status = await until('the write is in the backups', async () => {
    const askedAtMs = Date.now()
    const found = await node.status()
    return askedAtMs - (found?.backup?.logAgeMs ?? Infinity) > writtenAtMs && found
  })
  expect(status.backup.baseAgeMs).toBeGreaterThan(0)

  await node.stop()
  await rm(node.dataDir, { recursive: true })
  expect(await start().exit()).toBe(1)
  expect(node.output).toContain('quorate restore s3://backups/of-a-test')

  const bucket = [URL, '--backup-endpoint', mock.endpoint]
  const first = ['--data-dir', node.dataDir, '--name', 'n1', '--dead', 'n1']
  const restored = await quorate('restore', ...bucket, ...key, ...first, '--json')
  expect(JSON.parse(restored.stdout)).toMatchObject({ keys: 1, reached: { revision: status.revision } })
  await start().ready()
  expect((await node.http('GET', '/v1/kv/after')).text).toBe('the backup')
  // The new cluster writes its own backups alongside the old ones.
  await until('the new cluster is backed up', async () => {
    const clusters = await archive.clusters()
    return clusters.length === 2 && (await Promise.all(clusters.map((id) => archive.bases(id)))).flat().length === 2
  })
  await quorate('backup', ...bucket, ...key, '--endpoints', node.url)
  // Without the key.
  const { clusters } = JSON.parse((await quorate('backup', 'list', ...bucket, '--json')).stdout)
  expect(clusters.map(({ bases }) => bases.length).toSorted()).toEqual([1, 2])
  expect((await quorate('backup', 'verify', ...bucket, ...key)).stdout).toMatch(
    /^all \d+ backups and log segments are intact\n$/,
  )
  const target = ['--data-dir', `${node.dataDir}.copy`, '--name', 'copy', '--copy', ...key]
  await expect(quorate('restore', ...bucket, ...target)).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining(`choose one with --cluster ${clusters[0].cluster} or ${clusters[1].cluster}`),
  })
  const { stdout } = await quorate('restore', ...bucket, ...target, '--cluster', name, '--revision', '1')
  expect(stdout).toMatch(/^reached revision 1, written .*\nrestored 0 keys into /)

  await node.stop()
  await rm(node.dataDir, { recursive: true })
  await start('--found-empty').ready()
  expect((await node.http('GET', '/v1/kv/after')).status).toBe(404)
})

it('a node that has moved and lost its disk does not bootstrap an empty cluster', async () => {
  cluster = await RealCluster.create({ nodes: 1 })
  const [node] = cluster.nodes
  await node.start().ready()
  await node.stop('SIGTERM')
  const peer = node.args[node.args.indexOf('--peer-listen') + 1].replace('127.0.0.1', '127.0.0.2')
  const moved = ['--peer-listen', peer, '--initial-cluster', `n1=${peer}`, '--backup-to', temporaryDirectory()]
  await node.start(moved).ready()
  await until('the moved node is backed up', async () => typeof (await node.status())?.backup?.baseAgeMs === 'number')
  await node.stop()
  await rm(node.dataDir, { recursive: true })
  expect(await node.start(moved).exit()).toBe(1)
  expect(node.output).toContain('has backups of an earlier cluster')
  await node.start([...moved, '--cluster-token', 'another']).ready()
})

it('a hung backup drive blocks neither requests nor shutdown', async () => {
  const place = temporaryDirectory()
  cluster = await RealCluster.create({ nodes: 1, flags: ['--backup-to', place, '--backup-log-every', '1s'] })
  const [node] = cluster.nodes
  await node.start().ready()
  const logAgeMs = async () => (await node.status())?.backup?.logAgeMs ?? undefined
  await until('the backups are complete', async () => (await logAgeMs()) !== undefined)
  // A write to it blocks until there is a reader.
  const partial = join(place, readdirSync(place)[0], 'n1.partial')
  await until('the pipe is in place', async () => {
    await run('mkfifo', [partial]).catch(() => {})
    return (await stat(partial).catch(() => undefined))?.isFIFO()
  })
  await node.http('PUT', '/v1/kv/a', 'b')
  await until('the piece is late', async () => (await logAgeMs()) > 3_000)
  expect((await node.http('GET', '/v1/kv/a')).text).toBe('b')
  expect(await node.stop('SIGTERM')).toBe(1)
  expect(node.output).toContain('could not add its last writes to the backups')
})

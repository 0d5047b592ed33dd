// Follows "Rollbacks and clones" in docs/operations/backups.md on real nodes.
import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { contentOf, temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { run } from '../../cli/data-harness.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

let cluster
afterEach(() => cluster.close())

const onAll = (action) => Promise.all(cluster.nodes.map(action))
const start = (backups) => onAll((node) => node.start(['--backup-to', backups]).ready())
const stop = () => onAll((node) => node.stop('SIGKILL'))
const conflicts = () => onAll((node) => until('it has a conflict', async () => (await node.status())?.backup?.conflict))

const put = (value) =>
  until('the write succeeds', async () => {
    const { status, headers } = await cluster.nodes[0].http('PUT', '/v1/kv/owner', value)
    return status < 300 && Number(headers['quorate-revision'])
  })

const archived = (backups, revision) =>
  until('the write is archived', async () => {
    const { clusters } = JSON.parse(String((await run(['backup', 'list', backups, '--json'])).stdout))
    return clusters[0]?.end?.revision >= revision
  })

it('all nodes report the conflict, also after a restart, until they get a new destination', async () => {
  const [old, fresh, work] = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
  cluster = await RealCluster.create({ nodes: 3, flags: ['--backup-log-every', '1s'] })
  await start(old)
  await archived(old, await put('before'))
  await stop()
  for (const { dataDir, name } of cluster.nodes) cpSync(dataDir, join(work, name), { recursive: true })
  await start(old)
  await archived(old, await put('discarded'))
  await stop()
  for (const { dataDir, name } of cluster.nodes) {
    rmSync(dataDir, { recursive: true })
    cpSync(join(work, name), dataDir, { recursive: true })
  }
  const files = readdirSync(old, { recursive: true })

  await start(old)
  const proofs = await conflicts()
  const revision = await put('after')
  expect(readdirSync(old, { recursive: true })).toEqual(files)
  const doctor = await run(['doctor', '--endpoints', cluster.urls.join()])
  expect(doctor.exitCode).toBe(1)
  expect(String(doctor.stdout)).toMatch(/backups have stopped.*--backup-to.*another\s+copy's\s+data/s)
  for (const { text } of await onAll((node) => node.http('GET', '/metrics'))) {
    // This is the condition of the alert QuorateBackupUnknown.
    expect(text).toMatch(/^quorate_backup_last_success_timestamp_seconds\S* 0$/m)
    expect(text).toMatch(/^quorate_backup_failing\S* 1$/m)
  }

  await onAll(({ dataDir }) => until('it is saved', () => existsSync(join(dataDir, 'groups/0/backup-conflict'))))
  await stop()
  // No node could find the proof again.
  rmSync(join(old, readdirSync(old)[0]), { recursive: true })
  await start(old)
  expect(await conflicts()).toEqual(proofs)

  for (const node of cluster.nodes) {
    await node.stop('SIGTERM')
    await node.start(['--backup-to', fresh]).ready()
  }
  await archived(fresh, revision)
  expect(readdirSync(old)).toEqual([])
  await run(['restore', fresh, '--data-dir', join(work, 'copy'), '--name=copy', '--copy'])
  expect(await contentOf(join(work, 'copy'))).toEqual({ owner: 'after' })
}, 300_000)

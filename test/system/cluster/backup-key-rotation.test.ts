// Follows the steps of "Change the key" in docs/operations/backups.md on three real nodes.
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { contentOf, temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { run } from '../../cli/data-harness.ts'
import { RealCluster, until } from '../../support/real-cluster.ts'

const keyFlags = (keys) => keys.flatMap((file) => ['--key-file', file])

const put = (node, value) =>
  until('the write succeeds', async () => {
    const { status } = await node.http('PUT', '/v1/kv/config', value)
    return status < 300 && (await node.status())?.revision
  })

let cluster
afterEach(() => cluster.close())

it('after a rolling change of the key, the new key restores the newest state, and both restore an earlier one', async () => {
  const [backups, work] = [temporaryDirectory(), temporaryDirectory()]
  const [oldKey, newKey] = ['old.key', 'new.key'].map((name) => join(work, name))
  for (const file of [oldKey, newKey]) writeFileSync(file, randomBytes(32))
  const verify = (...keys) => run(['backup', 'verify', backups, '--all-stores', ...keyFlags(keys)])
  const isVerified = async (...keys) => ((await verify(...keys)).exitCode ?? 0) === 0
  const restore = async (name, keys, ...args) => {
    const destination = ['--data-dir', join(work, name), '--name=copy', '--copy']
    expect((await run(['restore', backups, ...destination, ...keyFlags(keys), ...args])).stderr).toBe('')
    return await contentOf(join(work, name))
  }
  cluster = await RealCluster.create({ nodes: 3, flags: ['--backup-to', backups, '--backup-log-every', '1s'] })
  const archived = (revision) =>
    until(
      'the write is archived',
      async () => {
        const { clusters } = JSON.parse(String((await run(['backup', 'list', backups, '--json'])).stdout))
        return clusters[0]?.end?.revision >= revision
      },
      500,
    )

  await Promise.all(cluster.nodes.map((node) => node.start(['--backup-key-file', oldKey]).ready()))
  await until('there is a base backup', () => isVerified(oldKey), 500)
  const before = await put(cluster.nodes[0], 'before')
  await archived(before)
  expect(await isVerified(newKey)).toBe(false)

  // Step 1. It includes the leader and the node that writes the backups.
  for (const node of cluster.nodes) {
    await node.stop('SIGTERM')
    await node.start(['--backup-key-file', newKey]).ready()
    await put(node, node.name)
  }
  // Step 2.
  await until('the new key suffices', () => isVerified(newKey), 500)
  await archived(await put(cluster.nodes[0], 'after'))
  expect(await restore('newest', [newKey])).toEqual({ config: 'after' })
  // Step 3.
  expect((await verify(newKey)).stderr).toMatch(/^warning: .* not checked\. .* the key that was used to back up n\d/)
  expect(await verify(oldKey, newKey)).toMatchObject({ stderr: '', exitCode: undefined })
  expect(await restore('earlier', [oldKey, newKey], '--revision', `${before}`)).toEqual({ config: 'before' })
}, 300_000)

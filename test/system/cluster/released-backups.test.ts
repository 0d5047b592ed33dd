// The backups of every release can be restored and continued. Release 0.1.0 had none.
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'
import {
  clusterVersionOf,
  contentOf,
  LAST_RELEASE,
  RELEASES,
  savedContent,
  unpackData,
  unpackRelease,
} from '../../support/releases.ts'

async function quorate(...args) {
  const { stdout, stderr, exitCode = 0 } = await run(args)
  expect(exitCode, stderr).toBe(0)
  return String(stdout)
}

async function start(options) {
  const cluster = await RealCluster.start({ bin: LOCAL, ...options })
  onTestFinished(() => cluster.close())
  return cluster.nodes[0]
}

describe.each(RELEASES.slice(1))('release %s', (release) => {
  async function unpack() {
    const folder = join(directoryWith(), 'saved')
    const options = await unpackData(release, 'backed-up', folder)
    return { folder, options, backups: join(folder, 'backups'), key: join(folder, 'example-only.key') }
  }

  it.each([
    ['manual.backup', 'one-killed'],
    ['backups', 'backed-up'],
  ])('has %s that restore the keys and their history', async (source, content) => {
    const { folder, key } = await unpack()
    const dataDir = join(folder, 'restored')
    const keyFlags = source === 'backups' ? ['--key-file', key] : []
    await quorate('restore', join(folder, source), ...keyFlags, '--data-dir', dataDir, '--name', 'n1', '--copy')
    const node = await start({ nodes: 1, dataDir: () => dataDir, flags: ['--history-age', '8760h'] })
    const { now, history } = await savedContent(release, content)
    const read = async (path) => JSON.parse((await node.http('GET', path)).text, withoutTimes)
    expect(await read('/v1/kv')).toMatchObject({ entries: now.entries })
    expect(await read('/v1/cluster')).toMatchObject({ clusterVersion: clusterVersionOf(release) })
    if (history !== undefined) expect((await read('/v1/history?key=noted')).changes).toEqual(history[1])
  })

  it('has scheduled backups that an upgraded node continues', async () => {
    const { options, backups, key } = await unpack()
    const list = async () => JSON.parse(await quorate('backup', 'list', backups, '--json')).clusters
    const [before] = await list()
    const flags = ['--backup-to', backups, '--backup-key-file', key, '--backup-log-every', '1s']
    const node = await start({ ...options, flags: [...options.flags, ...flags, '--backup-keep', '3650d'] })
    const saved = await savedContent(release, 'backed-up')
    expect(await contentOf(node, saved)).toEqual(saved)

    const revision = Number((await node.http('PUT', '/v1/kv/upgraded', 'x')).headers['quorate-revision'])
    await until('the write is archived', async () => (await list())[0].end?.revision >= revision)
    expect(await list()).toMatchObject([{ bases: expect.arrayContaining(before.bases) }])
    await quorate('backup', 'verify', backups, '--key-file', key)
  })
})

it.each([
  ['backed-up', 'manual.backup', []],
  ['one-killed', 'n1', ['--accept-loss']],
])(`a cluster that is restored from %s/%s can return to ${LAST_RELEASE}`, async (name, source, flags) => {
  const folder = join(directoryWith(), 'saved')
  await unpackData(LAST_RELEASE, name, folder)
  const dataDir = join(folder, 'restored')
  await quorate('restore', join(folder, source), ...flags, '--data-dir', dataDir, '--name', 'n1', '--copy')
  const node = await start({ nodes: 1, dataDir: () => dataDir })
  await node.stop()

  node.bin = await unpackRelease(LAST_RELEASE, directoryWith())
  await node.start().ready()
  const { now } = await savedContent(LAST_RELEASE, 'one-killed')
  expect(JSON.parse((await node.http('GET', '/v1/kv')).text, withoutTimes)).toMatchObject({ entries: now.entries })
  expect((await node.http('PUT', '/v1/kv/returned', 'x')).status).toBe(201)
})

const withoutTimes = (name, value) => (name === 'ttlMs' ? undefined : value)

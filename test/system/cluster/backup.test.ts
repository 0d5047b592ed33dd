// Backs up a live cluster and restores new clusters from it, using the CLI as an operator would.
import { createReadStream } from 'node:fs'
import { readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { afterEach, expect, it } from 'vitest'
import { readBackup, writeBackup } from '../../../src/backup/format/frames.ts'
import { Client } from '../../../src/client/index.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'
import { WriteLoad } from '../../support/write-load.ts'

let cluster
afterEach(() => cluster.close())

const quorate = (...args) => run(process.execPath, [BIN, ...args])
const outcome = (running) =>
  running.then(
    ({ stdout }) => ({ code: 0, text: stdout }),
    ({ code, stderr }) => ({ code, text: stderr }),
  )

const peerOf = (node) => node.args[node.args.indexOf('--peer-listen') + 1]

/** `at` is an offset, or a string to find in the file. */
async function flipBit(file, at) {
  const bytes = await readFile(file)
  bytes[typeof at === 'string' ? bytes.indexOf(at) : at] ^= 1
  await writeFile(file, bytes)
}

/** Restores a single-node cluster in the directory of n1. The other nodes start with empty directories. */
async function restore(source, ...flags) {
  const [n1, ...others] = cluster.nodes
  await Promise.all(cluster.nodes.map((node) => node.stop()))
  for (const node of cluster.nodes)
    if (node.dataDir !== source) await rm(node.dataDir, { recursive: true, force: true })
  const target = ['--data-dir', n1.dataDir, '--name', n1.name, '--peer-advertise', peerOf(n1)]
  const restored = await quorate('restore', source, ...target, ...flags, '--json')
  await n1.start().ready()
  for (const node of others) node.start()
  return JSON.parse(restored.stdout)
}

const digestOf = async (node) => JSON.parse((await node.http('GET', '/v1/digest')).text).digest

it('a backup contains all acknowledged writes, and restores a whole cluster', async () => {
  cluster = await RealCluster.start()
  const file = `${cluster.nodes[0].dataDir}.backup`
  const load = new WriteLoad(cluster.urls, 4)
  await until('there are writes', () => load.acknowledgedCount > 200)
  await using client = new Client({ endpoints: cluster.urls })
  await client.put('before', 'the backup')
  await quorate('backup', file, '--endpoints', cluster.nodes[2].url)
  await client.put('after', 'the backup')
  await load.stop()

  expect(await outcome(quorate('restore', file, '--data-dir', `${file}.new`, '--name', 'n1'))).toMatchObject({
    code: 1,
    text: expect.stringContaining('is still running'),
  })
  const { revision } = await restore(file, '--dead', 'n1,n2,n3')
  expect((await client.get('before')).text()).toBe('the backup')
  expect(await client.get('after')).toBeUndefined()
  // The two empty nodes have joined as voters.
  await until('all three are voters', async () => {
    const { members } = await client.cluster()
    return members.length === 3 && members.every(({ kind }) => kind === 'voter')
  })
  await cluster.converged()
  const digests = await Promise.all(cluster.nodes.map(digestOf))
  expect(new Set(digests).size).toBe(1)

  const again = await restore(file, '--dead', 'n1,n2,n3')
  expect(again.revision).toBeGreaterThan(revision + 1_000)
})

const storeOfFirstWrite = (node) =>
  until('a write succeeds', async () => {
    const response = await fetch(`${node.url}/v1/kv/a`, { method: 'PUT', body: 'x' }).catch(() => undefined)
    await response?.text()
    return response?.ok && response.headers.get('quorate-store')
  })

it('a new cluster has its instance id before its first write', async () => {
  cluster = await RealCluster.create({ nodes: 3 })
  const stores = await Promise.all(cluster.nodes.map((node) => storeOfFirstWrite(node.start())))
  expect([...new Set(stores)]).toEqual([expect.stringMatching(/^main [\da-f]{16}$/)])
})

it('caches and locks notice that a cluster was restored', async () => {
  cluster = await RealCluster.start({ nodes: 1 })
  const [node] = cluster.nodes
  await using client = new Client({ endpoints: cluster.urls })
  await client.put('web/a', 'old')
  await client.put('web/b', 'stays')
  const lease = await client.lease({ ttlMs: 60_000 })
  await client.put('leased', 'x', { lease })
  const file = `${node.dataDir}.backup`
  await quorate('backup', file, '--endpoints', node.url)

  await client.put('web/a', 'new')
  await client.put('web/c', 'lost')
  const mirror = client.mirror('web/')
  await mirror.ready
  const lock = await client.lock('job')
  expect(mirror.get('web/a').text()).toBe('new')

  await restore(file, '--dead', 'n1')
  await until('the mirror has what was restored', () => mirror.get('web/a')?.text() === 'old' && !mirror.has('web/c'))
  expect(mirror.get('web/b').text()).toBe('stays')
  // The client has seen the restored cluster, so its next write opens a new session.
  await expect(client.put('work', 'late')).resolves.toMatchObject({ created: true })
  await expect(client.put('work', 'late', { fence: lock })).rejects.toMatchObject({ code: 'PRECONDITION_FAILED' })
  const next = await client.lock('job')
  expect(next.token).toBeGreaterThan(lock.token)
  await next.release()
  expect((await client.leaseInfo(lease.id)).ttlMs).toBe(60_000)
  await mirror.close()
})

it('one of three directories is enough to recover everything that its node had', async () => {
  cluster = await RealCluster.start()
  await using client = new Client({ endpoints: cluster.urls })
  for (let at = 0; at < 50; at++) await client.put(`key/${at}`, String(at))
  await cluster.converged()
  const [, , n3] = cluster.nodes

  const target = ['--data-dir', `${n3.dataDir}.new`, '--name', 'n1']
  expect((await outcome(quorate('recover', n3.dataDir))).code).not.toBe(0)
  await n3.stop()
  for (const command of [
    ['recover', n3.dataDir],
    ['restore', n3.dataDir, ...target, '--dead', 'n1,n2,n3', '--accept-loss'],
  ])
    expect(await outcome(quorate(...command))).toMatchObject({
      code: 1,
      text: expect.stringMatching(/is still running: n1 \(.*\), n2 \(.*\) can be reached/),
    })
  const [n1, n2] = cluster.nodes
  // These two need a stored state. A node that is killed this early may have the entries only in its log.
  expect(await Promise.all([n1.stop('SIGTERM'), n2.stop('SIGTERM')])).toEqual([0, 0])
  await flipBit(`${n1.dataDir}/groups/0/pointer`, 10)
  const [log] = await readdir(`${n2.dataDir}/groups/0/log`)
  await flipBit(`${n2.dataDir}/groups/0/log/${log}`, 'key/7')
  const { stdout } = await quorate('recover', ...cluster.nodes.map(({ dataDir }) => dataDir))
  expect(stdout).toMatch(/n2 .*log damaged/)
  expect(stdout).toMatch(/n1 .*distrusted/)
  expect(stdout).toMatch(/quorate restore \S+n[23] .*--accept-loss/)
  const fromState = await quorate('restore', n2.dataDir, ...target, '--copy', '--accept-loss')
  expect(fromState.stderr).toContain('is damaged; the entries after')

  await rename(`${n2.dataDir}/groups/0/state`, `${n2.dataDir}/groups/0/state-distrusted`)
  const left = JSON.parse((await quorate('recover', n2.dataDir, n3.dataDir, '--json')).stdout)
  expect(left).toMatchObject({ best: n3.dataDir, damaged: [{ reason: expect.stringMatching(/has no state/) }] })

  const refused = await outcome(quorate('restore', n3.dataDir, ...target, '--copy'))
  expect(refused).toMatchObject({ code: 2, text: expect.stringContaining('--accept-loss') })
  const kept = n3.dataDir
  await restore(kept, '--dead', 'n1,n2,n3', '--accept-loss')
  for (let at = 0; at < 50; at++) expect((await client.get(`key/${at}`)).text()).toBe(String(at))
})

it('a corrupt backup is rejected before anything is written', async () => {
  cluster = await RealCluster.start({ nodes: 1 })
  const [node] = cluster.nodes
  const file = `${node.dataDir}.backup`
  await quorate('backup', file, '--endpoints', node.url)
  await flipBit(file, Math.floor((await stat(file)).size / 2))
  const restoring = ['restore', file, '--data-dir', `${file}.new`, '--name', 'n1', '--copy']
  for (const command of [['backup', 'verify', file], restoring])
    expect(await outcome(quorate(...command))).toMatchObject({ code: 1, text: expect.stringContaining('damaged') })
  await expect(readFile(`${file}.new/identity`)).rejects.toMatchObject({ code: 'ENOENT' })

  // A backup of a state that was itself corrupt.
  await quorate('backup', file, '--endpoints', node.url)
  const { preamble, parts } = await readBackup(createReadStream(file), undefined)
  const wrong = writeBackup({ ...preamble, digest: '0123456789abcdef' }, parts, undefined)
  await writeFile(`${file}.wrong`, wrong)
  await rename(`${file}.wrong`, file)
  expect(await outcome(quorate('backup', 'verify', file, '--quick'))).toMatchObject({ code: 0 })
  for (const command of [['backup', 'verify', file], restoring])
    expect(await outcome(quorate(...command))).toMatchObject({
      code: 1,
      text: expect.stringContaining('damaged before it was saved'),
    })
  await expect(readdir(`${file}.new`)).rejects.toMatchObject({ code: 'ENOENT' })
})

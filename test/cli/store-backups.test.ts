// Tests how `backup list`, `backup verify` and `restore` tell stores apart, what `restore --store` rejects, and
// how it waits.
import { cpSync, createReadStream, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { readBackup, writeBackup } from '../../src/backup/format/frames.ts'
import { Archive } from '../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../src/backup/schedule/directory-backend.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
import { readRecord } from '../../src/stores/store-directory.ts'
import { json as respond, ScriptedCluster } from '../support/scripted-node.ts'
import { run } from './data-harness.ts'

/** A machine whose name looks like a member of the store `orders`. */
const MACHINE = 'orders.n1'
const root = mkdtempSync(join(tmpdir(), 'quorate-store-backups-'))
const [dataDir, place, fresh] = ['machine', 'place', 'fresh'].map((name) => join(root, name))
const fileOf = (store) => join(root, `${store}.backup`)
const copy = (name) => ['--copy', '--data-dir', join(root, name), '--name=copy']
const HERE = ['--data-dir', dataDir, '--name', MACHINE]
afterAll(() => rmSync(root, { recursive: true }))

beforeAll(async () => {
  const addresses = { listen: '127.0.0.1:0', 'peer-listen': '127.0.0.1:0', 'initial-cluster': `${MACHINE}=127.0.0.1:1` }
  const flags = { name: MACHINE, 'data-dir': dataDir, 'ballast-size': '0', ...addresses }
  const node = await startNode(loadConfig({ flags, env: {} }).config, pino({ level: 'silent' }))
  await run(['backup', fileOf('main'), '--endpoints', `http://127.0.0.1:${node.httpAddress.port}`])
  await node.close()
  mkdirSync(place)
  const archive = new Archive(new DirectoryBackend(place), undefined)
  for (const [at, store] of [undefined, 'orders', 'events.0', 'events.1'].entries()) {
    const open = async () => {
      const { preamble, parts } = await readBackup(createReadStream(fileOf('main')), undefined)
      return [{ ...preamble, store, clusterId: String(at).repeat(16) }, parts]
    }
    await archive.writeBase(...(await open()))
    if (store === 'events.1') {
      const [preamble, parts] = await open()
      await archive.writeBase({ ...preamble, store: 'twice', clusterId: 'a'.repeat(16), takenAtMs: 2_000 }, parts)
      const [, again] = await open()
      await archive.writeBase({ ...preamble, store: 'twice', clusterId: 'b'.repeat(16), takenAtMs: 1_000 }, again)
    }
    if (store !== undefined) await writeFile(fileOf(store), writeBackup(...(await open()), undefined))
  }
})

const json = async (...args) => JSON.parse(String((await run([...args, '--json'])).stdout))

it('list and verify select main, a store or all shards, and name the other stores', async () => {
  const listed = async (...args) => (await json('backup', 'list', place, ...args)).clusters.map(({ store }) => store)
  expect(await listed()).toEqual(['main'])
  expect(await listed('--store', 'orders')).toEqual(['orders'])
  expect(await listed('--store', 'events')).toEqual(['events.0', 'events.1'])
  expect(String((await run(['backup', 'list', place])).stdout)).toMatch(
    /^store main, cluster 0{16}[^]*: events\.0, events\.1, orders, twice\n$/,
  )
  const verified = await json('backup', 'verify', place, '--store', 'events', '--quick')
  expect(verified).toEqual({ ok: true, checked: 2, damaged: [], otherStores: ['main', 'orders', 'twice'] })
})

it('verify names each store and cluster, and list says which of several clusters has the latest backup', async () => {
  expect(String((await run(['backup', 'verify', place, '--store', 'orders', '--quick'])).stdout)).toMatch(
    /^store orders, cluster 1{16}\S*: can be restored up to \S+, revision \d+\nall 1 /,
  )
  expect((await run(['backup', 'list', place, '--store', 'twice'])).stderr).toMatch(
    /^note: of the 2 clusters of twice, a{16}\S* has the latest base backup\n$/,
  )
  expect((await run(['backup', 'list', place, '--store', 'events'])).stderr).toBe('')
})

it.each([
  [[], 'pass --copy instead'],
  [['--store', 'orders'], 'pass --from orders --copy without --store instead'],
])('a restore with %j states what --dead does to an unreachable original, and offers a copy', async (flags, offer) => {
  const { stderr } = await run(['restore', place, ...HERE, ...flags])
  expect(stderr).toMatch(
    new RegExp(`--dead .* stops them permanently .* staging or a drill, ${offer}. Never .* replace`),
  )
})

it('verify checks all stores on request, and misses a shard', async () => {
  expect(await json('backup', 'verify', place, '--all-stores', '--quick')).toEqual({
    ok: true,
    checked: 6,
    damaged: [],
  })
  const partial = join(root, 'partial')
  cpSync(place, partial, { recursive: true, filter: (path) => !path.includes('2'.repeat(16)) })
  for (const selection of ['--store=events', '--all-stores'])
    expect(await json('backup', 'verify', partial, selection, '--quick')).toMatchObject({
      ok: false,
      missing: ['store events.0 has no backups'],
    })
  expect(await json('backup', 'verify', partial, '--store=events.1', '--quick')).toMatchObject({ ok: true })
})

it.each(['events', 'events.0', 'events.1'])('verify accepts the intact backups of %s', async (store) => {
  expect(await json('backup', 'verify', place, '--store', store, '--quick')).toMatchObject({ ok: true })
})

it('verify of a directory with backup files suggests the file of the requested store', async () => {
  const directory = join(root, 'files')
  mkdirSync(directory)
  const names = [
    'n1-1.backup.tmp',
    'orders.n1-1.backup.tmp',
    'orders-eu.n1-1.backup',
    'orders.n1-2.backup',
    'z1-1.backup',
  ]
  for (const name of names) await writeFile(join(directory, name), '')
  const errorFor = async (store) => (await run(['backup', 'verify', directory, '--store', store])).stderr
  expect(await errorFor('main')).toContain(`such as ${join(directory, 'z1-1.backup')}`)
  expect(await errorFor('orders')).toContain(`such as ${join(directory, 'orders.n1-2.backup')}`)
  expect(await errorFor('events')).toMatch(/has no backups of store events\n/)
})

it('verify names the store of a file, and fails if it is not the expected one', async () => {
  expect(await json('backup', 'verify', fileOf('orders'), '--quick')).toMatchObject({ ok: true, store: 'orders' })
  expect(await run(['backup', 'verify', fileOf('main'), '--store', 'orders'])).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('is a backup of the store main, not orders'),
  })
})

it.each([
  [[fileOf('main'), '--store=orders', '--replace', ...HERE], 'belongs to the store main, not orders'],
  [[fileOf('events.0'), '--store=events.1', '--replace', ...HERE], 'pass --from events.0'],
  [[fileOf('orders'), '--copy', '--data-dir', fresh, '--name=n1'], 'To restore orders, pass --store orders'],
  [[place, '--store=events', '--replace', ...HERE], 'restore them one at a time, as in --store events.0'],
  [[place, '--store=users', '--replace', ...HERE], 'has no backups of store users; there are backups of other stores'],
  [
    [place, '--store=orders', '--replace', '--data-dir', dataDir, '--name=n1'],
    `belongs to the machine ${MACHINE}, not n1`,
  ],
  [[place, '--store=orders', '--replace', '--data-dir', fresh, '--name=n1'], 'is not the data directory of a machine'],
  [[place, '--store=orders', '--copy', ...HERE], 'cannot be combined with --copy'],
  [[place, '--store=orders', '--replace', '--dead=n1', ...HERE], 'either --dead or --replace'],
  [[place, '--replace', '--data-dir', fresh, '--name=n1'], '--replace requires --store'],
  [[place, '--wait', '--copy', '--data-dir', fresh, '--name=n1'], '--wait requires --store'],
  [[place, '--store=orders', '--replace', '--token-file=admin.token', ...HERE], '--token-file is used only by --wait'],
])('rejected restore %# writes nothing', async (args, message) => {
  expect((await run(['restore', ...args])).stderr).toContain(message)
  expect([existsSync(fresh), existsSync(join(dataDir, 'stores'))]).toEqual([false, false])
})

it('restores main from a shared place without --cluster, and another store as a copy with --from', async () => {
  expect(await json('restore', place, ...copy('a'))).toMatchObject({ store: 'main', keys: 0 })
  expect(await json('restore', place, '--from=orders', ...copy('b'))).toMatchObject({ store: 'main', keys: 0 })
})

describe('restore --wait', () => {
  const stores = join(dataDir, 'stores')
  const restoredIds = () => (existsSync(stores) ? readdirSync(stores) : [])
  const placement = { offset: 100, machines: [MACHINE], voters: null, leader: null, nodes: [], problems: [] }
  const OLD = { name: 'orders', id: 'old', phase: 'running', port: 7800, shards: 0, health: 'healthy', ...placement }

  /** Restores `orders` beside a scripted `main`, which reports the result of `storeAt` for the nth listing. */
  async function restore({ storeAt = () => OLD, machine = MACHINE, mode = 'off', file = fileOf('orders') }) {
    const cluster = await ScriptedCluster.start(['n1'])
    onTestFinished(async () => {
      await cluster[Symbol.asyncDispose]()
      rmSync(stores, { recursive: true, force: true })
    })
    const [main] = cluster.nodes
    const list = { self: { name: 'main', offset: 0 }, current: true, machines: [{ name: machine, available: true }] }
    let listings = 0
    main.step = (request, ...rest) => {
      const isList = request.url.startsWith('/v1/stores')
      const body = isList
        ? { ...list, stores: [storeAt(++listings)] }
        : { mode, account: '', tokenId: '', roles: [], grants: [] }
      respond(200, body)(request, ...rest)
    }
    const result = await run([
      'restore',
      file,
      '--store=orders',
      '--replace',
      '--wait',
      ...HERE,
      '--endpoints',
      main.url,
    ])
    return { ...result, listings }
  }

  it('is not satisfied by the healthy old store, nor by the new one until it is healthy', async () => {
    const { exitCode, stdout, stderr, listings } = await restore({
      storeAt: (nth) => (nth < 3 ? OLD : { ...OLD, id: restoredIds()[0], health: nth < 5 ? 'moving' : 'healthy' }),
    })
    expect([exitCode, listings, stderr]).toEqual([0, 5, ''])
    expect(String(stdout)).toMatch(/^restored 0 keys .*\norders: port \d+, on orders\.n1\n$/)
  })

  it('records the store that it replaces, and fails if the machine rejects the restore', async () => {
    const storeAt = () => ({ ...OLD, rejectedRestores: restoredIds(), problems: [`${restoredIds()[0]} was rejected`] })
    expect(await restore({ storeAt })).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('was rejected') })
    expect(await readRecord(dataDir, restoredIds()[0])).toMatchObject({ restored: { replaces: 'old' } })
  })

  it('fails if another restore replaces its store before that is healthy', async () => {
    const result = await restore({ storeAt: (nth) => (nth === 2 ? { ...OLD, id: restoredIds()[0] } : OLD) })
    expect(result).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('was replaced') })
  })

  it.each([
    [{ storeAt: () => ({ ...OLD, name: 'users' }) }, 3, 'there is no store orders to replace'],
    [{ storeAt: () => ({ ...OLD, name: 'orders.0' }) }, 2, 'orders is a set of shards'],
    [{ machine: 'n9' }, 3, `has no machine ${MACHINE}`],
    [{ mode: 'enforce' }, 1, 'restore it with --admin-token-file'],
    [{ file: fileOf('missing') }, 1, 'ENOENT'],
  ])('rejected restore %# leaves nothing behind', async (cluster, exitCode, message) => {
    expect(await restore(cluster)).toMatchObject({ exitCode, stderr: expect.stringContaining(message) })
    expect(restoredIds()).toEqual([])
  })
})

// Tests how `backup list`, `backup verify` and `restore` tell stores apart, and what `restore --store` rejects.
import { createReadStream, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { readBackup, writeBackup } from '../../src/backup/format/frames.ts'
import { Archive } from '../../src/backup/schedule/archive.ts'
import { DirectoryBackend } from '../../src/backup/schedule/directory-backend.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { startNode } from '../../src/server/start-node.ts'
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
    /^store main, cluster 0+-[^]*: events\.0, events\.1, orders\n$/,
  )
  const verified = await json('backup', 'verify', place, '--store', 'events', '--quick')
  expect(verified).toEqual({ ok: true, checked: 2, damaged: [], otherStores: ['main', 'orders'] })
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
])('rejected restore %# writes nothing', async (args, message) => {
  expect((await run(['restore', ...args])).stderr).toContain(message)
  expect([existsSync(fresh), existsSync(join(dataDir, 'stores'))]).toEqual([false, false])
})

it('restores main from a shared place without --cluster, and another store as a copy with --from', async () => {
  expect(await json('restore', place, ...copy('a'))).toMatchObject({ store: 'main', keys: 0 })
  expect(await json('restore', place, '--from=orders', ...copy('b'))).toMatchObject({ store: 'main', keys: 0 })
})

// Backs up and restores stores on real processes: after data loss, to roll them back, and beside a restored main.
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { temporaryDirectory } from '../../backup/schedule/test-source.ts'
import { BIN, until } from '../../support/real-cluster.ts'
import { run } from '../../support/releases.ts'
import { call, isSettled, StoreCluster } from '../../support/store-cluster.ts'

const TIMEOUT_MS = 240_000

const quorate = (...args) => run(process.execPath, [BIN, ...args.flat()])
const on = ({ name, dataDir }) => ['--data-dir', dataDir, '--name', name]

async function start(options) {
  const cluster = await StoreCluster.start(options)
  onTestFinished(() => cluster.close())
  return cluster
}

const keyUrl = (cluster, store) => `${cluster.url(store, 'n1')}/v1/kv/a`
const read = async (cluster, store, token) => (await call('GET', keyUrl(cluster, store), { token })).text

async function write(cluster, store, body) {
  expect((await call('PUT', keyUrl(cluster, store), { body })).status).toBeLessThan(300)
}

async function backUp(cluster, store) {
  const file = join(temporaryDirectory(), 'backup')
  await quorate('backup', file, '--store', store, '--endpoints', cluster.machine('n1').url)
  return file
}

/** Restores the store `orders`, and waits until the restored one runs on all its machines. */
async function restore(cluster, ...args) {
  const { stdout } = await quorate('restore', ...args, '--store', 'orders', '--json')
  const { id } = JSON.parse(stdout)
  await cluster.startAll()
  await cluster.waitFor('orders', (store) => store.id === id && isSettled(store))
  return await cluster.ready('orders')
}

const killAll = (cluster) => Promise.all(cluster.machines.map(({ name }) => cluster.kill(name)))
const removeStores = ({ dataDir }) => rm(join(dataDir, 'stores'), { recursive: true })

it(
  'a store that lost all its directories waits for a restore, and one that kept one is recovered from it',
  async () => {
    const cluster = await start()
    const [n1, n2, n3] = cluster.machines
    const orders = await cluster.createStore('orders')
    await write(cluster, orders, 'saved')
    const file = await backUp(cluster, 'orders')

    await killAll(cluster)
    await Promise.all(cluster.machines.map(removeStores))
    await cluster.startAll()
    await until('all nodes of the store wait', () =>
      cluster.machines.every(({ output }) => output.includes('waiting for a member of a running cluster')),
    )
    expect((await cluster.list()).stores).toMatchObject([{ health: 'unavailable' }])
    await expect(read(cluster, orders)).rejects.toThrow()
    await expect(quorate('restore', file, on(n2), '--store', 'orders')).rejects.toThrow(
      'confirm this with --dead n1,n2,n3',
    )
    expect(await restore(cluster, file, on(n2), '--dead', 'n1,n2,orders.n3')).toMatchObject({ offset: orders.offset })
    expect(await read(cluster, orders)).toBe('saved')

    await write(cluster, orders, 'not in any backup')
    await until(
      'n3 has the write',
      async () =>
        (await call('GET', `${cluster.url(orders, 'n3')}/v1/kv/a?consistency=stale`)).text === 'not in any backup',
    )
    await killAll(cluster)
    await Promise.all([n1, n2].map(removeStores))
    const { command, damaged } = JSON.parse(
      (await quorate('recover', n1.dataDir, n3.dataDir, '--store', 'orders', '--json')).stdout,
    )
    expect(damaged).toMatchObject([
      { path: n1.dataDir, reason: expect.stringContaining('has no data of the store orders') },
    ])

    const logged = [n1, n2].map(({ output }) => output.length)
    await cluster.startAll()
    const logs = () => [n1, n2].map(({ output }, at) => output.slice(logged[at]))
    // n3 joined just before it was killed. If it had not saved that its join was committed, the others keep waiting.
    await until(
      () => `the empty nodes have found the survivor; they logged ${logs().join('\n')}`,
      () => logs().every((log) => /: orders\.n\d \(pid|it is not a member yet/.test(log)),
    )
    await expect(quorate('restore', file, on(n1), '--store', 'orders', '--dead', 'n1,n2,n3')).rejects.toThrow(
      /still running: n3 \(\S+\) can be reached/,
    )
    await cluster.kill('n3')
    expect((await quorate('recover', n3.dataDir, '--store', 'orders')).stdout).toContain(command)
    await restore(cluster, command.replace('DATA_DIR_OF_n3', n3.dataDir).split(' ').slice(2))
    expect(await read(cluster, orders)).toBe('not in any backup')
  },
  TIMEOUT_MS,
)

it(
  'a healthy store is rolled back from scheduled backups that it shares with main',
  async () => {
    const backups = temporaryDirectory()
    const cluster = await start({ flags: ['--backup-to', backups, '--backup-log-every', '1s'] })
    const n1 = cluster.machine('n1')
    const orders = await cluster.createStore('orders')
    const list = async (...args) => JSON.parse((await quorate('backup', 'list', backups, '--json', args)).stdout)
    await write(cluster, orders, 'good')
    const { revision } = (await call('GET', `${cluster.url(orders, 'n1')}/v1/status`)).json
    await until(
      'the write is in the backups',
      async () => (await list('--store', 'orders')).clusters[0]?.end?.revision >= revision,
    )
    await until('main is in the backups', async () => (await list()).clusters[0]?.end)
    await write(cluster, orders, 'bad')
    expect(await list()).toMatchObject({ clusters: [{ store: 'main' }], otherStores: ['orders'] })

    const source = [backups, on(n1), '--revision', String(revision)]
    await expect(quorate('restore', ...source, '--store', 'orders', '--dead', 'n1,n2,n3')).rejects.toThrow(
      'pass --replace instead of --dead',
    )
    expect(await readdir(join(n1.dataDir, 'stores'))).toEqual([orders.id])
    await restore(cluster, ...source, '--replace')
    expect(await read(cluster, orders)).toBe('good')
    for (const { dataDir } of cluster.machines)
      expect(await readdir(join(dataDir, 'stores', orders.id))).toContainEqual(expect.stringMatching(/^previous-/))
  },
  TIMEOUT_MS,
)

it(
  'a restored main adopts the stores that survived, and a copy of it starts none',
  async () => {
    const cluster = await start()
    const n1 = cluster.machine('n1')
    const orders = await cluster.createStore('orders')
    const file = await backUp(cluster, 'main')
    await write(cluster, orders, 'after the backup')

    const copy = await StoreCluster.create({ nodes: 1 })
    onTestFinished(() => copy.close())
    await quorate('restore', file, on(copy.machine('n1')), '--copy')
    await copy.startAll()
    await copy.waitFor('orders', ({ health }) => health === 'unregistered')

    await killAll(cluster)
    for (const { dataDir } of cluster.machines)
      for (const name of await readdir(dataDir))
        if (name !== 'stores') await rm(join(dataDir, name), { recursive: true })
    const { stdout } = await quorate('restore', file, on(n1), '--dead', 'n1,n2,n3')
    expect(stdout).toMatch(/not included: orders\..*quorate store adopt/)
    await cluster.startAll()
    await cluster.waitFor('orders', ({ health, leader }) => health === 'unregistered' && leader !== null)
    await cluster.succeed('POST', '/v1/stores/orders/adopt')
    expect(await cluster.ready('orders')).toMatchObject({ id: orders.id, offset: orders.offset })
    expect(await read(cluster, orders)).toBe('after the backup')

    // The copy has been running during all of this.
    expect([copy.children(), existsSync(join(copy.machine('n1').dataDir, 'stores', orders.id))]).toEqual([[], false])
  },
  TIMEOUT_MS,
)

it(
  'clients reach a surviving store that is newer than its row in a restored main',
  async () => {
    const cluster = await start({ nodes: 1 })
    const n1 = cluster.machine('n1')
    const orders = await cluster.createStore('orders', { on: ['n1'] })
    const file = await backUp(cluster, 'main')
    await write(cluster, orders, 'kept')
    await restore(cluster, await backUp(cluster, 'orders'), on(n1), '--replace')
    await killAll(cluster)
    for (const name of await readdir(n1.dataDir))
      if (name !== 'stores') await rm(join(n1.dataDir, name), { recursive: true })
    await quorate('restore', file, on(n1), '--dead', 'n1')
    await cluster.startAll()
    await cluster.waitFor('orders', ({ health, leader }) => health === 'unregistered' && leader !== null)
    const get = await quorate('get', 'a', '--store', 'orders', '--endpoints', n1.url, '--timeout', '30s')
    expect(get.stdout).toBe('kept')
  },
  TIMEOUT_MS,
)

it(
  'a cluster that enforces accounts accepts a backup without accounts only with a new admin token',
  async () => {
    const open = await start({ nodes: 1 })
    await write(open, await open.createStore('orders', { on: ['n1'] }), 'secret')
    const file = await backUp(open, 'orders')
    await open.kill('n1')

    const [token, tokenFile] = [randomBytes(32).toString('hex'), join(temporaryDirectory(), 'token')]
    await writeFile(tokenFile, token)
    const cluster = await start({ nodes: 1, token, flags: ['--admin-token-file', tokenFile] })
    const orders = await cluster.createStore('orders', { on: ['n1'] })
    const source = [file, on(cluster.machine('n1')), '--replace']
    expect((await quorate('restore', ...source, '--store', 'orders')).stderr).toContain('does not enforce accounts')
    expect(await cluster.waitFor('orders', ({ problems }) => problems.length > 0)).toMatchObject({ id: orders.id })

    const { stderr } = await quorate('restore', ...source, '--store', 'orders').catch((error) => error)
    await rm(/has not taken effect yet.* delete (\S+)/.exec(stderr)[1], { recursive: true })
    await restore(cluster, ...source, '--admin-token-file', tokenFile)
    expect((await call('GET', keyUrl(cluster, orders))).status).toBe(401)
    expect(await read(cluster, orders, token)).toBe('secret')
  },
  TIMEOUT_MS,
)

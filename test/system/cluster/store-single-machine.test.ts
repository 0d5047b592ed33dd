// Adds stores to a single machine with the data of release 0.2.0: too few machines, and a disk that is full.
import { existsSync } from 'node:fs'
import { mkdtemp, rm, statfs, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../../src/api/cluster-version.ts'
import { BIN } from '../../support/real-cluster.ts'
import { unpackData } from '../../support/releases.ts'
import { callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

/** The highest value of `--space-reserve`. */
const RESERVE_BYTES = 1024 ** 4

let folder: string
let cluster: StoreCluster
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-store-upgrade-'))
  cluster = await StoreCluster.create(await unpackData('0.2.0', 'one-killed', join(folder, 'data')))
  await cluster.main.whole()
})
afterAll(async () => {
  await cluster?.close()
  await rm(folder, { recursive: true, force: true })
})

async function expectRejected(options, error): Promise<void> {
  const { url, dataDir } = cluster.machine('n1')
  expect((await callWhenAvailable('PUT', `${url}/v1/stores/orders`, { body: options })).json).toMatchObject(error)
  expect((await cluster.list()).stores).toEqual([])
  expect(existsSync(join(dataDir, 'stores'))).toBe(false)
}

it('with fewer than three machines, a store is created only on an explicit machine', async () => {
  await expectRejected({}, { code: 'CONFLICT', detail: expect.stringContaining('--on') })
  const store = await cluster.createStore('orders', { on: ['n1'] })
  // The rejected requests have used up no port. The store has the version of main, whose upgrade is not finished.
  expect(store).toMatchObject({ offset: 100, tolerance: 0, clusterVersion: CLUSTER_VERSION_MIN })
})

it('all stores on a full disk reject writes and serve reads', async (context) => {
  const { bavail, bsize } = await statfs(folder)
  context.skip(bavail * bsize >= RESERVE_BYTES, 'the free space exceeds the highest reserve')
  const stores = [{ offset: 0 }, await cluster.waitFor('orders'), await cluster.createStore('events', { on: ['n1'] })]
  for (const store of stores) await cluster.put(store, 'n1', 'kept', 'yes')
  expect(await cluster.machine('n1').stop('SIGTERM')).toBe(0)
  cluster.machine('n1').start(['--space-reserve', String(RESERVE_BYTES)])
  for (const store of stores) {
    const write = () => callWhenAvailable('PUT', `${cluster.url(store, 'n1')}/v1/kv/more`, { body: 'x' })
    await expect.poll(async () => (await write()).json).toMatchObject({ code: 'NO_SPACE' })
    expect(await cluster.get(store, 'n1', 'kept')).toBe('yes')
  }
  // Dropping a store frees space, so it must work on a full disk.
  await cluster.dropStore('events')
})

it("stores start if a process manager's launcher loads the executable, as PM2's does", async () => {
  const bin = join(folder, 'launcher.cjs')
  await writeFile(bin, `if (process.argv[2] !== 'serve') process.exit(1)\nrequire(${JSON.stringify(BIN)})\n`)
  const managed = await StoreCluster.start({ nodes: 1, bin })
  try {
    await managed.createStore('orders', { on: ['n1'] })
    await managed.ready('orders')
    expect((await managed.list()).stores).toMatchObject([{ name: 'orders', clusterVersion: CLUSTER_VERSION_MAX }])
  } finally {
    await managed.close()
  }
})

// Tests the upgrade of a cluster with stores from the last release, and the stores in each release's directories.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { CLUSTER_VERSION_MAX } from '../../../src/api/cluster-version.ts'
import { BIN } from '../../support/real-cluster.ts'
import {
  RELEASES,
  contentOf,
  LAST_RELEASE,
  run,
  savedContent,
  unpackData,
  unpackRelease,
} from '../../support/releases.ts'
import { callWhenAvailable, StoreCluster } from '../../support/store-cluster.ts'

const RELEASES_WITH_STORES = RELEASES.slice(RELEASES.indexOf('0.4.0'))

let folder: string
let cluster: StoreCluster
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-store-upgrade-'))
})
afterEach(() => cluster.close())
afterAll(() => rm(folder, { recursive: true, force: true }))

/** Restarts machines with another executable, and waits until all stores run again. */
async function replace(names: readonly string[], bin: string): Promise<void> {
  for (const machine of names.map((name) => cluster.machine(name))) {
    expect(await machine.stop('SIGTERM')).toBe(0)
    machine.bin = bin
  }
  await cluster.startAll()
  for (const store of (await cluster.list()).stores) await cluster.ready(store.name)
}

const versionOf = async (store): Promise<number> =>
  (await callWhenAvailable('GET', `${cluster.url(store, 'n1')}/v1/cluster`)).json.clusterVersion

it('stores keep their version, can roll back, and follow main', async () => {
  const oldBin = await unpackRelease(LAST_RELEASE, await mkdtemp(join(folder, 'package-')))
  cluster = await StoreCluster.start({ bin: oldBin })
  const orders = await cluster.createStore('orders')
  const single = await cluster.createStore('single', { on: ['n1'] })
  const oldVersion = await versionOf({ offset: 0 })
  const written: string[] = []
  const step = async (names: readonly string[], bin: string): Promise<void> => {
    await replace(names, bin)
    const key = `step/${written.length}`
    written.push(key)
    for (const store of [orders, single]) {
      await cluster.put(store, 'n2', key, 'x')
      expect(await versionOf(store)).toBe(oldVersion)
    }
  }

  await step(['n2'], BIN)
  // After the move, the store's only directory is one that this release created.
  await cluster.moveStore('single', 'n1', 'n2')
  await step(['n2'], oldBin)
  await step(['n1', 'n2', 'n3'], BIN)
  const events = await cluster.createStore('events')
  expect(await versionOf(events)).toBe(oldVersion)

  await run(process.execPath, [BIN, 'upgrade', 'finish', '--endpoints', cluster.machine('n1').url])
  expect(await versionOf(events)).toBe(CLUSTER_VERSION_MAX)
  for (const store of [orders, single]) {
    expect(await versionOf(store)).toBe(CLUSTER_VERSION_MAX)
    for (const key of written) expect(await cluster.get(store, 'n3', key)).toBe('x')
  }
})

it.each(RELEASES_WITH_STORES)('a store of release %s opens intact after kill -9', async (release) => {
  cluster = await StoreCluster.create(await unpackData(release, 'store-killed', join(folder, release)))
  await cluster.startAll()
  const url = cluster.url(await cluster.ready('orders'), 'n1')
  expect(await contentOf({ url })).toEqual(await savedContent(release, 'store-killed'))
})

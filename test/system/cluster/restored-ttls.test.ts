// After a restore, a timer has the time that it had left in the backup, and every interface reports that time.
/* oxlint-disable unicorn/no-thenable -- transactions have a member `then` */
import { rm } from 'node:fs/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Client, op } from '../../../src/client/index.ts'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { Client as EtcdClient } from '../../server/etcd/harness.ts'
import { LOCAL, RealCluster, until } from '../../support/real-cluster.ts'
import { unpackRelease } from '../../support/releases.ts'

const TTLS = { hour: 3_600_000, day: 86_400_000 }
/** More than etcd's API rounds away. */
const USED_MS = 3_000

async function quorate(...args) {
  const { stdout, stderr, exitCode = 0 } = await run(args)
  expect(exitCode, stderr).toBe(0)
  return String(stdout)
}

/** Returns the remaining TTLs at a time before the backup. */
async function backUpAndRestore(node, client) {
  const ttls = async () => Object.fromEntries((await client.page({})).entries.map(({ key, ttlMs }) => [key, ttlMs]))
  for (const [key, ttlMs] of Object.entries(TTLS)) await client.put(key, '1', { ttlMs })
  await until('some time has passed', async () => (await ttls()).day < TTLS.day - USED_MS)
  const before = await ttls()
  // The time of an idle log lags.
  await client.put('marker', '')
  const file = `${directoryWith()}/backup`
  await quorate('backup', file, '--endpoints', node.url)
  await node.stop()
  await rm(node.dataDir, { recursive: true })
  const peer = node.args[node.args.indexOf('--peer-listen') + 1]
  await quorate('restore', file, '--data-dir', node.dataDir, '--name', 'n1', '--peer-advertise', peer, '--dead', 'n1')
  node.bin = LOCAL
  await node.start().ready()
  return before
}

async function start(bin) {
  const cluster = await RealCluster.start({ bin, nodes: 1 })
  const client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
  onTestFinished(() => client.close().then(() => cluster.close()))
  return [cluster.nodes[0], client]
}

function interfacesOf(node, client, key, lease) {
  const json = async (path) => JSON.parse((await node.http('GET', path)).text)
  const inTxn = async (...steps) =>
    (
      await client
        .txn()
        .then(...steps)
        .commit()
    ).results[0].ttlMs
  return {
    get: async () => (await client.get(key)).ttlMs,
    getMany: async () => (await client.getMany(['marker', key]))[1].ttlMs,
    list: async () => (await Array.fromAsync(client.list(key)))[0].ttlMs,
    scan: async () => (await Array.fromAsync(client.scan({ prefix: key })))[0].ttlMs,
    'read-only txn': () => inTxn(op.get(key)),
    txn: () => inTxn(op.get(key), op.put('marker', '')),
    transaction: () => client.transaction(async (tx) => (await tx.get('marker'), await tx.get(key)).ttlMs),
    add: async () => (await client.add(key, 1)).ttlMs,
    'rejected add': () => client.add(key, 1, { max: 0 }).catch(({ details }) => details.ttlMs),
    leaseInfo: async () => (await client.leaseInfo(lease)).remainingMs,
    http: async () => (await json(`/v1/kv?prefix=${key}`)).entries[0].ttlMs,
    cli: async () => JSON.parse(await quorate('get', key, '--json', '--endpoints', node.url)).ttlMs,
    export: async () =>
      JSON.parse((await quorate('export', '--prefix', key, '--endpoints', node.url)).split('\n')[0]).ttlMs,
    async etcd() {
      const etcd = new EtcdClient(node.url)
      return (await etcd.call('Lease/LeaseTimeToLive', { ID: lease }).finally(() => etcd.close())).TTL * 1_000
    },
  }
}

it('every interface reports the time that was left in the backup', async () => {
  const startedAtMs = performance.now()
  const [node, client] = await start(LOCAL)
  const before = await backUpAndRestore(node, client)
  for (const key of Object.keys(TTLS))
    for (const [name, read] of Object.entries(interfacesOf(node, client, key, (await client.get(key)).lease))) {
      const ttlMs = await read()
      const roundingMs = name === 'etcd' ? 1_000 : 0
      expect(ttlMs, name).toBeLessThanOrEqual(before[key] + roundingMs)
      expect(ttlMs, name).toBeGreaterThan(TTLS[key] - (performance.now() - startedAtMs) - roundingMs)
    }
})

it('a backup of cluster version 10 restarts its TTLs, and the upgrade does not shorten them', async () => {
  const [node, client] = await start(await unpackRelease('0.14.0', directoryWith()))
  const startedAtMs = performance.now()
  await backUpAndRestore(node, client)
  await client.finishUpgrade()
  for (const [key, fullMs] of Object.entries(TTLS))
    for (const [name, read] of Object.entries(interfacesOf(node, client, key, (await client.get(key)).lease)))
      expect((await read()) + (name === 'etcd' ? 1_000 : 0), name).toBeGreaterThan(
        fullMs - (performance.now() - startedAtMs) + USED_MS,
      )
})

// Upgrades a cluster of the last release that has many keys with a TTL under load, rolls it back, upgrades it again and
// finishes the upgrade. The cluster starts at a version without timers, so at full size its keys take all leases.
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { CLUSTER_VERSION_MAX, CLUSTER_VERSION_MIN } from '../../../src/api/cluster-version.ts'
import { Client, op } from '../../../src/client/index.ts'
import { KV_LIMITS } from '../../../src/kv/limits.ts'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { LAST_RELEASE, unpackData, unpackRelease } from '../../support/releases.ts'
import { IS_FULL, LONG_MS, pauseFor, scaled } from '../../support/scale.ts'
import { WriteLoad } from '../../support/write-load.ts'

const LEASES = scaled(2_000, KV_LIMITS.leasesMax)
const DAY_MS = 86_400_000
/** Just long enough that a new key with this TTL would get a timer after the upgrade. */
const EXPIRING_MS = 11_000
const PUTS_PER_TXN = 100

async function fill(client, count) {
  for (let first = 0; first < count; first += PUTS_PER_TXN) {
    const length = Math.min(PUTS_PER_TXN, count - first)
    const puts = Array.from({ length }, (_, at) => op.put(`day/${first + at}`, 'x', { ttlMs: DAY_MS }))
    await client
      .txn()
      .then(...puts)
      .commit()
  }
}

/** Renews a lease until the returned function is called. That function rejects if a renewal has failed. */
function keepAlive(client, lease) {
  const stopped = new AbortController()
  const renewals = (async () => {
    while (!stopped.signal.aborted) await Promise.all([client.keepLeaseAlive(lease), pauseFor(500)])
  })()
  return () => {
    stopped.abort()
    return renewals
  }
}

async function entriesOn(node) {
  await using client = new Client({ endpoints: [node.url], timeoutMs: 60_000 })
  return await Array.fromAsync(client.list('day/'))
}

const contentOf = (entries) => entries.map((entry) => `${entry.keyText} ${entry.text()} ${entry.lease}`).join('\n')

async function metricOf(node, name) {
  const { text } = await node.http('GET', '/metrics')
  return Number(new RegExp(`^quorate_${name}(?:\\{.*\\})? (\\d+)$`, 'm').exec(text)[1])
}

it(
  `the leases of ${LAST_RELEASE} survive an upgrade and a rollback, and then no longer limit keys with a TTL`,
  async () => {
    const startedAtMs = performance.now()
    const oldBin = await unpackRelease(LAST_RELEASE, directoryWith())
    const unfinished = await unpackData('0.13.0', 'three-stopped', join(directoryWith(), 'saved'))
    const cluster = await RealCluster.start({ ...unfinished, bin: oldBin })
    onTestFinished(() => cluster.close())
    const [n1] = cluster.nodes
    await using client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })

    for (const { id } of await client.leases()) await client.revokeLease(id)
    await fill(client, LEASES - 1)
    await client.put('expiring', 'x', { ttlMs: EXPIRING_MS })
    const stopRenewing = keepAlive(client, (await client.get('expiring')).lease)
    onTestFinished(stopRenewing)
    let expected = await entriesOn(n1)
    expect(expected).toHaveLength(LEASES - 1)
    const load = new WriteLoad(cluster.urls, 2, 10, { timeoutMs: 60_000 })
    onTestFinished(() => load.stop())

    async function expectIntact(clusterVersion) {
      for (const node of cluster.nodes) {
        const entries = await entriesOn(node)
        expect(contentOf(entries)).toBe(contentOf(expected))
        const leastMs = DAY_MS - (performance.now() - startedAtMs)
        expect(entries.find(({ ttlMs }) => !(ttlMs >= leastMs && ttlMs <= DAY_MS))).toBeUndefined()
        expect(await metricOf(node, 'leases')).toBe(LEASES)
        expect(await metricOf(node, 'cluster_version')).toBe(clusterVersion)
      }
    }

    async function rollTo(bin) {
      for (const node of cluster.nodes) {
        expect(await node.stop('SIGTERM')).toBe(0)
        node.bin = bin
        await node.start().ready()
        const before = load.acknowledgedCount
        await until('writes continue', () => load.acknowledgedCount > before + 5)
      }
      await expectIntact(CLUSTER_VERSION_MIN)
    }

    await rollTo(BIN)
    // Until the upgrade is finished, a long TTL takes a lease, as the old cluster version requires.
    await client.put('day/0', 'rewritten', { ttlMs: DAY_MS })
    expected = expected.with(0, await client.get('day/0'))
    if (IS_FULL) {
      const rejected = await n1.http('PUT', '/v1/kv/new?ttl=24h', 'x')
      expect(JSON.parse(rejected.text)).toMatchObject({ code: 'OVERLOADED', limit: 'leases' })
    }
    await rollTo(oldBin)
    await rollTo(BIN)

    const finished = await run(['upgrade', 'finish', '--endpoints', cluster.urls.join(), '--timeout', '60s'])
    expect(String(finished.stdout)).toBe(`the upgrade is finished: cluster version ${CLUSTER_VERSION_MAX}\n`)
    await client.put('new', 'x', { ttlMs: DAY_MS })
    expect((await client.get('new')).ttlMs).toBeGreaterThan(DAY_MS - 60_000)
    // This also shows that the new key has taken no lease.
    await expectIntact(CLUSTER_VERSION_MAX)
    await stopRenewing()

    const renewed = await client.get('day/1')
    await client.keepLeaseAlive(renewed.lease)
    expect((await client.get('day/1')).ttlMs).toBeGreaterThan(renewed.ttlMs)
    await client.revokeLease((await client.get('day/2')).lease)
    expect(await client.get('day/2')).toBeUndefined()

    await load.stop()
    await until('the lease expires', async () => (await client.get('expiring')) === undefined, 200)
    await cluster.converged()
    for (const node of cluster.nodes) {
      expect(await metricOf(node, 'leases')).toBe(LEASES - 2)
      expect(await load.contradictions([node.url])).toEqual([])
    }
    expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
  },
  LONG_MS,
)

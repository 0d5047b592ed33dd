// Upgrades a cluster of release 0.14.0 under load while it has a backlog of expired keys, rolls it back, upgrades it
// again and finishes the upgrade.
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { Client, op } from '../../../src/client/index.ts'
import { run } from '../../cli/data-harness.ts'
import { directoryWith } from '../../mapreduce/temp-directory.ts'
import { BIN, RealCluster, until } from '../../support/real-cluster.ts'
import { LAST_RELEASE, unpackRelease } from '../../support/releases.ts'
import { LONG_MS, scaled } from '../../support/scale.ts'
import { WriteLoad } from '../../support/write-load.ts'

const KEYS = scaled(5_000, 300_000)
const DAY = { ttlMs: 86_400_000 }
/** Just long enough for a timer on disk. */
const EXPIRING_MS = 11_000
const PUTS_PER_TXN = 100

/** The keys expire together, unless that time passes before all are written. */
async function fill(client) {
  const expiresAtMs = performance.now() + EXPIRING_MS + KEYS / 10
  for (let first = 0; first < KEYS; first += PUTS_PER_TXN) {
    const ttlMs = Math.max(EXPIRING_MS, Math.round(expiresAtMs - performance.now()))
    const puts = Array.from({ length: PUTS_PER_TXN }, (_, at) => op.put(`login/${first + at}`, 'x', { ttlMs }))
    await client
      .txn()
      .then(...puts)
      .commit()
  }
}

/** The new calls fail without effect, and without disturbing the other writes of their batch. */
async function expectPending(endpoint) {
  for (const sessions of [true, false]) {
    await using client = new Client({ endpoints: endpoint, followAdvertised: false, sessions, timeoutMs: 60_000 })
    const outcomes = await Promise.allSettled([
      client.touch('day'),
      client.put('plain', 'x'),
      client.put('day', 'y', { keepTtl: true }),
      client.add('quota', 1, { max: 5 }),
      client.add('count', 1),
      client.transaction((tx) => tx.add('quota', 1, DAY)),
    ])
    const pending = {
      code: 'UPGRADE_PENDING',
      outcome: 'not-applied',
      message: expect.stringContaining('quorate upgrade finish'),
    }
    expect(outcomes.map(({ reason }) => reason)).toMatchObject([
      pending,
      undefined,
      pending,
      pending,
      undefined,
      pending,
    ])
  }
}

it(
  `a backlog of ${LAST_RELEASE} survives an upgrade and a rollback, and is gone once the upgrade is finished`,
  async () => {
    const oldBin = await unpackRelease(LAST_RELEASE, directoryWith())
    const cluster = await RealCluster.start({ bin: oldBin })
    onTestFinished(() => cluster.close())
    const OldClient = (await import(join(dirname(dirname(oldBin)), 'bundle/client.js'))).Client
    await using client = new Client({ endpoints: cluster.urls, timeoutMs: 60_000 })
    await using oldClient = new OldClient({ endpoints: cluster.urls, timeoutMs: 60_000 })
    await client.put('day', 'x', DAY)
    await fill(client)
    const lastKey = `login/${KEYS - 1}`
    const load = new WriteLoad(cluster.urls, 2, 10, { timeoutMs: 60_000 })
    onTestFinished(() => load.stop())
    await until('the keys begin to expire', async () => (await client.count('login/')) < KEYS, 200)

    for (const bin of [BIN, oldBin, BIN])
      for (const node of cluster.nodes) {
        expect(await node.stop('SIGTERM')).toBe(0)
        node.bin = bin
        await node.start().ready()
        const before = load.acknowledgedCount
        await until('writes continue', () => load.acknowledgedCount > before + 5)
        await expectPending(node.url)
      }

    const finished = await run(['upgrade', 'finish', '--endpoints', cluster.urls.join(), '--timeout', '60s'])
    expect(String(finished.stdout)).toBe('the upgrade is finished: cluster version 11\n')
    await until('the last key has expired', async () => (await oldClient.get(lastKey)) === undefined)
    expect(await Array.fromAsync(oldClient.list('login/'))).toEqual([])
    expect(await client.put(lastKey, 'again', { ifAbsent: true })).toMatchObject({ created: true })
    expect([await client.touch('day'), (await client.add('quota', 1, DAY)).ttlMs]).toEqual([true, DAY.ttlMs])
    // That release cannot decode a result with a TTL.
    const { op: oldOp } = await import(join(dirname(dirname(oldBin)), 'bundle/client.js'))
    expect(await oldClient.add('quota', 1)).toMatchObject({ value: 2n })
    const { results } = await oldClient.txn().then(oldOp.add('quota', 1), oldOp.get('day')).commit()
    expect([results[0].value, results[1].text()]).toEqual([3n, 'x'])

    await load.stop()
    await until('the backlog is deleted', async () => (await client.count('login/')) === 1, 200)
    await cluster.converged()
    for (const node of cluster.nodes) expect(await load.contradictions([node.url])).toEqual([])
    expect([load.refusedCount, load.unknownCount]).toEqual([0, 0])
  },
  LONG_MS,
)

// Neither expiry nor the remaining TTL that reads report may count an outage. Waiters judge each other's silence by the
// latter.
import { describe, expect, onTestFinished, test } from 'vitest'
import { testCluster } from '../../src/testing/index.ts'

const TTL_MS = 30_000
const OUTAGES = ['kill', 'freeze', 'partition', 'isolate'].flatMap((fault) =>
  [['n1'], ['n1', 'n2'], ['n2', 'n3'], ['n1', 'n3'], ['n1', 'n2', 'n3']]
    .map((names) => ({ fault, names, nodes: names.length === 1 ? 1 : 3 }))
    // A single node is its own majority.
    .filter(({ nodes }) => nodes === 3 || fault === 'kill' || fault === 'freeze'),
)

describe.each([1, 2])('seed %i', (seed) => {
  test.each(OUTAGES)('$fault of $names out of $nodes does not shorten a TTL', async ({ fault, names, nodes }) => {
    const cluster = await testCluster({ seed, nodes, realTime: false })
    onTestFinished(() => cluster.close())
    const client = cluster.client()
    await client.put('key', '', { ttlMs: TTL_MS })
    for (const name of names) await cluster[fault](name)
    await cluster.advance('40s')

    const read = () => Array.from({ length: 6 }, () => cluster.client({ timeoutMs: 20_000 }).get('key'))
    const reads = read()
    await cluster.advance(100)
    if (fault === 'kill') for (const name of names) await cluster.restart(name)
    else await cluster.heal()
    reads.push(...read())
    await cluster.advance('5s')
    for (const entry of await Promise.all(reads)) expect(entry?.ttlMs).toBeGreaterThan(TTL_MS - 8_000)

    await cluster.advance(TTL_MS)
    expect(await client.get('key')).toBeUndefined()
  })
})

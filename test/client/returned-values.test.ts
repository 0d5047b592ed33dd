// Every value that the client returns has its own memory, so it can be viewed as a typed array and transferred.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Client, op } from '../../src/client/index.ts'
import { startNode } from '../../src/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { testCluster } from '../../src/testing/index.ts'

const prng = new Prng('returned values')
const BOUNDARIES = [1, 64, 1_024, 2_048, 4_096, 32_768, 65_536]
const SIZES = BOUNDARIES.flatMap((size) => [size - 1, size, size + 1, prng.below(size)])
// JSON carries text and binary values differently.
const VALUES = SIZES.map((size) => Buffer.alloc(size, prng.below(256)))
const KEYS = SIZES.map((_, at) => `v/${100 + at}${'k'.repeat(prng.below(9))}`)
const prefix = 'v/'

const each = (call) => Promise.all(KEYS.map((key, at) => call(key, VALUES[at])))
const commit = async (client, steps) =>
  (
    await client
      .txn()
      .then(...steps)
      .commit()
  ).results
const transfer = (value) => structuredClone(value, { transfer: [value.buffer] })

async function take(iterable) {
  const items = []
  for await (const item of iterable) if (items.push(item) === KEYS.length) break
  return items
}

/** Each returns an object with a `value` for every key. All keys were last written at `revision`. */
const READS = {
  async 'single get'(c) {
    const entries = []
    for (const key of KEYS) entries.push(await c.get(key))
    return entries
  },
  'batched get': (c) => each((key) => c.get(key)),
  'get of a revision': (c, revision) => each((key) => c.get(key, { revision })),
  getMany: (c) => c.getMany(KEYS),
  list: (c) => take(c.list(prefix)),
  'list of single entries': (c) => take(c.list(prefix, { pageSize: 1 })),
  scan: (c) => take(c.scan({ prefix })),
  'op.get': (c) =>
    commit(
      c,
      KEYS.map((key) => op.get(key)),
    ),
  'op.range': async (c) => (await commit(c, [op.range({ prefix })]))[0].entries,
  'tx.get': (c) => c.transaction((tx) => each((key) => tx.get(key))),
  'tx.get after tx.put': (c) => c.transaction((tx) => each((key, value) => (tx.put(key, value), tx.get(key)))),
  prev: (c) => each(async (key, value) => (await c.put(key, value, { prev: true })).previous),
  history: (c) => each(async (key) => (await take(c.history(key, { values: true, limit: 1 })))[0]),
  watch: async (c, revision) => (await take(c.watch({ prefix, revision }))).map(({ entry }) => entry),
  async mirror(c) {
    await using mirror = c.mirror(prefix)
    await mirror.ready
    return [...mirror.values()]
  },
}

const clients = {}
let directory, node, cluster
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-values-'))
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  node = await startNode({ dataDir: directory, logger, listen: '127.0.0.1:0' })
  cluster = await testCluster({ nodes: 1, seed: 1 })
  clients['HTTP'] = new Client({ endpoints: `127.0.0.1:${node.httpAddress.port}`, timeoutMs: 60_000 })
  clients['an embedded node'] = node.client({ timeoutMs: 60_000 })
  clients['the test kit'] = cluster.client({ timeoutMs: 60_000 })
})
afterAll(async () => {
  await clients['HTTP'].close()
  await Promise.all([node[Symbol.asyncDispose](), cluster.close()])
  await rm(directory, { recursive: true })
})

describe.each(['HTTP', 'an embedded node', 'the test kit'])('through %s', (name) => {
  test.each(Object.keys(READS))('%s returns values with their own memory', async (read) => {
    const client = clients[name]
    const [{ revision }] = await commit(client, await each((key, value) => op.put(key, value)))
    // The second round would notice if the first had emptied a buffer of the node.
    for (let round = 0; round < 2; round++) {
      const entries = await READS[read](client, revision)
      expect(entries).toHaveLength(KEYS.length)
      for (const [at, { value }] of entries.entries()) {
        expect([value.byteOffset, value.buffer.byteLength]).toEqual([0, SIZES[at]])
        expect(VALUES[at].equals(transfer(value))).toBe(true)
      }
    }
  })
})

test('transferring the placeholder of keysOnly leaves other entries usable', async () => {
  const client = cluster.client()
  await each((key) => client.put(key, 'x'))
  for await (const { value } of client.list(prefix, { keysOnly: true })) expect(transfer(value)).toHaveLength(0)
})

test('an observer reports an empty value after the previous one was transferred', async () => {
  const election = cluster.client().election('e')
  await using leadership = await election.campaign('first')
  const leaders = election.observe()
  transfer((await leaders.next()).value.value)
  await leadership.proclaim('')
  expect((await leaders.next()).value.text()).toBe('')
  await leaders.return()
})

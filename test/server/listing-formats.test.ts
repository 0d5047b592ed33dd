// An ascending listing is encoded from stored bytes, and a descending one from objects. Both must have the same entries
// in every format.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pino from 'pino'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { Client } from '../../src/client/index.ts'
import { Prng } from '../../src/lib/prng.ts'
import { loadConfig } from '../../src/server/config/index.ts'
import { SORT_ORDER } from '../../src/server/etcd/messages.ts'
import { startNode } from '../../src/server/start-node.ts'
import { EntryCopier } from '../../src/storage/state-db/reads/copied-entries.ts'
import { casesOf, SEED } from '../support/seed.ts'
import { Client as EtcdClient } from './etcd/harness.ts'

const KEYS = 400
const PLAIN = ['a', 'b', '/', '"', '\\']
const ODD = [...PLAIN, '\0', '\n', '\x7f', '\xff', '\xc3\xa4', '\xef\xbb\xbf', '\xe2\x80\xa8']

const directory = mkdtempSync(join(tmpdir(), 'quorate-formats-'))
let node
let url: string
let client: Client
let etcd: EtcdClient
let middle = 0

beforeAll(async () => {
  const addresses = { listen: '127.0.0.1:0', 'peer-listen': '127.0.0.1:0', 'initial-cluster': 'n1=127.0.0.1:7701' }
  const flags = { name: 'n1', 'data-dir': directory, 'ballast-size': '0', ...addresses }
  node = await startNode(loadConfig({ flags, env: {} }).config, pino({ level: 'silent' }))
  url = `http://127.0.0.1:${node.httpAddress.port}`
  client = new Client({ endpoints: url, timeoutMs: 60_000 })
  etcd = new EtcdClient(url)
  await using named = new Client({ endpoints: url, timeoutMs: 60_000, name: 'a "job"' })
  const prng = new Prng(casesOf('listing formats'))
  const bytes = (length, parts) => Buffer.from(Array.from({ length }, () => prng.pick(parts)).join(''), 'latin1')
  const alphabet = () => prng.pick([PLAIN, PLAIN, ['"'], ODD])
  const keys = Array.from({ length: KEYS }, () => bytes(prng.pick([6, 12, 300]), alphabet()))
  const write = (key) =>
    prng.pick([client, named]).put(key, bytes(prng.pick([0, 1, 5, 130, 1_000, 1_500, 3_000]), alphabet()), {
      contentType: prng.pick([undefined, 'text/plain; charset="utf-8"']),
      ttlMs: prng.chance(1, 10) ? 3_600_000 : undefined,
      note: prng.pick([undefined, undefined, 'why \\', 'why €']),
    })
  await Promise.all(keys.map(write))
  middle = (await client.page({ limit: 1 })).revision
  for (let round = 0; round < 3; round++) await Promise.all(keys.filter(() => prng.chance(1, 4)).map(write))
})

afterAll(async () => {
  etcd.close()
  await client.close()
  await node.close()
  rmSync(directory, { recursive: true })
})

async function overHttp({ reverse, keysOnly, revision }, accept, more = '') {
  const query = [more, reverse && 'reverse', keysOnly && 'keysOnly', revision && `revision=${revision}`].filter(Boolean)
  const text = await (await fetch(`${url}/v1/kv?${query.join('&')}`, { headers: { accept } })).text()
  return text.replaceAll(/,"ttlMs":\d+/g, '')
}

const rangeOf = ({ reverse, keysOnly, revision }) => ({
  keys_only: keysOnly,
  revision: revision ?? 0,
  sort_order: reverse ? SORT_ORDER.descend : SORT_ORDER.none,
})

const LISTINGS = {
  'binary pages': async (options) =>
    (await client.page({ ...options, limit: 1_000 })).entries.map((entry) => Object.assign(entry, { ttlMs: 0 })),
  'JSON pages': async (options) => {
    const { count, entries } = JSON.parse(await overHttp(options, 'application/json', 'limit=1000'))
    expect(entries).toHaveLength(count)
    return entries.map((entry) => JSON.stringify(entry))
  },
  streams: async (options) => (await overHttp(options, 'application/x-ndjson')).split('\n').slice(0, -1),
  "etcd's Range": async (options) => {
    const all = { key: Buffer.of(0), range_end: Buffer.of(0) }
    const { count, kvs } = await etcd.call('KV/Range', { ...all, ...rangeOf(options) })
    expect(kvs).toHaveLength(count)
    return kvs
  },
  "etcd's Range as JSON": async (options) => {
    const body = JSON.stringify({ key: 'AA==', range_end: 'AA==', ...rangeOf(options) })
    return (await (await fetch(`${url}/v3/kv/range`, { method: 'POST', body })).json()).kvs
  },
}

it.each(Object.keys(LISTINGS))(`%s have the same entries in both directions (SEED=${SEED})`, async (name) => {
  using copy = vi.spyOn(EntryCopier.prototype, 'copy')
  for (const keysOnly of [false, true])
    for (const revision of [undefined, middle]) {
      const decoded = await LISTINGS[name]({ keysOnly, revision, reverse: true })
      expect(decoded.length).toBeGreaterThan(KEYS / 2)
      copy.mockClear()
      expect(await LISTINGS[name]({ keysOnly, revision, reverse: false })).toEqual(decoded.toReversed())
      expect(new Set(copy.mock.results.map(({ value }) => value === 'added'))).toEqual(new Set([true, false]))
    }
})

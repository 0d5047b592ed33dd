// History, diff and revert over HTTP, on a real in-memory node.
import { describe, expect, it, onTestFinished } from 'vitest'
import pino from 'pino'
import { DiffAnswer, EntryPage, HistoryAnswer } from '../../../src/api/json/schemas.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { WALL_MS } from '../../../src/testing/memory-member.ts'
import { buildCheckedApp } from './conformance.ts'
import { schemaErrors } from '../../support/schema-errors.ts'

async function openStore(options = {}) {
  const cluster = await MemoryCluster.started(1, options)
  const { server } = buildCheckedApp({
    node: cluster.node('n1').unrestricted,
    nodeFor: () => cluster.node('n1').unrestricted,
    log: pino({ level: 'silent' }),
    versions: { release: '0.1.0', node: 'v20' },
    isLoopback: true,
    allowedHosts: [],
    wallMs: () => WALL_MS + cluster.clock.now(),
  })
  onTestFinished(() => server.close())
  await server.ready()
  const ask = (method, url, payload) => cluster.settled(server.inject({ method, url, payload }))
  const get = async (url, schema) => {
    const response = await ask('GET', url)
    const document = response.json()
    if (schema !== undefined) expect(schemaErrors(schema, document)).toEqual([])
    return document
  }
  const revert = async (order) => (await ask('POST', '/v1/revert', JSON.stringify(order))).json()
  return { cluster, ask, get, revert }
}

/** Writes settings on Monday and a bad change on Friday. */
async function changedStore() {
  const store = await openStore()
  const { ask, cluster } = store
  await ask('PUT', '/v1/kv/config/color?client=ada@laptop', 'red')
  await ask('PUT', '/v1/kv/config/size', '10')
  await ask('PUT', '/v1/kv/config/old', 'x')
  await cluster.advance(60_000)
  await ask('PUT', '/v1/kv/config/color?note=ticket%204711&client=ben', 'blue')
  await ask('PUT', '/v1/kv/config/new', '1')
  await ask('DELETE', '/v1/kv/config/old')
  return store
}

describe('GET /v1/history', () => {
  it('returns the time, client and note of each change, in pages', async () => {
    const { get } = await changedStore()
    const { changes } = await get('/v1/history?key=config/color&values', HistoryAnswer)
    expect(changes).toEqual([
      expect.objectContaining({ type: 'put', revision: 5, version: 2, bytes: 4, value: 'blue', client: 'ben' }),
      expect.objectContaining({ revision: 2, value: 'red', client: 'ada@laptop' }),
    ])
    expect(changes[0].note).toBe('ticket 4711')
    const beginnings = await get('/v1/history?key=config/color&valueBytes=2', HistoryAnswer)
    expect(beginnings.changes[0]).toMatchObject({ value: 'bl', bytes: 4 })
    expect(Date.parse(changes[0].modifiedAt) - Date.parse(changes[1].modifiedAt)).toBeGreaterThanOrEqual(60_000)
    const first = await get('/v1/history?prefix=config/&limit=4', HistoryAnswer)
    expect(first).toMatchObject({ more: true, changes: [{ key: 'config/old', type: 'delete' }, {}, {}, {}] })
    const second = await get(`/v1/history?prefix=config/&limit=4&cursor=${first.cursor}`, HistoryAnswer)
    expect(second.changes.map(({ revision }) => revision)).toEqual([3, 2])
    expect(second.more).toBe(false)
    const recent = await get('/v1/history?since=30s')
    expect(recent.changes.map(({ revision }) => revision)).toEqual([7, 6, 5])
    expect((await get('/v1/history?until=30s')).changes).toHaveLength(3)
    expect((await get('/v1/history?since=r5&until=r6')).changes).toHaveLength(1)
    expect((await get('/v1/history?since=90d')).changes).toHaveLength(6)
  })

  it('includes the author in each entry', async () => {
    const { ask, get } = await changedStore()
    const { headers } = await ask('GET', '/v1/kv/config/color')
    expect(headers['quorate-modified-by']).toBe('ben')
    expect(Date.parse(headers['quorate-modified-at'])).toBeGreaterThan(WALL_MS)
    const page = await get('/v1/kv?prefix=config/', EntryPage)
    expect(page.entries[0]).toMatchObject({ key: 'config/color', client: 'ben', note: 'ticket 4711' })
  })
})

it('GET of a key with ?at= returns its value at that time', async () => {
  const { ask, get } = await changedStore()
  expect((await ask('GET', '/v1/kv/config/color?at=30s')).payload).toBe('red')
  expect((await ask('GET', '/v1/kv/config/color?at=r4')).payload).toBe('red')
  const [{ modifiedAt }] = (await get('/v1/history?key=config/color')).changes
  expect((await ask('GET', `/v1/kv/config/color?at=${modifiedAt}`)).payload).toBe('blue')
  for (const [plus, hours] of [
    ['+', 1],
    ['%2B', 1],
    ['-', -1],
  ]) {
    const there = new Date(Date.parse(modifiedAt) + hours * 3_600_000).toJSON().replace('Z', `${plus}01:00`)
    // As JavaScript, Python and GNU date write it.
    for (const at of [there, there.replace('T', '%20').replace(/\.\d+/, '$&000'), there.replace('.', ',')])
      expect((await ask('GET', `/v1/kv/config/color?at=${at}`)).payload).toBe('blue')
  }
  expect((await ask('GET', '/v1/kv/config/new?at=30s')).statusCode).toBe(404)
  expect(await get('/v1/kv/config/color?at=r4&revision=4')).toMatchObject({ code: 'BAD_PARAMETER' })
  expect(await get('/v1/kv/config/color?at=yesterday')).toMatchObject({
    detail: expect.stringMatching(/a relative time \(2h\), or a revision \(r812\)/),
  })
  expect(await get('/v1/kv/config/color?at=2026-12-18T10:30')).toMatchObject({
    detail:
      'The timestamp in at needs a time zone: use 2026-12-18T10:30:00.000Z for UTC, or add an offset such as +01:00.',
  })
})

it('GET /v1/diff lists exactly the keys that differ', async () => {
  const { ask, get } = await changedStore()
  await ask('PUT', '/v1/kv/config/size', '11')
  await ask('PUT', '/v1/kv/config/size', '10')
  const { from, to, keys } = await get('/v1/diff?prefix=config/&since=30s', DiffAnswer)
  expect([from.revision, to.revision]).toEqual([4, 9])
  expect(keys).toEqual([
    expect.objectContaining({ key: 'config/color', before: expect.objectContaining({ value: 'red' }) }),
    expect.objectContaining({ key: 'config/new', before: null, after: expect.objectContaining({ value: '1' }) }),
    expect.objectContaining({ key: 'config/old', after: null }),
  ])
  const { keys: short } = await get('/v1/diff?prefix=config/&since=r4&until=r5&valueBytes=1', DiffAnswer)
  expect(short).toMatchObject([{ before: { value: 'r', bytes: 3 }, after: { value: 'b', bytes: 4 } }])
  expect(await get('/v1/diff?prefix=config/')).toMatchObject({ code: 'BAD_PARAMETER' })
})

it('a diff of more than 1,000 keys requires pagination', async () => {
  const { ask, get } = await openStore()
  for (let part = 0; part < 11; part++) {
    const puts = Array.from({ length: 91 }, (_, nth) => ({ put: { key: `k${part}-${nth}`, value: 'x' } }))
    await ask('POST', '/v1/txn', `{"then":${JSON.stringify(puts)}}`)
  }
  expect(await get('/v1/diff?since=r1')).toMatchObject({ code: 'RANGE_TOO_LARGE' })
  const first = await get('/v1/diff?since=r1&limit=1000', DiffAnswer)
  expect(first.keys).toHaveLength(1_000)
  expect(await get(`/v1/diff?cursor=${first.cursor}`, DiffAnswer)).toMatchObject({ keys: [{}], more: false })
})

it('a revert rejects any cursor that is not its own', async () => {
  const { revert } = await changedStore()
  const order = { prefix: '', all: true, to: 'r1', batches: true }
  for (const cursor of ['', '\ud800', `1.2.${'A'.repeat(20_000)}`, '1.999999.'])
    expect(await revert({ ...order, cursor })).toMatchObject({ code: 'BAD_PARAMETER' })
})

it.each(['/v1/kv/config/color?at', '/v1/history?since', '/v1/history?until', '/v1/diff?since=r4&until'])(
  '%s without a point in time is rejected',
  async (url) => {
    const { get } = await openStore()
    expect(await get(url)).toMatchObject({ code: 'BAD_PARAMETER', detail: expect.stringContaining('must be a time') })
  },
)

describe('POST /v1/revert', () => {
  it('restores a prefix in one revision, and is idempotent', async () => {
    const { ask, get, revert } = await changedStore()
    const order = { prefix: 'config/', to: '30s', except: ['config/new'], note: 'back to Monday' }
    const preview = await revert({ ...order, dryRun: true })
    expect(preview).toMatchObject({ revision: 7, keys: [{ key: 'config/color' }, { key: 'config/old', type: 'put' }] })
    expect((await ask('GET', '/v1/kv/config/color')).payload).toBe('blue')
    const done = await revert({ ...order, ifRevision: preview.revision })
    expect(done).toMatchObject({ revision: 8, keys: preview.keys, skipped: [] })
    expect((await ask('GET', '/v1/kv/config/color')).payload).toBe('red')
    expect((await ask('GET', '/v1/kv/config/new')).payload).toBe('1')
    const { changes } = await get('/v1/history?since=r7')
    expect(changes.map(({ revision, note }) => `${revision} ${note}`)).toEqual(['8 back to Monday', '8 back to Monday'])
    expect(await revert({ ...order, to: 'r4' })).toMatchObject({ revision: 8, keys: [] })
  })

  it('writes nothing if a key was changed or deleted after the diff was reviewed', async () => {
    const { ask, revert } = await changedStore()
    await ask('DELETE', '/v1/kv/config/size')
    const order = { prefix: 'config/', to: 'r4', ifRevision: 7 }
    expect(await revert(order)).toMatchObject({ code: 'PRECONDITION_FAILED' })
    expect((await ask('GET', '/v1/kv/config/color')).payload).toBe('blue')
  })

  it('skips keys with a lease, and reports them', async () => {
    const { ask, revert } = await changedStore()
    await ask('PUT', '/v1/kv/config/color?ttl=1h', 'green')
    expect(await revert({ prefix: 'config/', to: 'r4' })).toMatchObject({
      keys: [{ key: 'config/new', type: 'delete' }, { key: 'config/old' }],
      skipped: [{ key: 'config/color' }],
    })
  })

  it('requires a key or a prefix, and a point in time', async () => {
    const { revert } = await changedStore()
    expect(await revert({ to: 'r4' })).toMatchObject({ code: 'BAD_REQUEST' })
    expect(await revert({ key: 'a', prefix: 'b', to: 'r4' })).toMatchObject({ code: 'BAD_REQUEST' })
    expect(await revert({ key: 'a' })).toMatchObject({ code: 'BAD_REQUEST' })
    expect(await revert({ key: 'a', to: 'r4', dry: true })).toMatchObject({
      detail: expect.stringMatching(/unknown field "dry"/),
    })
    expect(await revert({ key: 'config/color', to: 'r4' })).toMatchObject({ keys: [{ key: 'config/color' }] })
  })
})

it('notes are limited in length, and have no control characters', async () => {
  const { ask } = await openStore({})
  expect((await ask('PUT', `/v1/kv/a?note=${'x'.repeat(201)}`, '1')).json()).toMatchObject({ code: 'BAD_PARAMETER' })
  expect((await ask('PUT', '/v1/kv/a?note=a%0Ab', '1')).json()).toMatchObject({
    detail: expect.stringMatching(/control characters/),
  })
})

describe.each([
  ['before', 0],
  ['after', 1e12],
])('a purged value, %s the files are rewritten', (_when, freeBytes) => {
  async function purgedStore() {
    const store = await changedStore()
    store.cluster.disk('n1').freeBytes = freeBytes
    for (const key of ['config/color', 'config/old']) {
      const response = await store.ask('POST', '/v1/purge', JSON.stringify({ key }))
      expect(response.json().complete).toBe(freeBytes > 0)
    }
    // Writes are accepted again, and a failed erasure is not retried yet.
    store.cluster.disk('n1').freeBytes = 1e12
    await store.cluster.advance(6_000)
    return store
  }

  it('is marked in the history and unknown in a diff', async () => {
    const { get } = await purgedStore()
    for (const range of ['key=config/color', 'prefix=config/', 'prefix=']) {
      const { changes } = await get(`/v1/history?${range}&values`, HistoryAnswer)
      const oldest = changes.at(-1)
      expect(oldest).toMatchObject({ revision: 2, erased: true, bytes: 0 })
      expect(oldest).not.toHaveProperty('value')
    }
    expect(await get('/v1/diff?prefix=config/&since=r4', DiffAnswer)).toMatchObject({
      keys: [{ key: 'config/new' }],
      unknown: [{ key: 'config/color' }, { key: 'config/old' }],
    })
  })

  it('is never restored, and the other keys can be reverted', async () => {
    const { ask, revert } = await purgedStore()
    for (const range of [{ key: 'config/color' }, { key: 'config/old' }, { prefix: 'config/' }])
      for (const dryRun of [true, false])
        expect(await revert({ ...range, to: 'r4', dryRun })).toMatchObject({ code: 'COMPACTED' })
    expect(await revert({ prefix: 'config/', to: 'r4', except: ['config/color', 'config/old'] })).toMatchObject({
      revision: 8,
      keys: [{ key: 'config/new', type: 'delete' }],
    })
    expect((await ask('GET', '/v1/kv/config/color')).payload).toBe('blue')
    expect((await ask('GET', '/v1/kv/config/old')).statusCode).toBe(404)
  })
})

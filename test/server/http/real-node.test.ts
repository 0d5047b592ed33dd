// End-to-end tests of the HTTP server on a real in-memory node, from the request to the state machine and back.
//
// The lint rule is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { expect, it, onTestFinished } from 'vitest'
import type { InjectOptions, LightMyRequestResponse } from 'fastify'
import pino from 'pino'
import { present } from '../../../src/lib/assert.ts'
import { MemoryCluster } from '../../support/memory-cluster.ts'
import { buildCheckedApp } from './conformance.ts'

type Ask = (
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  url: string,
  more?: InjectOptions,
) => Promise<LightMyRequestResponse>

async function openStore(): Promise<{ ask: Ask; cluster: MemoryCluster }> {
  const cluster = await MemoryCluster.started(1)
  const node = present(cluster.nodes.get('n1'), 'the only node runs').unrestricted
  const log = pino({ level: 'silent' })
  const { server } = buildCheckedApp({
    node,
    nodeFor: () => node,
    log,
    versions: { release: '0.1.0', node: 'v20' },
    isLoopback: true,
    allowedHosts: [],
  })
  onTestFinished(() => server.close())
  await server.ready()
  const ask: Ask = (method, url, more = {}) => cluster.settled(server.inject({ method, url, ...more }))
  return { ask, cluster }
}

it('lists, counts, paginates and deletes ranges, and reads earlier revisions', async () => {
  const { ask } = await openStore()
  for (const key of ['a/1', 'a/2', 'a/3', 'b']) await ask('PUT', `/v1/kv/${key}`, { payload: key })
  const first = (await ask('GET', '/v1/kv?prefix=a/&limit=2')).json<{ cursor: string }>()
  expect(first).toMatchObject({ revision: 5, count: 2, more: true, entries: [{ key: 'a/1' }, { key: 'a/2' }] })
  expect((await ask('DELETE', '/v1/kv?prefix=a/')).json()).toEqual({ deleted: 3, revision: 6 })
  const second = (await ask('GET', `/v1/kv?prefix=a/&limit=2&cursor=${first.cursor}`)).json<object>()
  expect(second).toMatchObject({ revision: 5, count: 1, more: false, entries: [{ key: 'a/3', value: 'a/3' }] })
  expect((await ask('GET', '/v1/kv?countOnly')).json()).toEqual({ revision: 6, count: 1, more: false })
  expect((await ask('GET', '/v1/kv/a/1?revision=5')).payload).toBe('a/1')
  expect((await ask('GET', '/v1/kv/a/1')).statusCode).toBe(404)
  expect((await ask('POST', '/v1/compact', { payload: '{"revision":6}' })).json()).toEqual({ compactRevision: 6 })
  expect((await ask('GET', '/v1/kv/a/1?revision=5')).json()).toMatchObject({ code: 'COMPACTED', compactRevision: 6 })
  const lines = await ask('GET', '/v1/kv', { headers: { accept: 'application/x-ndjson' } })
  expect(lines.payload).toMatch(/^\{"key":"b","value":"b","createRevision":5,"modRevision":5,"version":1,.*\}\n$/)
  expect((await ask('GET', '/v1/digest')).json()).toMatchObject({ revision: 6 })
})

it('searches key names, paginated and streamed', async () => {
  const { ask } = await openStore()
  for (const key of ['a/web', 'b', 'c/Web', 'd/web/e']) await ask('PUT', `/v1/kv/${key}`, { payload: key })
  const first = (await ask('GET', '/v1/kv?contains=web&limit=2')).json<{ cursor: string }>()
  expect(first).toMatchObject({ count: 2, more: true, entries: [{ key: 'a/web', value: 'a/web' }, { key: 'c/Web' }] })
  const second = await ask('GET', `/v1/kv?contains=web&limit=2&cursor=${first.cursor}`)
  expect(second.json()).toMatchObject({ count: 1, more: false, entries: [{ key: 'd/web/e' }] })
  const lines = async (contains: string): Promise<string> =>
    (await ask('GET', `/v1/kv?keysOnly&contains=${contains}`, { headers: { accept: 'application/x-ndjson' } })).payload
  expect((await lines('web+e')).split('\n').map((line) => line.slice(0, 15))).toEqual([
    '{"key":"a/web",',
    '{"key":"c/Web",',
    '{"key":"d/web/e',
    '',
  ])
  expect(await lines('nowhere')).toBe('')
})

it('runs the documented transaction', async () => {
  const { ask } = await openStore()
  await ask('PUT', '/v1/kv/b', { payload: 'x' })
  const document = {
    if: [
      { key: 'a', version: 0 },
      { key: 'b', value: 'x' },
    ],
    then: [
      { put: { key: 'a', value: '1', ttl: '30s' } },
      { add: { key: 'n', by: 1 } },
      { delete: { prefix: 'old/' } },
      { get: { key: 'b' } },
    ],
    else: [{ get: { key: 'a' } }],
  }
  const post = () => ask('POST', '/v1/txn', { payload: JSON.stringify(document) })
  expect((await post()).json()).toMatchObject({
    succeeded: true,
    revision: 3,
    results: [
      { put: { created: true } },
      { add: { value: '1' } },
      { delete: { deleted: 0 } },
      { get: { count: 1, more: false, entries: [{ key: 'b', value: 'x' }] } },
    ],
  })
  const read = await ask('GET', '/v1/kv/a')
  expect(read.headers['quorate-lease']).toMatch(/^[0-7][0-9a-f]{15}$/)
  expect(Number(read.headers['quorate-ttl-ms'])).toBeGreaterThan(20_000)
  expect((await post()).json()).toMatchObject({ succeeded: false, results: [{ get: { entries: [{ key: 'a' }] } }] })
})

it('applies a retry with the same Idempotency-Key once, and rejects a different request with that key', async () => {
  const { ask } = await openStore()
  const headers = { 'idempotency-key': 'k' }
  const first = await ask('POST', '/v1/kv/n?add=5', { headers })
  expect([first.json(), first.headers['quorate-replayed']]).toEqual([{ value: '5', revision: 2 }, undefined])
  const again = await ask('POST', '/v1/kv/n?add=5', { headers })
  expect([again.json(), again.headers['quorate-replayed']]).toEqual([{ value: '5', revision: 2 }, 'true'])
  expect((await ask('POST', '/v1/kv/n?add=6', { headers })).json()).toMatchObject({ code: 'IDEMPOTENCY_MISMATCH' })
  expect((await ask('GET', '/v1/kv/n')).payload).toBe('5')
})

it('applies a retry with an If-Match list once, although the first attempt changed the revision', async () => {
  const { ask } = await openStore()
  for (const payload of ['1', '2']) await ask('PUT', '/v1/kv/a', { payload })
  const put = (key: string) =>
    ask('PUT', '/v1/kv/a', { payload: 'x', headers: { 'if-match': '"2", "3"', 'idempotency-key': key } })
  for (const replayed of [undefined, 'true', 'true']) {
    const response = await put('"order 17"')
    expect([response.statusCode, response.headers['etag'], response.headers['quorate-replayed']]).toEqual([
      200,
      '"4"',
      replayed,
    ])
  }
  for (const replayed of [undefined, 'true']) {
    const late = await put('"order 18"')
    expect([late.statusCode, late.headers['quorate-replayed']]).toEqual([412, replayed])
    expect(late.json()).toMatchObject({ code: 'PRECONDITION_FAILED', currentRevision: 4, outcome: 'not-applied' })
  }
})

it('supports leases, locks and fencing', async () => {
  const { ask } = await openStore()
  const { id } = (await ask('POST', '/v1/leases', { payload: '{"ttl":"30s"}' })).json<{ id: string }>()
  await ask('PUT', `/v1/kv/a?lease=${id}`, { payload: 'x' })
  expect((await ask('GET', `/v1/leases/${id}`)).json()).toMatchObject({ id, ttlMs: 30_000, keyCount: 1, keys: ['a'] })
  expect((await ask('POST', `/v1/leases/${id}/keepalive`)).json()).toEqual({ ttlMs: 30_000 })
  const keep = () =>
    ask('PUT', '/v1/kv/a?lease=keep', { payload: 'y', headers: { 'if-match': '"2"', 'idempotency-key': 'k' } })
  for (const replayed of [undefined, 'true']) {
    const kept = await keep()
    expect([kept.statusCode, kept.headers['quorate-replayed']]).toEqual([200, replayed])
  }
  await ask('PUT', '/v1/kv/own?ttl=1h', { payload: 'x' })
  await ask('PUT', '/v1/kv/own?lease=keep&cas=4', { payload: 'y' })
  expect((await ask('GET', '/v1/kv/own')).headers).toHaveProperty('quorate-ttl-ms')
  expect((await ask('DELETE', `/v1/leases/${id}`)).json()).toEqual({ deleted: 1, revision: 6 })
  expect((await ask('GET', '/v1/kv/a')).statusCode).toBe(404)
  expect((await ask('POST', `/v1/leases/${id}/keepalive`)).json()).toMatchObject({ code: 'LEASE_NOT_FOUND' })

  const lock = () => ask('POST', '/v1/locks/jobs/42', { payload: '{"ttl":"15s","owner":"me"}' })
  const { token } = (await lock()).json<{ token: number }>()
  expect((await lock()).statusCode).toBe(423)
  expect((await ask('GET', '/v1/locks/jobs/42')).json()).toMatchObject({ holder: { token, owner: 'me' }, queue: [] })
  expect((await ask('GET', '/v1/locks')).json()).toMatchObject({ locks: [{ name: 'jobs/42', holder: { token } }] })
  const write = () => ask('PUT', `/v1/kv/a?fence=jobs/42:${token}`, { payload: 'x' })
  expect((await write()).statusCode).toBe(201)
  expect((await ask('DELETE', `/v1/locks/jobs/42?token=${token}`)).json()).toMatchObject({ wasHeld: true })
  expect((await write()).statusCode).toBe(412)
  expect((await ask('DELETE', `/v1/locks/jobs/42?token=${token}`)).statusCode).toBe(404)
  expect((await lock()).json<{ token: number }>().token).toBeGreaterThan(token)
})

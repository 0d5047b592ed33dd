// The status routes of the node and the cluster, and leadership transfer.
import { describe, expect, it, vi } from 'vitest'
import { QuorateError } from '../../../src/api/errors.ts'
import { expectInjectedProblem, openApp } from './harness.ts'

const PAGES = ['/', '/version', '/v1/status', '/v1/cluster', '/v1/openapi.json', '/livez', '/readyz']

describe('a status route', () => {
  it('returns JSON with the common headers for GET and HEAD, and rejects unknown parameters', async () => {
    const { app, node } = await openApp()
    for (const url of PAGES) {
      for (const method of ['GET', 'HEAD'] as const) {
        const response = await app.server.inject({ method, url })
        expect(response.statusCode).toBe(200)
        expect(response.headers).toMatchObject({
          'content-type': 'application/json',
          'cache-control': 'no-store',
          'quorate-revision': '1',
          'quorate-term': String(node.status().term),
          'quorate-node': 'n1',
          'quorate-leader': 'n1',
        })
        if (method === 'GET') expect(response.json()).toBeTypeOf('object')
        else expect(response.payload).toBe('')
      }
      expectInjectedProblem(await app.server.inject({ url: `${url}?nonsense` }), 400, 'BAD_PARAMETER')
    }
  })

  it('at / returns working links', async () => {
    const { app } = await openApp()
    const root: { name: string; version: string; links: Record<string, string> } = (await app.server.inject('/')).json()
    expect(root).toMatchObject({ name: 'quorate', version: '0.1.0' })
    for (const link of Object.values(root.links)) expect((await app.server.inject(link)).statusCode).toBe(200)
  })

  it('at /version returns the release, the Node.js and API versions, the node and its cluster', async () => {
    const { app, node } = await openApp()
    const versions = { version: '0.1.0', node: 'v20.0.0', api: 1 }
    const { name, clusterId, life } = node.identity()
    expect((await app.server.inject('/version')).json()).toEqual({ ...versions, name, clusterId, life })
  })

  it('returns the node and cluster status that the node reports', async () => {
    const { app, node } = await openApp()
    expect((await app.server.inject('/v1/status')).json()).toEqual(node.status())
    expect((await app.server.inject('/v1/cluster')).json()).toEqual(await node.cluster())
    node.cluster = () => Promise.reject(new QuorateError('NO_LEADER', 'There is no leader to ask.'))
    expectInjectedProblem(await app.server.inject('/v1/cluster'), 503, 'NO_LEADER')
  })
})

describe('the health checks', () => {
  it('return 503 with the failed checks if the node is not ready, while liveness still passes', async () => {
    const { app, node } = await openApp()
    node.readiness = () => ({ ok: false, checks: { leader: 'there is no leader', disk: 'ok' } })
    const ready = await app.server.inject('/readyz')
    expect([ready.statusCode, ready.headers['retry-after']]).toEqual([503, '1'])
    expect(ready.json()).toEqual({ ok: false, checks: { leader: 'there is no leader' } })
    expect((await app.server.inject('/livez')).statusCode).toBe(200)
  })

  it('list all checks on request', async () => {
    const { app, node } = await openApp()
    expect((await app.server.inject('/readyz')).json()).toEqual({ ok: true, checks: {} })
    const verbose = await app.server.inject('/readyz?verbose')
    expect(verbose.json()).toEqual({
      ok: true,
      checks: { ...node.readiness().checks, leader: 'ok', disk: 'ok', http: 'ok' },
    })
    expect((await app.server.inject('/livez?verbose=true')).json()).toEqual({ ok: true, checks: { process: 'ok' } })
  })
})

describe('a leadership transfer', () => {
  const url = '/v1/leader/transfer'

  it('accepts a member name or any form of empty body', async () => {
    const { app, node } = await openApp()
    const transfer = vi.spyOn(node, 'transferLeadership').mockImplementation(async () => {
      node.nodeInfo = () => ({ ...node.real.nodeInfo(), leaderName: 'n2' })
    })
    const types = ['application/json', 'application/json; charset=utf-8', 'application/x-www-form-urlencoded']
    for (const type of types) {
      const response = await app.server.inject({
        method: 'POST',
        url,
        headers: { 'content-type': type },
        payload: '{"to":"n2"}',
      })
      expect([response.statusCode, response.payload]).toEqual([204, ''])
      expect(response.headers).toMatchObject({ 'quorate-leader': 'n2', 'cache-control': 'no-store' })
    }
    expect((await app.server.inject({ method: 'POST', url })).statusCode).toBe(204)
    expect((await app.server.inject({ method: 'POST', url, payload: '{}' })).statusCode).toBe(204)
    const empty = { method: 'POST', url, headers: { 'content-type': 'application/json' } } as const
    expect((await app.server.inject(empty)).statusCode).toBe(204)
    expect(transfer.mock.calls.map(([to]) => to)).toEqual(['n2', 'n2', 'n2', undefined, undefined, undefined])
  })

  it('rejects any other body', async () => {
    const { app, node } = await openApp()
    const transfer = vi.spyOn(node, 'transferLeadership')
    const post = (payload: string, type = 'application/json') =>
      app.server.inject({ method: 'POST', url, headers: { 'content-type': type }, payload })
    const bad = ['[]', 'null', '1', '"n2"', '{"to":1}', '{"to":null}', '{"to":""}', '{"to":"a b"}', '{"To":"n2"}']
    const worse = [
      '{"to":"n2","x":1}',
      '{"__proto__":{"to":"n2"}}',
      '{"constructor":{}}',
      '{"to":"n2","to":"n3"}',
      '{',
      '{}\ufeff',
    ]
    for (const payload of [...bad, ...worse]) expectInjectedProblem(await post(payload), 400, 'BAD_REQUEST')
    expectInjectedProblem(await post('['.repeat(60_000)), 400, 'BAD_REQUEST')
    expectInjectedProblem(await post(`{"to":"${'a'.repeat(70_000)}"}`), 413, 'VALUE_TOO_LARGE')
    for (const type of ['text/plain', 'foo', 'application/jsonx', 'application/vnd.x+json'])
      expectInjectedProblem(await post('{}', type), 415, 'UNSUPPORTED_MEDIA_TYPE')
    expectInjectedProblem(await app.server.inject({ method: 'POST', url: `${url}?to=n2` }), 400, 'BAD_PARAMETER')
    const keyed = { method: 'POST', url, headers: { 'idempotency-key': 'k' } } as const
    expectInjectedProblem(await app.server.inject(keyed), 400, 'BAD_REQUEST')
    expect(transfer).not.toHaveBeenCalled()
  })

  it('to an unknown member fails with MEMBER_NOT_FOUND', async () => {
    const { app } = await openApp()
    const response = await app.server.inject({ method: 'POST', url, payload: '{"to":"n9"}' })
    expectInjectedProblem(response, 404, 'MEMBER_NOT_FOUND')
  })
})

// The OpenAPI description lists exactly the routes that exist, and responses conform to its schemas.
import { Value } from 'typebox/value'
import { describe, expect, it } from 'vitest'
import type { TSchema } from 'typebox'
import {
  ALLOW,
  DEMOTE_ROUTE,
  DISTRUST_ROUTE,
  ELECTION_ROUTE,
  KEEP_ALIVE_ROUTE,
  KEY_ROUTE,
  LEASE_ROUTE,
  LOCK_ROUTE,
  MEMBERS_ROUTE,
  PAGE_ROUTE,
  GATEWAY_ROUTE,
  PROMOTE_ROUTE,
  REPLACE_ROUTE,
  ADOPT_STORE_ROUTE,
  MOVE_STORE_ROUTE,
  STORE_ROUTE,
} from '../../../src/api/routes.ts'
import * as schemas from '../../../src/api/json/schemas.ts'
import { compactAt, enqueue, grantLease, openApp } from './harness.ts'

interface Document {
  readonly openapi: string
  readonly info: { readonly version: string }
  readonly paths: Record<string, Record<string, { responses?: Record<string, unknown> }>>
  readonly components: { readonly schemas: Record<string, unknown> }
}

const describeApi = async (): Promise<{ document: Document; text: string }> => {
  const { app } = await openApp()
  const response = await app.server.inject('/v1/openapi.json')
  return { document: response.json(), text: response.payload }
}

/** The public paths of routes that have path parameters. */
const OUTSIDE: Readonly<Record<string, readonly string[]>> = {
  [KEY_ROUTE]: ['/v1/kv/{key}', '/v1/kv64/{key64}'],
  [LEASE_ROUTE]: ['/v1/leases/{id}'],
  [KEEP_ALIVE_ROUTE]: ['/v1/leases/{id}/keepalive'],
  [LOCK_ROUTE]: ['/v1/locks/{name}'],
  [ELECTION_ROUTE]: ['/v1/elections/{name}'],
  [PAGE_ROUTE]: [],
  [GATEWAY_ROUTE]: [],
  [MEMBERS_ROUTE]: ['/v1/members/{names}'],
  [PROMOTE_ROUTE]: ['/v1/members/{names}/promote'],
  [DEMOTE_ROUTE]: ['/v1/members/{names}/demote'],
  [REPLACE_ROUTE]: ['/v1/members/{name}/replace'],
  [DISTRUST_ROUTE]: ['/v1/members/{name}/distrust'],
  [STORE_ROUTE]: ['/v1/stores/{store}'],
  [MOVE_STORE_ROUTE]: ['/v1/stores/{store}/move'],
  [ADOPT_STORE_ROUTE]: ['/v1/stores/{store}/adopt'],
}

const METHODS = ['get', 'head', 'put', 'post', 'delete']
const methodsOf = (item: object | undefined): string[] =>
  METHODS.filter((method) => item !== undefined && method in item)

describe('the OpenAPI description', () => {
  it('lists exactly the existing routes and methods', async () => {
    const { document } = await describeApi()
    expect(document.openapi).toBe('3.1.0')
    expect(document.info.version).toBe('0.1.0')
    const described = new Map(Object.entries(document.paths))
    for (const [route, allow] of ALLOW) {
      const methods = allow
        .toLowerCase()
        .split(', ')
        .filter((method) => method !== 'options')
      for (const path of OUTSIDE[route] ?? [route]) {
        expect([path, methodsOf(described.get(path)).sort()]).toEqual([path, methods.sort()])
        described.delete(path)
      }
    }
    expect([...described.keys()]).toEqual([])
  })

  it('describes only operations that the server routes', async () => {
    const { document } = await describeApi()
    const { app, node } = await openApp()
    const lease = '00000000000000ff'
    node.changeMembers = async () => ({ voters: 3, tolerance: 1 })
    // Makes a watch terminate.
    await compactAt(node, 2)
    // test/server/stores/routes.test.ts checks the routes of stores, which need a supervisor.
    for (const [path, item] of Object.entries(document.paths).filter(([one]) => !one.startsWith('/v1/stores')))
      for (const method of methodsOf(item)) {
        const filled = path
          .replace('{key}', 'a')
          .replace('{key64}', 'YQ')
          .replace(/\{names?\}/, 'a')
          .replace('{id}', lease)
        const url = filled === '/v1/watch' ? `${filled}?revision=0` : filled
        await app.server.inject({ method: 'PUT', url: '/v1/kv/a', payload: 'x' })
        // An earlier request may have revoked the lease.
        await node.apply({ op: 'lease-grant', lease, ttlMs: 9_000 })
        const response = await app.server.inject({ method: method as 'get', url })
        expect([path, method, response.statusCode]).not.toContain(405)
        expect([path, method, response.statusCode]).not.toContain(404)
        expect(Object.keys(item[method]!.responses!)).toContain(String(response.statusCode))
      }
  })

  it('describes bearer authentication', async () => {
    const { document } = await describeApi()
    expect(document).toMatchObject({
      components: { securitySchemes: { token: { type: 'http', scheme: 'bearer' } } },
      security: [{ token: [] }, {}],
    })
  })

  it('references only schemas that it defines', async () => {
    const { document, text } = await describeApi()
    const names = [...text.matchAll(/"\$ref":"#\/components\/schemas\/(\w+)"/g)].map((match) => match[1]!)
    expect(names.length).toBeGreaterThan(10)
    for (const name of names) expect(document.components.schemas).toHaveProperty(name)
  })
})

const fits = (schema: TSchema, document: unknown): void => expect([...Value.Errors(schema, document)]).toEqual([])

describe('a schema', () => {
  it('matches the server’s responses', async () => {
    const { app, node } = await openApp()
    node.changeMembers = async () => ({ voters: 3, tolerance: 1 })
    const ask = async (method: 'GET' | 'PUT' | 'DELETE', url: string, payload?: string): Promise<unknown> =>
      (await app.server.inject({ method, url, ...(payload === undefined ? {} : { payload }) })).json()
    fits(schemas.PutAnswer, await ask('PUT', '/v1/kv/a?prev', 'x'))
    fits(schemas.PutAnswer, await ask('PUT', '/v1/kv/a?prev', 'y'))
    fits(schemas.DeleteAnswer, await ask('DELETE', '/v1/kv/a?prev'))
    fits(schemas.DeleteAnswer, await ask('DELETE', '/v1/kv/a'))
    fits(schemas.Problem, await ask('GET', '/v1/kv/a'))
    fits(schemas.Problem, await ask('PUT', '/v1/kv/a?cas=7'))
    fits(schemas.StatusAnswer, await ask('GET', '/v1/status'))
    fits(schemas.ClusterAnswer, await ask('GET', '/v1/cluster'))
    fits(schemas.MembersAnswer, await ask('DELETE', '/v1/members?names=n4'))
    fits(schemas.HealthAnswer, await ask('GET', '/readyz?verbose'))
    fits(schemas.VersionAnswer, await ask('GET', '/version'))
    fits(schemas.RootAnswer, await ask('GET', '/'))
  })

  it('matches the responses for ranges, leases, locks and elections', async () => {
    const { app, node } = await openApp()
    const lease = '00000000000000ff'
    const ask = async (method: 'GET' | 'POST' | 'DELETE', url: string, payload?: string): Promise<unknown> =>
      (await app.server.inject({ method, url, ...(payload === undefined ? {} : { payload }) })).json()
    fits(schemas.AddAnswer, await ask('POST', '/v1/kv/a/b?add=-1'))
    await grantLease(node, lease)
    await app.server.inject({ method: 'PUT', url: `/v1/kv/b?lease=${lease}`, payload: 'x' })
    for (const query of ['', '?limit=1', '?countOnly', '?keysOnly', '?separator=/'])
      fits(schemas.EntryPage, await ask('GET', `/v1/kv${query}`))
    fits(schemas.LeasesAnswer, await ask('GET', '/v1/leases'))
    fits(schemas.LeaseInfoAnswer, await ask('GET', `/v1/leases/${lease}`))
    for (const kind of ['lock', 'election'] as const)
      for (const owner of ['me', 'you']) await enqueue(node, kind, 'a', owner, kind === 'election' ? 'v' : '')
    await enqueue(node, 'lock', '\xff')
    fits(schemas.LocksAnswer, await ask('GET', '/v1/locks'))
    for (const name of ['a', '%ff']) {
      fits(schemas.LockInfoAnswer, await ask('GET', `/v1/locks/${name}`))
      fits(schemas.ElectionInfoAnswer, await ask('GET', `/v1/elections/${name}`))
    }
    node.script = () => ({ kind: 'lock', revision: 3, token: 3, lease, isHeld: true })
    fits(schemas.LockAnswer, await ask('POST', '/v1/locks/a', '{"ttl":1}'))
    node.script = () => ({ kind: 'unlocked', revision: 3, wasHeld: true })
    fits(schemas.UnlockAnswer, await ask('DELETE', '/v1/locks/a?token=3'))
    node.script = () => ({ kind: 'lease', revision: 3, lease, ttlMs: 9 })
    fits(schemas.LeaseAnswer, await ask('POST', '/v1/leases', '{"ttl":1}'))
    fits(schemas.KeepAliveAnswer, await ask('POST', `/v1/leases/${lease}/keepalive`))
    node.script = () => ({ kind: 'lease-revoked', revision: 3, count: 1 })
    fits(schemas.RevokeAnswer, await ask('DELETE', `/v1/leases/${lease}`))
    node.script = () => ({ kind: 'txn', revision: 3, succeeded: true, results: [] })
    fits(schemas.TxnAnswer, await ask('POST', '/v1/txn', '{}'))
    node.script = () => undefined
    fits(schemas.CompactAnswer, await ask('POST', '/v1/compact', '{"revision":2}'))
    node.script = () => ({ kind: 'purged', revision: 3, index: 7, currentRevision: 2 })
    fits(schemas.PurgeAnswer, await ask('POST', '/v1/purge', '{"key":"a"}'))
    fits(schemas.PurgeStatusAnswer, await ask('GET', '/v1/purge'))
    node.script = () => undefined
    fits(schemas.DigestAnswer, await ask('GET', '/v1/digest'))
  })
})

// The server behaves as its endpoints declare. conformance.ts validates the responses of all HTTP tests.
import { describe, expect, it, onTestFinished } from 'vitest'
import { ENDPOINTS } from '../../../src/server/http/routes.ts'
import { VERSION } from '../../../src/version.ts'
import { openAccounts } from './accounts-harness.ts'
import { published, violationsOf } from './conformance.ts'
import { compactAt, openApp } from './harness.ts'

interface Document {
  readonly openapi: string
  readonly info: { readonly version: string }
  readonly paths: Record<string, Record<string, { operationId?: string; responses?: Record<string, unknown> }>>
  readonly components: { readonly schemas: Record<string, unknown> }
}

const describeApi = async (): Promise<{ document: Document; text: string }> => {
  const { app } = await openApp()
  const response = await app.server.inject('/v1/openapi.json')
  return { document: response.json(), text: response.payload }
}

const METHODS = ['get', 'head', 'put', 'post', 'delete']
const methodsOf = (item: object | undefined): string[] =>
  METHODS.filter((method) => item !== undefined && method in item)

describe('the OpenAPI description', () => {
  it('describes only operations that the server routes', async () => {
    const { document } = await describeApi()
    const { app, node } = await openApp()
    const lease = '00000000000000ff'
    node.changeMembers = async () => ({ voters: 3, tolerance: 1 })
    // Makes a watch terminate.
    await compactAt(node, 2)
    // test/stores/routes.slow.test.ts checks the routes of stores, which need a supervisor.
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
      openapi: '3.1.0',
      info: { version: VERSION },
      components: { securitySchemes: { token: { type: 'http', scheme: 'bearer' } } },
      security: [{ token: [] }, {}],
    })
  })

  it('gives every operation a unique ID, which does not change', async () => {
    const { document } = await describeApi()
    const operations = Object.entries(document.paths).flatMap(([path, item]) =>
      methodsOf(item).map((method) => [item[method]!.operationId, `${method.toUpperCase()} ${path}`]),
    )
    expect(new Set(operations.map(([id]) => id)).size).toBe(operations.length)
    // Generated clients use these names. Update the file only to add lines.
    const lines = operations.map((operation) => `${operation.join(' ')}\n`)
    await expect(lines.sort().join('')).toMatchFileSnapshot('operation-ids.txt')
  })

  it('declares 64 bits for every integer, and no default that a generator could send', async () => {
    JSON.parse((await describeApi()).text, (name, part) => {
      if ([part?.type].flat().includes('integer')) expect(part.format, name).toBe('int64')
      expect(name).not.toBe('default')
      return part
    })
  })

  it('allows new fields and error codes in responses, but not in requests', async () => {
    const { schemas } = (await describeApi()).document.components
    for (const [name, schema] of Object.entries(schemas))
      expect(JSON.stringify(schema).includes('"additionalProperties":false'), name).toBe(name.endsWith('Request'))
    const problem = { type: '', title: '', status: 400, detail: '', outcome: 'unknown', retryable: false }
    expect(published.validate('Problem', { ...problem, code: 'OF_A_LATER_RELEASE' })).toBe(true)
  })

  it('describes the requests that earlier clients send, and the node still serves them', async () => {
    const { app } = await openApp()
    const txn = JSON.parse(
      '{"if":[{"key":"a","version":0},{"key":"a","version":{"!=":1}}],"then":[{"put":{"key":"a","value":"1","ttl":30}}]}',
    )
    expect(published.validate('TxnRequest', txn)).toBe(true)
    expect(published.validate('TxnRequest', { if: [{ key: 'a', version: { '<=': 1 } }] })).toBe(false)
    expect((await app.server.inject({ method: 'POST', url: '/v1/txn', payload: txn })).json().succeeded).toBe(true)
    const put = await app.server.inject({ method: 'PUT', url: '/v1/kv/a?prev=true&timeout=5s', payload: '2' })
    expect(put.json()).toMatchObject({ prev: { value: '1' } })
    expect((await app.server.inject('/v1/kv?limit=100&consistency=linearizable')).json().count).toBe(1)
  })

  it('references only schemas that it defines', async () => {
    const { document, text } = await describeApi()
    const names = [...text.matchAll(/"\$ref":"#\/components\/schemas\/(\w+)"/g)].map((match) => match[1]!)
    expect(names.length).toBeGreaterThan(10)
    for (const name of names) expect(document.components.schemas).toHaveProperty(name)
  })
})

/** Valid values for the parameters that some endpoint cannot do without. */
const NEEDED = {
  add: '1',
  append: 'true',
  touch: 'true',
  lease: '00000000000000ff',
  token: '1',
  names: 'a',
  prefix: 'a',
  since: 'r1',
}

const urlOf = (path: string): string => path.replace(/\{\w+\}/, '00000000000000ff')

describe('every endpoint', () => {
  it('rejects a parameter that violates its schema', async () => {
    const { app } = await openApp()
    for (const { method, path, parameters = {} } of ENDPOINTS)
      for (const [name, { schema }] of Object.entries(parameters)) {
        if (!('pattern' in schema || 'enum' in schema)) continue
        const others = Object.entries(NEEDED).filter(([other]) => other in parameters && !name.startsWith(other))
        const url = `${urlOf(path)}?${new URLSearchParams([...others, [name, '!']]).toString()}`
        const response = await app.server.inject({ method, url })
        expect(response.json(), `${method} ${url}`).toMatchObject({
          status: 400,
          detail: expect.stringContaining(`parameter ${name} `),
        })
      }
  })

  it.each([{ 'content-encoding': 'gzip' }, { 'transfer-encoding': 'gzip, chunked' }])(
    'rejects %j exactly if it uses the body',
    async (headers) => {
      const { app } = await openApp()
      for (const { method, path, parameters = {}, body } of ENDPOINTS.filter((one) => one.method !== 'GET')) {
        const query = new URLSearchParams(Object.entries(NEEDED).filter(([name]) => name in parameters))
        const url = `${urlOf(path)}?${query.toString()}`
        const type = body?.kind === 'raw' ? body.type : 'application/json'
        const response = await app.server.inject({
          method,
          url,
          headers: { ...headers, 'content-type': type },
          payload: '{}',
        })
        expect.soft(response.statusCode === 415, `${method} ${url}`).toBe(body?.kind === 'raw' || body?.kind === 'json')
      }
    },
  )

  it('requires a token and a permission exactly if it declares so', async () => {
    const accounts = await openAccounts()
    onTestFinished(() => accounts.close())
    await accounts.init()
    await accounts.ask('POST', '/v1/auth', { body: { mode: 'enforce', accounts: { nobody: { roles: [] } } } })
    const token = await accounts.tokenOf('nobody')
    const bodies = {
      TxnRequest: { if: [{ key: 'a', version: 1 }] },
      RevertRequest: { key: 'a', to: 'r1' },
      LeaseRequest: { ttl: 9 },
      LockRequest: { ttl: 9 },
      ElectionRequest: { value: 'a' },
      CompactRequest: { revision: 1 },
      AdvanceRevisionRequest: { revision: 1 },
      PurgeRequest: { key: 'a' },
      MoveStoreRequest: { from: 'a', to: 'b' },
      AuthRequest: { mode: 'off' },
      TokenRequest: { account: 'nobody' },
    }
    // Batches and the gateway report errors in their own formats.
    for (const endpoint of ENDPOINTS.filter(({ path }) => path !== '/v1/batch' && path !== '/v3/{call}')) {
      const { method, path, parameters = {}, permission } = endpoint
      const query = new URLSearchParams(Object.entries(NEEDED).filter(([name]) => name in parameters))
      const [url, body] = [`${urlOf(path)}?${query.toString()}`, bodies[endpoint.body?.name]]
      const anonymous = await accounts.ask(method, url, { token: '', body })
      expect(anonymous.status, `${method} ${path} needs a sample in bodies or NEEDED`).not.toBe(400)
      expect.soft(anonymous.status === 401, `${method} ${url}: ${anonymous.status}`).toBe(permission !== 'none')
      const isOpen = /^(none|account|ownership)/.test(permission.byNode ?? permission)
      const { status } = await accounts.ask(method, url, { token, body })
      expect.soft(status === 403, `${method} ${url} with a token: ${status}`).toBe(!isOpen)
    }
  })
})

describe('the validation of responses', () => {
  it('accepts those of a purge', async () => {
    const { app, node } = await openApp()
    node.script = () => ({ kind: 'purged', revision: 3, index: 7, currentRevision: 2 })
    const response = await app.server.inject({ method: 'POST', url: '/v1/purge', payload: '{"key":"a"}' })
    expect(response.json()).toMatchObject({ revision: 3, currentRevision: 2 })
  })

  it.each([
    ['undeclared status', 418, [], ''],
    ['undeclared header', 200, ['Quorate-Lease', '1'], ''],
    ['undeclared type', 200, ['Content-Type', 'text/plain'], ''],
    ['invalid body', 200, ['Content-Type', 'application/json'], '{"compactRevision":1,"more":1}'],
  ])('reports an %s', (violation, status, headers, body) => {
    const request = { method: 'POST', route: '/v1/compact', target: '/v1/compact' }
    expect(violationsOf(request, status, headers, body)).toEqual([expect.stringContaining(violation)])
  })
})

it('rejects an empty body wherever one is required, but not an empty transaction', async () => {
  const { app, node } = await openApp()
  const required = ENDPOINTS.filter(({ path, body }) => body?.isRequired && !path.startsWith('/v1/stores'))
  expect(required.map(({ path }) => path)).toContain('/v1/txn')
  for (const { method, path, body } of required)
    for (const payload of [undefined, '', ' \n', '\ufeff']) {
      const headers = { 'content-type': body.type ?? 'application/json' }
      const { statusCode } = await app.server.inject({ method, url: path.replace(/\{.*\}/, 'a'), headers, payload })
      expect(statusCode, `${path} ${JSON.stringify(payload)}`).toBe(400)
    }
  expect(node.writes).toEqual([])
  expect((await app.server.inject({ method: 'POST', url: '/v1/txn', payload: '{}' })).json().succeeded).toBe(true)
})

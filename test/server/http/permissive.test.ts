// Permissive mode, which precedes enforcement: what is allowed, what is reported to administrators, and how the audit
// log records rejected requests.
import { beforeEach, describe, expect, it } from 'vitest'
import { openAccounts } from './accounts-harness.ts'

let fixture
let lines
const ask = (...request) => fixture.ask(...request)
const change = async (body) => expect(await ask('POST', '/v1/auth', { body })).toMatchObject({ status: 200 })
const missing = async () => JSON.parse((await ask('GET', '/v1/auth')).text).missing
const grantsOf = async (options) => JSON.parse((await ask('GET', '/v1/auth/self', options)).text).grants
const allowing = (allow, ...prefixes) => ({ grants: prefixes.map((prefix) => ({ prefix, allow: [allow] })) })

beforeEach(async () => {
  lines = []
  fixture = await openAccounts({ audit: { write: (line) => lines.push(line) } })
  await fixture.init()
  await change({ roles: { web: {} }, accounts: { shop: { roles: ['web'] } } })
  return fixture.close
})

describe('in permissive mode', () => {
  it('each request is counted once, under the prefix that its role lacks', async () => {
    const token = await fixture.tokenOf('shop')
    for (const key of ['a', 'b', 'c']) await ask('PUT', `/v1/kv/services/web/${key}`, { token, body: 'x' })
    await ask('GET', '/v1/kv?prefix=config/', { token })
    await ask('GET', '/v1/kv?from=config/a&to=config/z', { token })
    await ask('POST', '/v1/locks/jobs/1', { token, body: { ttl: '1s' } })
    await ask('GET', '/metrics', { token })
    await ask('GET', '/v1/locks/jobs/1', { token: '' })
    const told = (await missing()).map(({ account, needs, on, count }) => [account, needs, on, count])
    expect(told).toEqual([
      ['shop', 'write', 'services/web/', 3],
      ['shop', 'read', 'config/', 2],
      ['shop', 'lock', 'jobs/', 1],
      ['shop', 'cluster', 'metrics', 1],
      ['', 'token', null, 1],
    ])
  })

  it('a permission that has since been granted is no longer reported as missing', async () => {
    const token = await fixture.tokenOf('shop')
    await ask('PUT', '/v1/kv/a/1', { token, body: 'x' })
    await ask('PUT', '/v1/kv/b/1', { token, body: 'x' })
    await change({ roles: { web: allowing('write', 'a/') } })
    expect(await missing()).toMatchObject([{ account: 'shop', on: 'b/', count: 1 }])
    await change({ accounts: { shop: null } })
    expect(await missing()).toEqual([])
  })

  it('requests without a token still work, except for changing permissions', async () => {
    const requests = [
      ['GET', '/v1/backup', undefined, 200],
      ['POST', '/v1/compact', { revision: 1 }, 200],
      ['DELETE', '/v1/members?names=n9', undefined, 200],
      ['POST', '/v1/cluster/version', {}, 200],
      ['POST', '/v1/auth', { accounts: { protocolHandler: { roles: ['admin'] } } }, 401],
      ['POST', '/v1/auth/tokens', { account: 'admin' }, 401],
    ]
    for (const [method, url, body, status] of requests)
      expect(await ask(method, url, { token: '', body }), url).toMatchObject({ status })
  })
})

it('the changes in one request are validated by their combined result', async () => {
  await change({ roles: { web: null, app: allowing('read', '') }, accounts: { shop: { roles: ['app'] } }, all: true })
  const first = JSON.parse((await ask('GET', '/v1/auth')).text).tokens[0]
  const { token, id } = JSON.parse((await ask('POST', '/v1/auth/tokens', { body: { account: 'shop' } })).text)
  await change({ accounts: { shop: null }, roles: { app: null }, revoke: [id, id] })
  expect(await ask('POST', '/v1/auth', { body: { revoke: [first.id] } })).toMatchObject({ status: 409 })
  expect(JSON.parse((await ask('GET', '/v1/auth/self', { token })).text)).toMatchObject({ account: '' })
})

it('an account can read its own grants, and no others', async () => {
  const web = allowing('read', 'a/', 'b/')
  await change({ roles: { web, other: allowing('read', 'c/') }, mode: 'enforce' })
  expect(await grantsOf({ token: await fixture.tokenOf('shop') })).toEqual(web.grants)
  expect(await grantsOf({ token: '' })).toEqual([])
  expect(await grantsOf({})).toEqual([{ prefix: '', allow: ['read', 'write', 'lock'] }])
})

it('a token can be registered again only for its own account', async () => {
  const token = await fixture.tokenOf('shop')
  await change({ mode: 'enforce' })
  const register = (account, options) => ask('POST', '/v1/auth/tokens', { body: { account, token }, ...options })
  expect(await register('admin')).toMatchObject({ code: 'CONFLICT', text: expect.stringContaining('account shop') })
  expect(await register('admin', { token: '' })).toMatchObject({ status: 401 })
  expect(await register('shop')).toMatchObject({ status: 200 })
  expect(JSON.parse((await ask('GET', '/v1/auth/self', { token })).text)).toMatchObject({ account: 'shop' })
})

describe('the audit log', () => {
  it('records every rejection with the client address and token id', async () => {
    const { token, id } = JSON.parse((await ask('POST', '/v1/auth/tokens', { body: { account: 'shop' } })).text)
    await change({ mode: 'enforce' })
    const rejected = [
      ['GET', '/v1/kv/a'],
      ['GET', '/v1/kv/a?consistency=stale'],
      ['GET', '/v1/kv?prefix=', undefined, { accept: 'application/x-ndjson' }],
      ['PUT', '/v1/kv/a', 'x'],
      ['GET', '/v1/watch?prefix='],
      ['GET', '/v1/locks/a'],
      ['POST', '/v1/locks/a', { ttl: '1s' }],
      ['GET', '/v1/elections/a'],
      ['GET', '/v1/elections/a?watch'],
      ['GET', '/metrics'],
      ['GET', '/v1/backup'],
      ['GET', '/v1/auth'],
      ['POST', '/v1/auth', { mode: 'off' }],
      ['DELETE', '/v1/members?names=n9'],
      ['POST', '/v1/leader/transfer', {}],
    ]
    for (const [method, url, body, headers] of rejected) {
      lines.length = 0
      expect(await ask(method, url, { token, body, headers }), url).toMatchObject({ code: 'PERMISSION_DENIED' })
      const who = { account: 'shop', token: id, address: '127.0.0.1' }
      expect(lines, url).toMatchObject([{ ...who, op: 'request', outcome: 'PERMISSION_DENIED' }])
    }
    lines.length = 0
    await ask('GET', '/v1/kv/a', { token: 'wrong' })
    expect(lines).toMatchObject([
      { account: '', token: expect.stringMatching(/^[0-9a-f]{16}$/), outcome: 'UNAUTHENTICATED' },
    ])
  })

  it('records requests that the HTTP server rejects before checking permissions', async () => {
    const headers = { origin: 'https://other.example' }
    expect(await ask('GET', '/v1/kv/a', { headers })).toMatchObject({ code: 'FORBIDDEN' })
    expect(lines.at(-1)).toMatchObject({ account: 'admin', address: '127.0.0.1', op: 'request', outcome: 'FORBIDDEN' })
  })

  it('records a second attempt to create the first administrator', async () => {
    await ask('POST', '/v1/auth/init', { token: '', body: {} })
    expect(lines.at(-1)).toMatchObject({ account: '', address: '127.0.0.1', op: 'request', outcome: 'auth-exists' })
  })
})

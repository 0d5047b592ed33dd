// Authorization of every operation, with every kind of grant, through every entry point.
import { beforeEach, describe, expect, it } from 'vitest'
import { endpointOf, ENDPOINTS } from '../../../src/server/http/routes.ts'
import { isAllowed, ROLES } from '../../support/permissions.ts'
import { openAccounts } from './accounts-harness.ts'
import { LEASE, REQUESTS } from './permission-requests.ts'

let fixture
const ask = (...request) => fixture.ask(...request)

/** Creates an account with one role that has these grants, and returns its token. */
async function accountWith(name, role) {
  const made = await ask('POST', '/v1/auth', {
    body: { roles: { [name]: role }, all: true, accounts: { [name]: { roles: [name] } } },
  })
  expect(made).toMatchObject({ status: 200 })
  return fixture.tokenOf(name)
}

async function enforce() {
  await fixture.init()
  expect(await ask('POST', '/v1/auth', { body: { mode: 'enforce' } })).toMatchObject({ status: 200 })
  expect(await ask('PUT', '/v1/kv/web/a', { body: '1' })).toMatchObject({ status: 201 })
}

beforeEach(async () => {
  fixture = await openAccounts()
  return fixture.close
})

describe('permissions', () => {
  it('have a row in REQUESTS for every route that is not public', () => {
    const tested = new Set(REQUESTS.map(({ method, url }) => endpointOf(method, url)))
    const untested = ENDPOINTS.filter((endpoint) => endpoint.permission !== 'none' && !tested.has(endpoint))
    // The gateway has its table in test/server/etcd/permissions.test.ts.
    expect(untested.map(({ method, path }) => `${method} ${path}`)).toEqual(['POST /v3/{call}'])
  })

  it('are enabled in two steps, and the first administrator can be created only once', async () => {
    expect(await ask('PUT', '/v1/kv/web/a', { body: '1', token: '' })).toMatchObject({ status: 201 })
    const made = await ask('POST', '/v1/auth/init', { body: {}, token: '' })
    expect(made.status).toBe(200)
    fixture.admin = JSON.parse(made.text).token
    expect(await ask('POST', '/v1/auth/init', { body: {} })).toMatchObject({ status: 409, code: 'CONFLICT' })
    // If the response was lost, the caller has no token to retry with.
    const again = await ask('POST', '/v1/auth/init', { body: {}, token: '' })
    expect(again).toMatchObject({ status: 409, text: expect.stringContaining('run quorate auth rescue') })
    // All requests are still allowed, except changes to permissions.
    expect(await ask('GET', '/v1/kv/web/a', { token: '' })).toMatchObject({ status: 200, text: '1' })
    expect(await ask('GET', '/v1/backup', { token: '' })).toMatchObject({ status: 200 })
    expect(await ask('POST', '/v1/cluster/version', { token: '', body: {} })).toMatchObject({ status: 200 })
    expect(await ask('POST', '/v1/auth', { token: '', body: { mode: 'off' } })).toMatchObject({
      code: 'UNAUTHENTICATED',
    })
    const { mode, missing } = JSON.parse((await ask('GET', '/v1/auth')).text)
    expect({ mode, missing }).toMatchObject({
      mode: 'permissive',
      missing: [{ account: '', needs: 'token', on: null, count: 3 }],
    })
    expect(await ask('POST', '/v1/auth', { body: { mode: 'enforce' } })).toMatchObject({ status: 200 })
    expect(await ask('GET', '/v1/kv/web/a', { token: '' })).toMatchObject({ status: 401, code: 'UNAUTHENTICATED' })
    expect(await ask('GET', '/v1/kv/web/a')).toMatchObject({ status: 200, text: '1' })
  })

  it('are enforced for every operation, kind of grant and entry point', async () => {
    await enforce()
    await ask('POST', '/v1/leases', { body: { id: LEASE, ttl: '1h' } })
    for (const [name, role] of Object.entries(ROLES)) {
      const token = role === undefined ? fixture.admin : await accountWith(name, role)
      for (const { what, method, url, more, needs } of REQUESTS) {
        // A revert needs `write` only on the keys that it changes.
        if (url === '/v1/revert') await ask('PUT', '/v1/kv/web/a', { body: 'x' })
        const response = await ask(method, url, { ...more, token })
        const isRejected = response.code === 'PERMISSION_DENIED' || response.text.includes('has no permission to')
        expect
          .soft(isRejected, `${name}: ${what}: ${response.text.slice(0, 200)}`)
          .toBe(!needs.every((need) => isAllowed(role, need)))
        expect(response.status).not.toBe(401)
      }
    }
    const { paths } = JSON.parse((await ask('GET', '/v1/openapi.json')).text)
    for (const { what, method, url, more } of REQUESTS) {
      const response = await ask(method, url, { ...more, token: '' })
      expect(response, what).toMatchObject({ status: 401, code: 'UNAUTHENTICATED' })
      expect(response.headers, what).toMatchObject({ 'www-authenticate': 'Bearer realm="quorate"' })
      const described = endpointOf(method, url).path
      expect(paths[described][method.toLowerCase()].responses, what).toHaveProperty('401.headers.WWW-Authenticate')
    }
    const wrong = await ask('GET', '/v1/kv/web/a', { token: 'wrong' })
    expect(wrong.text).toContain('may have expired or been revoked')
    expect(wrong.headers).toMatchObject({ 'www-authenticate': 'Bearer realm="quorate", error="invalid_token"' })
  })

  it('do not reveal the revision of an unreadable key, even on a retry', async () => {
    await enforce()
    const token = await accountWith('blind', { grants: [{ prefix: 'web/', allow: ['write'] }] })
    const headers = { 'if-match': '"99999"', 'idempotency-key': 'twice' }
    for (const _ of ['first', 'repeated']) {
      const response = await ask('PUT', '/v1/kv/web/a', { token, body: 'x', headers })
      expect(response).toMatchObject({ status: 412, code: 'PRECONDITION_FAILED' })
      expect(JSON.parse(response.text)).not.toHaveProperty('currentRevision')
    }
    expect(
      JSON.parse((await ask('PUT', '/v1/kv/web/a', { body: 'x', headers: { 'if-match': '"99999"' } })).text),
    ).toHaveProperty('currentRevision')
  })

  it('distinguish a lease of another account from a missing permission for the key', async () => {
    await enforce()
    await ask('POST', '/v1/leases', { body: { id: LEASE, ttl: '1h' } })
    const token = await accountWith('web', { grants: [{ prefix: 'web/', allow: ['write'] }] })
    const problemOf = async (key) =>
      JSON.parse((await ask('PUT', `/v1/kv/${key}?lease=${LEASE}`, { token, body: 'x' })).text)
    const problems = [await problemOf('web/b'), await problemOf('other')]
    expect(problems.map(({ code, reason }) => [code, reason])).toEqual([
      ['PERMISSION_DENIED', 'foreign-lease'],
      ['PERMISSION_DENIED', undefined],
    ])
  })
})

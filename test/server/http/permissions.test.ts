// Authorization of every operation, with every kind of grant, through every entry point.
//
// The lint rule is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { beforeAll, describe, expect, it } from 'vitest'
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { endpointOf, ENDPOINTS } from '../../../src/server/http/routes.ts'
import { ADMIN, isAllowed, LOCK, onKey, onPrefix, RANGES, READ, ROLES, WRITE } from '../../support/permissions.ts'
import { openAccounts } from './accounts-harness.ts'

let fixture
const ask = (...request) => fixture.ask(...request)

/** Creates an account with one role that has these grants, and returns its token. */
async function accountWith(name, role) {
  const made = await ask('POST', '/v1/auth', {
    body: { roles: { [name]: role }, accounts: { [name]: { roles: [name] } } },
  })
  expect(made).toMatchObject({ status: 200 })
  return fixture.tokenOf(name)
}

beforeAll(async () => {
  fixture = await openAccounts()
  return fixture.close
})

/** The administrator owns this lease. */
const LEASE = '00000000000000aa'
const STREAM = { isStream: true }
const put = { put: { key: 'web/a', value: 'x' } }
const deep = (operation, levels) => (levels === 0 ? operation : { txn: { then: [deep(operation, levels - 1)] } })
const txn = (body) => ['POST', '/v1/txn', { body }]
const command = (item) => [
  'POST',
  '/v1/batch',
  {
    body: Buffer.from(encodeBatchRequest([{ condition: { kind: 'none' }, ...item }])),
    headers: { 'content-type': BATCH_MEDIA_TYPE },
  },
]

const requestOf = ([what, [method, url, more], needs]) => ({ what, method, url, more, needs })

function requestsOnRange(range) {
  const query = `from=${range.from}${range.to === undefined ? '' : `&to=${range.to}`}`
  const [read, write] = [
    { allow: 'read', ...range },
    { allow: 'write', ...range },
  ]
  return [
    ['list', ['GET', `/v1/kv?${query}`], [read]],
    ['list backwards', ['GET', `/v1/kv?${query}&reverse&limit=1`], [read]],
    ['count', ['GET', `/v1/kv?${query}&countOnly`], [read]],
    ['stream', ['GET', `/v1/kv?${query}`, { headers: { accept: 'application/x-ndjson' } }], [read]],
    ['watch', ['GET', `/v1/watch?${query}`, STREAM], [read]],
    ['watch from a revision', ['GET', `/v1/watch?${query}&revision=2`, STREAM], [read]],
    ['watch with entries', ['GET', `/v1/watch?${query}&initial`, STREAM], [read]],
    ['history', ['GET', `/v1/history?${query}`], [read]],
    ['diff', ['GET', `/v1/diff?${query}&since=r1`], [read]],
    ['delete', ['DELETE', `/v1/kv?${query}`], [write]],
    ['transaction: read', txn({ then: [{ get: range }] }), [read]],
    ['transaction: compare', txn({ if: [{ ...range, version: 9 }] }), [read]],
    ['transaction: delete', txn({ then: [{ delete: range }] }), [write]],
  ].map(([what, request, needs]: [string, unknown, unknown]) => [`${what} ${query}`, request, needs])
}

const REQUESTS = [
  ['read a key', ['GET', '/v1/kv/web/a'], [READ]],
  ['read its past', ['GET', '/v1/kv/web/a?revision=2'], [READ]],
  ['read stale', ['GET', '/v1/kv/web/a?consistency=stale'], [READ]],
  ['wait for a change', ['GET', '/v1/kv/web/a?wait=1ms'], [READ]],
  ['list a prefix', ['GET', '/v1/kv?prefix=web/'], [onPrefix('read', 'web/')]],
  ['count a prefix', ['GET', '/v1/kv?prefix=web/&countOnly'], [onPrefix('read', 'web/')]],
  [
    'stream it',
    ['GET', '/v1/kv?prefix=web/', { headers: { accept: 'application/x-ndjson' } }],
    [onPrefix('read', 'web/')],
  ],
  ['watch a key', ['GET', '/v1/watch?key=web/a', STREAM], [READ]],
  ['history of a key', ['GET', '/v1/history?key=web/a'], [READ]],
  ['diff of a key', ['GET', '/v1/diff?key=web/a&since=r1'], [READ]],
  ['revert a key', ['POST', '/v1/revert', { body: { key: 'web/a', to: 'r1' } }], [READ, WRITE]],
  [
    'revert a prefix',
    ['POST', '/v1/revert', { body: { prefix: 'web/a', to: 'r1' } }],
    [{ ...READ, to: 'web/b' }, WRITE],
  ],
  [
    'plan a revert',
    ['POST', '/v1/revert', { body: { prefix: 'web', to: 'r1', dryRun: true } }],
    [{ allow: 'read', from: 'web', to: 'wec' }, WRITE],
  ],
  ...RANGES.flatMap(requestsOnRange),
  ['put', ['PUT', '/v1/kv/web/a', { body: 'x' }], [WRITE]],
  ['put and see the previous value', ['PUT', '/v1/kv/web/a?prev', { body: 'x' }], [WRITE, READ]],
  ['append', ['POST', '/v1/kv/web/a?append', { body: 'x' }], [WRITE]],
  ['add', ['POST', '/v1/kv/web/n?add=1'], [onKey('write', 'web/n'), onKey('read', 'web/n')]],
  ['delete', ['DELETE', '/v1/kv/web/b'], [onKey('write', 'web/b')]],
  ['delete a prefix', ['DELETE', '/v1/kv?prefix=web/x/'], [onPrefix('write', 'web/x/')]],
  ['transaction: put', txn({ then: [put] }), [WRITE]],
  ['transaction: compare', txn({ if: [{ key: 'web/a', version: 9 }], then: [] }), [READ]],
  ['transaction: the branch that does not run', txn({ if: [], then: [], else: [{ get: { key: 'web/a' } }] }), [READ]],
  ['transaction: put three deep', txn({ then: [deep(put, 3)] }), [WRITE]],
  ['transaction: read three deep', txn({ then: [deep({ get: { prefix: 'web/' } }, 3)] }), [onPrefix('read', 'web/')]],
  ['fenced put', ['PUT', '/v1/kv/web/a?fence=web/a:1', { body: 'x' }], [WRITE, LOCK]],
  ['batch: read', command({ op: 'read', key: 'web/a', consistency: 'linearizable' }), [READ]],
  [
    'batch: put',
    command({ op: 'put', key: 'web/a', value: Buffer.from('x'), contentType: '', wantsPrevious: false }),
    [WRITE],
  ],
  ['batch: compact', command({ op: 'compact', revision: 1 }), [ADMIN]],
  ['batch: purge', command({ op: 'purge', purgedKey: 'web/purged' }), [ADMIN]],
  ['see a lock', ['GET', '/v1/locks/web/a'], [LOCK]],
  ['lock', ['POST', '/v1/locks/web/a', { body: { ttl: '1s' } }], [LOCK]],
  ['unlock', ['DELETE', '/v1/locks/web/a?token=99'], [LOCK]],
  ['see an election', ['GET', '/v1/elections/web/a'], [LOCK]],
  ['be a candidate', ['POST', '/v1/elections/web/a', { body: { ttl: '1s' } }], [LOCK]],
  ['wait for a turn', ['GET', `/v1/locks/web/a?lease=${LEASE}`], [LOCK]],
  ['wait to be elected', ['GET', `/v1/elections/web/a?lease=${LEASE}`], [LOCK]],
  ['observe an election', ['GET', '/v1/elections/web/a?watch', STREAM], [LOCK]],
  ['proclaim', ['POST', '/v1/elections/web/a?token=99', { body: { value: 'x' } }], [LOCK]],
  ['resign', ['DELETE', '/v1/elections/web/a?token=99'], [LOCK]],
  ['list locks', ['GET', '/v1/locks'], []],
  ['look for a lease', ['GET', `/v1/leases/${LEASE}`], []],
  ['renew a lease', ['POST', `/v1/leases/${LEASE}/keepalive`], [ADMIN]],
  ['revoke a lease', ['DELETE', `/v1/leases/${LEASE}`], [ADMIN]],
  ['grant a lease', ['POST', '/v1/leases', { body: { ttl: '1s' } }], []],
  ['list leases', ['GET', '/v1/leases'], []],
  ['see the members', ['GET', '/v1/cluster'], []],
  ['see the status', ['GET', '/v1/status'], []],
  ['list the callers', ['GET', '/v1/clients'], [{ cluster: ['status'] }]],
  ['see the largest holders', ['GET', '/v1/diagnostics'], [{ cluster: ['status'] }]],
  ['read the metrics', ['GET', '/metrics'], [{ cluster: ['metrics', 'status'] }]],
  ['compact', ['POST', '/v1/compact', { body: { revision: 1 } }], [ADMIN]],
  ['advance the revision', ['POST', '/v1/revision', { body: { revision: 1 } }], [ADMIN]],
  ['purge', ['POST', '/v1/purge', { body: { key: 'web/purged' } }], [ADMIN]],
  ['see the progress of purges', ['GET', '/v1/purge'], [ADMIN]],
  ['back up', ['GET', '/v1/backup'], [{ cluster: ['backup'] }]],
  ['change members', ['POST', '/v1/members/n9/promote', { body: {} }], [ADMIN]],
  ['demote a member', ['POST', '/v1/members/n9/demote'], [ADMIN]],
  ['replace a member', ['POST', '/v1/members/n9/replace'], [ADMIN]],
  ['distrust a member', ['POST', '/v1/members/n9/distrust'], [ADMIN]],
  ['remove a member', ['DELETE', '/v1/members/n9'], [ADMIN]],
  ['remove members', ['DELETE', '/v1/members?names=n9'], [ADMIN]],
  ['cancel a change', ['DELETE', '/v1/cluster/change'], [ADMIN]],
  ['transfer leadership', ['POST', '/v1/leader/transfer', { body: { to: 'n9' } }], [ADMIN]],
  ['finish an upgrade', ['POST', '/v1/cluster/version'], [ADMIN]],
  ['see the digest', ['GET', '/v1/digest'], []],
  ['list stores', ['GET', '/v1/stores'], []],
  ['create a store', ['PUT', '/v1/stores/s'], [ADMIN]],
  ['drop a store', ['DELETE', '/v1/stores/s'], [ADMIN]],
  ['move a store', ['POST', '/v1/stores/s/move', { body: { from: 'n1', to: 'n9' } }], [ADMIN]],
  ['adopt a store', ['POST', '/v1/stores/s/adopt'], [ADMIN]],
  ['change accounts', ['POST', '/v1/auth', { body: { mode: 'enforce' } }], [ADMIN]],
  ['see accounts', ['GET', '/v1/auth'], [ADMIN]],
  ['make a token', ['POST', '/v1/auth/tokens', { body: { account: 'admin' } }], [ADMIN]],
].map(requestOf)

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
})

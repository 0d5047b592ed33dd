// Authorization of every operation, with every kind of grant, through every entry point.
//
// The lint rule is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { beforeAll, describe, expect, it } from 'vitest'
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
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

/** The permission that a request requires, and on which names. `{}` means the admin role. */
const onKey = (allow, key) => ({ allow, from: key, to: `${key}\0` })
const onPrefix = (allow, prefix) => ({ allow, from: prefix, to: `${prefix.slice(0, -1)}0` })
const ADMIN = {}

const READ = onKey('read', 'web/a')
const WRITE = onKey('write', 'web/a')
const LOCK = onKey('lock', 'web/a')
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
  ['list without an end', ['GET', '/v1/kv?from=web/'], [{ allow: 'read', from: 'web/', to: undefined }]],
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
  ['grant a lease', ['POST', '/v1/leases', { body: { ttl: '1s' } }], []],
  ['list leases', ['GET', '/v1/leases'], []],
  ['see the members', ['GET', '/v1/cluster'], []],
  ['see the status', ['GET', '/v1/status'], []],
  ['read the metrics', ['GET', '/metrics'], [{ cluster: ['metrics', 'status'] }]],
  ['compact', ['POST', '/v1/compact', { body: { revision: 1 } }], [ADMIN]],
  ['advance the revision', ['POST', '/v1/revision', { body: { revision: 1 } }], [ADMIN]],
  ['purge', ['POST', '/v1/purge', { body: { key: 'web/purged' } }], [ADMIN]],
  ['see the progress of purges', ['GET', '/v1/purge'], [ADMIN]],
  ['back up', ['GET', '/v1/backup'], [{ cluster: ['backup'] }]],
  ['change members', ['POST', '/v1/members/n9/promote', { body: {} }], [ADMIN]],
  ['see accounts', ['GET', '/v1/auth'], [ADMIN]],
  ['make a token', ['POST', '/v1/auth/tokens', { body: { account: 'admin' } }], [ADMIN]],
].map(requestOf)

const allOf = (grant) => ({ ...grant, allow: ['read', 'write', 'lock'] })
const ROLES = {
  nothing: {},
  'reads-a': { grants: [{ key: 'web/a', allow: ['read'] }] },
  'writes-a': { grants: [{ key: 'web/a', allow: ['write'] }] },
  'reads-web': { grants: [{ prefix: 'web/', allow: ['read'] }] },
  'writes-web': { grants: [{ prefix: 'web/', allow: ['write'] }] },
  'locks-web': { grants: [{ prefix: 'web/', allow: ['lock'] }] },
  'all-of-web': { grants: [allOf({ prefix: 'web/' })] },
  'all-of-others': { grants: [allOf({ prefix: 'db/' }), allOf({ prefix: 'web/a/' }), allOf({ key: 'web/' })] },
  'in-two-parts': {
    grants: [
      { prefix: 'web/', allow: ['read'] },
      { prefix: 'web/', allow: ['write'] },
    ],
  },
  'all-keys': { grants: [allOf({ prefix: '' })] },
  'backs-up': { cluster: ['backup', 'metrics'] },
  diagnoses: { cluster: ['status'] },
  admin: undefined,
}

const PROBES = ['db/a', 'web/', 'web/a', 'web/a/b', 'web/b', 'web/n', 'web/x/', 'web/x/y', 'web/\xff', 'web0', 'x']

/** An independent implementation of the rule: a single grant must cover every name in the range. */
function isAllowed(role, need) {
  if (role === undefined) return true
  if (need === ADMIN) return false
  if (need.cluster !== undefined) return need.cluster.some((right) => role.cluster?.includes(right) === true)
  const names = PROBES.filter((name) => name >= need.from && (need.to === undefined || name < need.to))
  return (role.grants ?? []).some(({ key, prefix, allow }) => {
    const covers = (name) => (key === undefined ? name.startsWith(prefix) : name === key)
    return allow.includes(need.allow) && names.every(covers)
  })
}

/** The path in the OpenAPI description. */
const describedAs = (url) =>
  url
    .replace(/\?.*/, '')
    .replace(/^\/v1\/(kv|locks|elections)\/.+/, (_, kind) => `/v1/${kind}/{${kind === 'kv' ? 'key' : 'name'}}`)
    .replace('/n9/', '/{names}/')

describe('permissions', () => {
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
    for (const [name, role] of Object.entries(ROLES)) {
      const token = role === undefined ? fixture.admin : await accountWith(name, role)
      for (const { what, method, url, more, needs } of REQUESTS) {
        const response = await ask(method, url, { ...more, token })
        const isRejected = response.code === 'PERMISSION_DENIED' || response.text.includes('has no permission to')
        expect(isRejected, `${name}: ${what}: ${response.text.slice(0, 200)}`).toBe(
          !needs.every((need) => isAllowed(role, need)),
        )
        expect(response.status).not.toBe(401)
      }
    }
    const { paths } = JSON.parse((await ask('GET', '/v1/openapi.json')).text)
    for (const { what, method, url, more } of REQUESTS) {
      const response = await ask(method, url, { ...more, token: '' })
      expect(response, what).toMatchObject({ status: 401, code: 'UNAUTHENTICATED' })
      expect(response.headers, what).toMatchObject({ 'www-authenticate': 'Bearer realm="quorate"' })
      const described = describedAs(url)
      expect(paths[described][method.toLowerCase()].responses, what).toHaveProperty('401.headers.WWW-Authenticate')
    }
    const wrong = await ask('GET', '/v1/kv/web/a', { token: 'wrong' })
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

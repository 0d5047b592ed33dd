// One request for every operation and entry point, with the permissions that it needs.
//
// The lint rule is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import { ADMIN, LOCK, onKey, onPrefix, RANGES, READ, WRITE } from '../../support/permissions.ts'

/** The administrator owns this lease. */
export const LEASE = '00000000000000aa'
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

export const REQUESTS = [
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
  ['touch', ['POST', '/v1/kv/web/a?touch'], [WRITE]],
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
  ['read the reports of all members', ['GET', '/v1/reports'], [{ cluster: ['status'] }]],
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

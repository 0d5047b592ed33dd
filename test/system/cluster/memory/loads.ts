// For every operation, route and etcd method: the smallest requests that touch the most data. A load is a function from
// the number of a client to its request. The loads run in this order, so those that destroy data come last.
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../../../src/api/codec/batch-codec.ts'
import { NO_CONDITION } from '../../../../src/api/commands.ts'
import { rangeOfPrefix } from '../../../../src/api/ranges.ts'
import { SORT_TARGET } from '../../../../src/server/etcd/messages.ts'
import { bytes, under } from '../../../server/etcd/harness.ts'

/** The keys under `big/` have values of 1 MB, and are written before and after revision `MIDDLE`. */
export const BIG_KEYS = 20
export const MIDDLE = 1_000
/** The keys under `gone/` had such values too, until this revision deleted them all. */
export const DELETION = 2_001
/** This lease has the keys under `leased/`, whose names total 4 MB. */
export const LEASE = '0000000000000001'

const big = (nth) => `big/${nth % BIG_KEYS}`
const four = (nth) => [0, 1, 2, 3].map((at) => big(4 * nth + at))
const id = (nth) => (nth + 2).toString(16).padStart(16, '0')
const base64 = (text) => bytes(text).toString('base64')

const get =
  (target, more = {}) =>
  () => ({ method: 'GET', target, ...more })
const post = (target, body) => () => ({ method: 'POST', target, body: JSON.stringify(body) })
const batch = (items, headers = {}) => ({
  method: 'POST',
  target: '/v1/batch?timeout=60s',
  headers: { 'content-type': BATCH_MEDIA_TYPE, ...headers },
  body: encodeBatchRequest(items),
})
const txn = (success) => ({ op: 'txn', compares: [], success, failure: [] })
const alone = (command) => (nth) => batch([command(nth)])
const inTxn = (step) => (nth) => batch([txn(four(nth).map(step))])
/** The condition fails, so the data stays in place for the next client, but apply still prefetches it. */
const unmet = { condition: { kind: 'never' } }
const skipped = (step) => (nth) => batch([{ ...txn([]), failure: four(nth).map(step) }])
const both = (step) => [alone((nth) => ({ ...step(big(nth)), ...unmet })), skipped(step)]
const plain = { condition: NO_CONDITION, wantsPrevious: true }
const page = { range: rangeOfPrefix('big/'), limit: 4, keysOnly: false }
const getPage = { op: 'get', ...page, reverse: false, countOnly: false }
const anyRevision = { createdFrom: 0, createdTo: 0, modifiedFrom: 0, modifiedTo: 0 }
const append = (key) => ({ op: 'append', key, value: bytes('x'), condition: NO_CONDITION })
const election = { kind: 'election', name: 'queue' }
const deleteRange = (prefix) => ({ op: 'delete-range', range: rangeOfPrefix(prefix) })

/** Membership changes run one at a time, so most would wait until their timeout. */
const targetOf = (path) => path.replace(/\{\w+\}/, 'none') + (/members|change/.test(path) ? '?timeout=100ms' : '')

/** These routes and methods touch no keys, or do so only through an operation below. They get an empty request. */
const emptyRoutes = (method, paths) =>
  Object.fromEntries(
    paths
      .split(/\s+/)
      .map((path) => [`${method} ${path}`, [() => ({ method, target: targetOf(path), mayFail: true })]]),
  )
const emptyCalls = (service, names) =>
  Object.fromEntries(
    names.split(/\s+/).map((name) => [`/${service}/${name}`, [() => ({ message: {}, mayFail: true })]]),
  )
const call =
  (message, more = {}) =>
  () => ({ message, ...more })
/** The response counts as started only when values arrive. */
const STREAM = { isStream: true }

export const ROUTE_LOADS = {
  'GET /v1/diff': [
    get(`/v1/diff?prefix=big/&since=r${MIDDLE}&timeout=60s`),
    get(`/v1/diff?prefix=big/&since=r${MIDDLE}&valueBytes=1&timeout=60s`),
  ],
  'GET /v1/watch': [
    get(`/v1/watch?prefix=gone/&prev&revision=${DELETION}`, STREAM),
    get('/v1/watch?prefix=big/&initial&timeout=60s', STREAM),
  ],
  'GET /v1/kv/{key}': [(nth) => get(`/v1/kv/${big(nth)}?timeout=60s`)()],
  'GET /v1/kv': [
    get('/v1/kv?prefix=big/&timeout=60s'),
    get('/v1/kv?timeout=60s', { headers: { 'quorate-page-limit': '1000000' } }),
    get('/v1/kv?timeout=60s', { headers: { accept: 'application/x-ndjson' } }),
  ],
  'GET /v1/history': [get('/v1/history?prefix=big/&values&timeout=60s')],
  'POST /v1/revert': [
    post('/v1/revert?timeout=60s', { prefix: 'big/', to: `r${MIDDLE}`, batches: true, dryRun: true }),
  ],
  // oxlint-disable-next-line no-thenable -- the name of a transaction's branch
  'POST /v1/txn': [post('/v1/txn?timeout=60s', { then: four(0).map((key) => ({ get: { key } })) })],
  'POST /v1/batch': [{}, { 'quorate-snapshot': 'latest' }].map(
    (headers) => (nth) =>
      batch(
        four(nth).map((key) => ({ op: 'read', key, consistency: 'linearizable' })),
        headers,
      ),
  ),
  'GET /v1/leases/{id}': [get(`/v1/leases/${LEASE}?timeout=60s`)],
  'POST /v3/{call}': [post('/v3/kv/range', { key: base64('big/2'), range_end: base64('big/6') })],
  ...emptyRoutes(
    'GET',
    `/ /health /livez /readyz /version /metrics /ui/{file} /v1/openapi.json /v1/status /v1/cluster /v1/digest /v1/diagnostics
    /v1/backup /v1/purge /v1/auth /v1/auth/self /v1/stores /v1/stores/{store} /v1/leases /v1/locks /v1/locks/{name}
    /v1/elections/{name} /v1/clients /v1/reports`,
  ),
  ...emptyRoutes('PUT', '/v1/kv/{key} /v1/stores/{store}'),
  ...emptyRoutes(
    'POST',
    `/v1/kv/{key} /v1/leases /v1/leases/{id}/keepalive /v1/locks/{name} /v1/elections/{name} /v1/compact /v1/purge
    /v1/revision /v1/cluster/version /v1/members/{names}/promote /v1/members/{names}/demote /v1/members/{name}/replace
    /v1/members/{name}/distrust /v1/stores/{store}/move /v1/stores/{store}/adopt /v1/auth /v1/auth/init
    /v1/auth/tokens /v1/leader/transfer`,
  ),
  ...emptyRoutes(
    'DELETE',
    `/v1/kv/{key} /v1/kv /v1/leases/{id} /v1/locks/{name} /v1/elections/{name} /v1/cluster/change /v1/members
    /v1/members/{names} /v1/stores/{store}`,
  ),
}

export const ETCD_LOADS = {
  '/etcdserverpb.KV/Range': [
    call({ ...under('big/'), limit: 4 }),
    call({ ...under('big/'), sort_target: SORT_TARGET.value }),
  ],
  '/etcdserverpb.KV/RangeStream': [call(under('big/'), STREAM)],
  '/etcdserverpb.KV/Txn': [call({ success: four(0).map((key) => ({ request_range: { key: bytes(key) } })) })],
  '/etcdserverpb.KV/Put': [(nth) => ({ message: { key: bytes(big(nth)), ignore_value: true, prev_kv: true } })],
  '/etcdserverpb.KV/DeleteRange': [call({ key: bytes('spare/0'), range_end: bytes('spare/4'), prev_kv: true })],
  '/etcdserverpb.Watch/Watch': [
    call({ create_request: { ...under('gone/'), start_revision: DELETION, prev_kv: true } }, STREAM),
  ],
  '/etcdserverpb.Lease/LeaseTimeToLive': [call({ ID: LEASE, keys: true })],
  '/v3electionpb.Election/Leader': [call({ name: bytes('big') })],
  '/v3electionpb.Election/Observe': [call({ name: bytes('big') }, STREAM)],
  '/v3electionpb.Election/Campaign': [(nth) => ({ message: { name: bytes(`election-${nth}`), lease: LEASE } })],
  '/v3lockpb.Lock/Lock': [(nth) => ({ message: { name: bytes(`lock-${nth}`), lease: LEASE } })],
  ...emptyCalls('v3lockpb.Lock', 'Unlock'),
  ...emptyCalls('v3electionpb.Election', 'Proclaim Resign'),
  ...emptyCalls('grpc.health.v1.Health', 'Check Watch'),
  ...emptyCalls('etcdserverpb.KV', 'Compact'),
  ...emptyCalls('etcdserverpb.Lease', 'LeaseGrant LeaseRevoke LeaseKeepAlive LeaseLeases'),
  ...emptyCalls('etcdserverpb.Cluster', 'MemberList MemberRemove MemberPromote MemberAdd MemberUpdate'),
  ...emptyCalls('etcdserverpb.Maintenance', 'Status Alarm Defragment Hash HashKV MoveLeader Snapshot Downgrade'),
  ...emptyCalls(
    'etcdserverpb.Auth',
    `Authenticate AuthStatus UserList UserGet RoleList RoleGet AuthEnable AuthDisable UserAdd UserDelete
    UserChangePassword UserGrantRole UserRevokeRole RoleAdd RoleDelete RoleGrantPermission RoleRevokePermission`,
  ),
}

export const OPERATION_LOADS = {
  get: [alone(() => txn([getPage]))],
  find: [alone(() => txn([{ op: 'find', ...page, ...anyRevision, order: 'modRevision', descending: true }]))],
  txn: [alone(() => txn([txn([getPage])]))],
  put: both((key) => ({ op: 'put', key, value: bytes(''), contentType: '', ...plain })),
  delete: both((key) => ({ op: 'delete', key, ...plain })),
  add: both((key) => ({ op: 'add', key, by: 1n, condition: NO_CONDITION })),
  touch: both((key) => ({ op: 'touch', key, newTtlMs: 86_400_000, condition: NO_CONDITION })),
  revise: [inTxn((key) => ({ op: 'revise', key, wantsPrevious: true }))],
  append: [alone((nth) => append(big(nth))), inTxn(append)],
  'session-open': [alone((nth) => ({ op: 'session-open', session: id(nth), ttlMs: 60_000 }))],
  'session-keep-alive': [alone((nth) => ({ op: 'session-keep-alive', session: id(nth) }))],
  'session-close': [alone((nth) => ({ op: 'session-close', session: id(nth) }))],
  'lease-grant': [alone((nth) => ({ op: 'lease-grant', lease: id(nth), ttlMs: 60_000 }))],
  'lease-keep-alive': [alone(() => ({ op: 'lease-keep-alive', lease: LEASE }))],
  'lease-claim': [alone(() => ({ op: 'lease-claim', lease: LEASE }))],
  lock: [
    alone((nth) => ({
      op: 'lock',
      ...election,
      lease: id(1_000 + nth),
      ttlMs: 60_000,
      waitMs: 0,
      owner: '',
      value: bytes(''),
    })),
  ],
  proclaim: [alone((nth) => ({ op: 'proclaim', name: election.name, token: nth + 1, value: bytes('') }))],
  unlock: [alone((nth) => ({ op: 'unlock', ...election, token: nth + 1 }))],
  'lease-revoke': [alone(() => ({ op: 'lease-revoke', lease: LEASE }))],
  'delete-range': [alone(() => txn([deleteRange('big/1')])), alone(() => deleteRange('big/'))],
  'advance-revision': [alone(() => ({ op: 'advance-revision', revision: 1_000_000 }))],
  compact: [alone(() => ({ op: 'compact', revision: DELETION }))],
  purge: [alone(() => ({ op: 'purge', purgedKey: 'gone/0' }))],
  // Only a node creates these commands. The routes that lead to them are listed above.
  auth: [],
  catalog: [],
  expire: [],
  'expire-timers': [],
  'raise-version': [],
  'begin-life': [],
}

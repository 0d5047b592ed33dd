// The OpenAPI 3.1 description of the API. It is built from the same route table, schemas, limits and error table as the
// server, so the two cannot diverge.
import { WIRE_LIMITS } from '../../../api/limits.ts'
import {
  DEMOTE_ROUTE,
  ADOPT_STORE_ROUTE,
  MOVE_STORE_ROUTE,
  STORE_ROUTE,
  DISTRUST_ROUTE,
  ELECTION_ROUTE,
  GATEWAY_ROUTE,
  KEEP_ALIVE_ROUTE,
  KEY_ROUTE,
  LEASE_ROUTE,
  LOCK_ROUTE,
  MEMBERS_ROUTE,
  PAGE_ROUTE,
  PROMOTE_ROUTE,
  PUBLIC_PATHS,
  REPLACE_ROUTE,
  ROUTES,
  type RoutePath,
} from '../../../api/routes.ts'
import * as schemas from '../../../api/json/schemas.ts'
import { authOperations } from './openapi-auth.ts'
import { purgeOperations } from './openapi-purge.ts'
import { storeOperations } from './openapi-stores.ts'
import { batchOperation, keyOperations, rangeOperations, txnOperation, watchOperation } from './openapi-keys.ts'
import { historyOperations } from './openapi-history.ts'
import { inPath, type OpenApiObject } from './openapi-common.ts'
import {
  advanceRevisionOperation,
  backupOperation,
  compactOperation,
  electionOperations,
  health,
  leaseOperations,
  lockListOperation,
  lockOperations,
  memberOperations,
  metricsOperation,
  simpleGet,
  raiseVersionOperation,
  transferOperation,
} from './openapi-coordination.ts'

/** Operations by route and method. HEAD is derived from GET. */
const OPERATIONS: Readonly<Record<RoutePath, Readonly<Record<string, OpenApiObject>>>> = {
  [KEY_ROUTE]: keyOperations,
  '/v1/kv': rangeOperations,
  '/v1/txn': { post: txnOperation },
  '/v1/history': { get: historyOperations.history },
  '/v1/diff': { get: historyOperations.diff },
  '/v1/revert': { post: historyOperations.revert },
  '/v1/batch': { post: batchOperation },
  '/v1/watch': { get: watchOperation },
  '/v1/leases': { get: leaseOperations.list, post: leaseOperations.grant },
  [LEASE_ROUTE]: { get: leaseOperations.get, delete: leaseOperations.revoke },
  [KEEP_ALIVE_ROUTE]: { post: leaseOperations.keepAlive },
  '/v1/locks': { get: lockListOperation },
  [LOCK_ROUTE]: lockOperations,
  [ELECTION_ROUTE]: electionOperations,
  '/v1/compact': { post: compactOperation },
  '/v1/purge': purgeOperations,
  '/v1/revision': { post: advanceRevisionOperation },
  '/v1/digest': { get: simpleGet('Read the digest of the state, to compare nodes', 'DigestAnswer') },
  '/v1/backup': { get: backupOperation },
  '/v1/status': { get: simpleGet('Read the status of this node', 'StatusAnswer') },
  '/v1/cluster': { get: simpleGet('List the members of the cluster, as seen by the leader', 'ClusterAnswer') },
  '/v1/cluster/version': { post: raiseVersionOperation },
  '/v1/cluster/change': { delete: memberOperations.cancel },
  '/v1/members': { delete: memberOperations.removeNamed },
  [MEMBERS_ROUTE]: { delete: memberOperations.remove },
  [PROMOTE_ROUTE]: { post: memberOperations.promote },
  [DEMOTE_ROUTE]: { post: memberOperations.demote },
  [REPLACE_ROUTE]: { post: memberOperations.replace },
  [DISTRUST_ROUTE]: { post: memberOperations.distrust },
  '/v1/stores': { get: storeOperations.list },
  [STORE_ROUTE]: { get: storeOperations.get, put: storeOperations.put, delete: storeOperations.delete },
  [MOVE_STORE_ROUTE]: { post: storeOperations.move },
  [ADOPT_STORE_ROUTE]: { post: storeOperations.adopt },
  '/v1/auth': {
    get: simpleGet('Read accounts, roles, tokens and the mode', 'AuthAnswer'),
    post: authOperations.change,
  },
  '/v1/auth/init': { post: authOperations.init },
  '/v1/auth/self': { get: simpleGet("Read the account and roles of the request's token", 'AuthSelfAnswer') },
  '/v1/auth/tokens': { post: authOperations.createToken },
  '/v1/leader/transfer': { post: transferOperation },
  '/v1/openapi.json': { get: simpleGet('Read this description', undefined) },
  '/metrics': { get: metricsOperation },
  '/livez': { get: health('Check whether the process is alive; does not require a quorum') },
  '/readyz': {
    get: health(
      'Check whether this node can serve requests: it knows a leader, its state is current, and its disk is writable',
      { stores: 'After a start, also fail until the stores on this machine have caught up' },
    ),
  },
  '/health': {
    get: simpleGet(
      'etcd-compatible health check; serializable=true does not require a leader, and exclude=NOSPACE ignores a full disk',
      'EtcdHealthAnswer',
    ),
  },
  '/version': { get: simpleGet('Read the versions of Quorate, Node.js and this API', 'VersionAnswer') },
  '/': { get: simpleGet('List links to other paths. Clients that accept text/html receive the web UI', 'RootAnswer') },
  [PAGE_ROUTE]: {},
  [GATEWAY_ROUTE]: {},
}

const lease = inPath('id', '16 lowercase hexadecimal digits')
const name = inPath('name', `1 to ${WIRE_LIMITS.lockNameBytesMax} bytes, percent-encoded except for slashes`)
const store = inPath('store', 'The name of a store, or of one shard, such as events.3')
const members = inPath('names', 'Member names, separated by commas')

/** Maps internal routes to their public paths and path parameters. */
const PUBLIC_ROUTES: Partial<
  Record<RoutePath, readonly { readonly path: string; readonly parameter: OpenApiObject }[]>
> = {
  [KEY_ROUTE]: [
    {
      path: PUBLIC_PATHS[KEY_ROUTE],
      parameter: inPath('key', `1 to ${WIRE_LIMITS.keyBytesMax} bytes, percent-encoded except for slashes`),
    },
    {
      path: '/v1/kv64/{key64}',
      parameter: inPath('key64', 'The key in canonical base64url'),
    },
  ],
  [LEASE_ROUTE]: [{ path: PUBLIC_PATHS[LEASE_ROUTE], parameter: lease }],
  [KEEP_ALIVE_ROUTE]: [{ path: PUBLIC_PATHS[KEEP_ALIVE_ROUTE], parameter: lease }],
  [LOCK_ROUTE]: [{ path: PUBLIC_PATHS[LOCK_ROUTE], parameter: name }],
  [ELECTION_ROUTE]: [{ path: PUBLIC_PATHS[ELECTION_ROUTE], parameter: name }],
  // The files of the web UI are not part of the API.
  [PAGE_ROUTE]: [],
  // The gateway is documented by etcd.
  [GATEWAY_ROUTE]: [],
  [STORE_ROUTE]: [{ path: PUBLIC_PATHS[STORE_ROUTE], parameter: store }],
  [MOVE_STORE_ROUTE]: [{ path: PUBLIC_PATHS[MOVE_STORE_ROUTE], parameter: store }],
  [ADOPT_STORE_ROUTE]: [{ path: PUBLIC_PATHS[ADOPT_STORE_ROUTE], parameter: store }],
  [MEMBERS_ROUTE]: [{ path: PUBLIC_PATHS[MEMBERS_ROUTE], parameter: members }],
  [PROMOTE_ROUTE]: [{ path: PUBLIC_PATHS[PROMOTE_ROUTE], parameter: members }],
  [DEMOTE_ROUTE]: [{ path: PUBLIC_PATHS[DEMOTE_ROUTE], parameter: members }],
  [REPLACE_ROUTE]: [{ path: PUBLIC_PATHS[REPLACE_ROUTE], parameter: inPath('name', 'The name of a lost member') }],
  [DISTRUST_ROUTE]: [{ path: PUBLIC_PATHS[DISTRUST_ROUTE], parameter: inPath('name', 'The name of a member') }],
}

function pathItem(route: RoutePath): OpenApiObject {
  const operations = OPERATIONS[route]
  const methods: readonly string[] = ROUTES[route]
  const get = operations['get']
  return methods.includes('HEAD') && get !== undefined
    ? { ...operations, head: { ...get, summary: `${String(get['summary'])}, without the body` } }
    : operations
}

function paths(): OpenApiObject {
  const all = (Object.keys(ROUTES) as RoutePath[]).flatMap((route): [string, OpenApiObject][] => {
    const publicRoutes = PUBLIC_ROUTES[route]
    if (publicRoutes === undefined) return [[route, pathItem(route)]]
    return publicRoutes.map(({ path, parameter }) => [path, { parameters: [parameter], ...pathItem(route) }])
  })
  return Object.fromEntries(all)
}

/** Returns the serialized document. */
export function openApiText(release: string): string {
  return JSON.stringify({
    openapi: '3.1.0',
    info: {
      title: 'Quorate',
      version: release,
      license: { name: 'MIT', identifier: 'MIT' },
      description:
        'A replicated key-value store. Every response has the headers Quorate-Revision, Quorate-Term, Quorate-Node, ' +
        'Quorate-Store and, if the node knows a leader, Quorate-Leader. Every error is a problem document.',
    },
    paths: paths(),
    components: {
      schemas,
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description: 'An account token, required once permissions are enforced',
        },
      },
    },
    // The token is optional, because a cluster without accounts does not require one.
    security: [{ token: [] }, {}],
  })
}

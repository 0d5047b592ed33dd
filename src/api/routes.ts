// The route table lists every path of the HTTP API with its methods. The server, the client and the OpenAPI description
// are built from it.

/** The path prefix before a key. */
export const KEY_PREFIX = '/v1/kv/'
export const KEY64_PREFIX = '/v1/kv64/'

/** The path prefix and suffix around a lease id. */
export const LEASE_PREFIX = '/v1/leases/'
export const KEEP_ALIVE_SUFFIX = '/keepalive'

/** The path prefix before the name of a lock or election. */
export const LOCK_PREFIX = '/v1/locks/'
export const ELECTION_PREFIX = '/v1/elections/'

/** The path prefix before a comma-separated list of member names. */
export const MEMBER_PREFIX = '/v1/members/'

/** The path prefix before the name of a store. */
export const STORE_PREFIX = '/v1/stores/'

/** The path prefix of the web UI's files. */
export const PAGE_PREFIX = '/ui/'

/** The path prefixes of etcd's JSON gateway. */
export const GATEWAY_PREFIXES = ['/v3/', '/v3beta/'] as const

/** Internal router paths, in which `_` stands for the key, lease id or name in the request target. */
export const KEY_ROUTE = '/v1/kv/_'
export const LEASE_ROUTE = '/v1/leases/_'
export const KEEP_ALIVE_ROUTE = '/v1/leases/_/keepalive'
export const LOCK_ROUTE = '/v1/locks/_'
export const ELECTION_ROUTE = '/v1/elections/_'
export const MEMBERS_ROUTE = '/v1/members/_'
export const PROMOTE_ROUTE = '/v1/members/_/promote'
export const DEMOTE_ROUTE = '/v1/members/_/demote'
export const REPLACE_ROUTE = '/v1/members/_/replace'
export const DISTRUST_ROUTE = '/v1/members/_/distrust'
export const STORE_ROUTE = '/v1/stores/_'
export const MOVE_STORE_ROUTE = '/v1/stores/_/move'
export const ADOPT_STORE_ROUTE = '/v1/stores/_/adopt'
export const PAGE_ROUTE = '/ui/_'
export const GATEWAY_ROUTE = '/v3/_'

export const ROUTES = {
  [KEY_ROUTE]: ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'],
  '/v1/kv': ['GET', 'HEAD', 'DELETE'],
  '/v1/txn': ['POST'],
  '/v1/history': ['GET', 'HEAD'],
  '/v1/diff': ['GET', 'HEAD'],
  '/v1/revert': ['POST'],
  '/v1/batch': ['POST'],
  '/v1/watch': ['GET'],
  '/v1/leases': ['GET', 'HEAD', 'POST'],
  [LEASE_ROUTE]: ['GET', 'HEAD', 'DELETE'],
  [KEEP_ALIVE_ROUTE]: ['POST'],
  '/v1/locks': ['GET', 'HEAD'],
  [LOCK_ROUTE]: ['GET', 'HEAD', 'POST', 'DELETE'],
  [ELECTION_ROUTE]: ['GET', 'HEAD', 'POST', 'DELETE'],
  '/v1/compact': ['POST'],
  '/v1/purge': ['GET', 'HEAD', 'POST'],
  '/v1/revision': ['POST'],
  '/v1/digest': ['GET', 'HEAD'],
  '/v1/backup': ['GET', 'HEAD'],
  '/v1/status': ['GET', 'HEAD'],
  '/v1/cluster': ['GET', 'HEAD'],
  '/v1/cluster/version': ['POST'],
  '/v1/cluster/change': ['DELETE'],
  '/v1/members': ['DELETE'],
  [MEMBERS_ROUTE]: ['DELETE'],
  [PROMOTE_ROUTE]: ['POST'],
  [DEMOTE_ROUTE]: ['POST'],
  [REPLACE_ROUTE]: ['POST'],
  [DISTRUST_ROUTE]: ['POST'],
  '/v1/stores': ['GET', 'HEAD'],
  [STORE_ROUTE]: ['GET', 'HEAD', 'PUT', 'DELETE'],
  [MOVE_STORE_ROUTE]: ['POST'],
  [ADOPT_STORE_ROUTE]: ['POST'],
  '/v1/auth': ['GET', 'HEAD', 'POST'],
  '/v1/auth/init': ['POST'],
  '/v1/auth/self': ['GET', 'HEAD'],
  '/v1/auth/tokens': ['POST'],
  '/v1/leader/transfer': ['POST'],
  '/v1/openapi.json': ['GET', 'HEAD'],
  '/metrics': ['GET', 'HEAD'],
  '/livez': ['GET', 'HEAD'],
  '/readyz': ['GET', 'HEAD'],
  '/version': ['GET', 'HEAD'],
  '/': ['GET', 'HEAD'],
  [PAGE_ROUTE]: ['GET', 'HEAD'],
  [GATEWAY_ROUTE]: ['POST'],
  '/health': ['GET', 'HEAD'],
} as const satisfies Record<string, readonly string[]>

export type RoutePath = keyof typeof ROUTES

/** The documented form of each internal route. */
export const PUBLIC_PATHS = {
  [KEY_ROUTE]: '/v1/kv/{key}',
  [LEASE_ROUTE]: '/v1/leases/{id}',
  [KEEP_ALIVE_ROUTE]: '/v1/leases/{id}/keepalive',
  [LOCK_ROUTE]: '/v1/locks/{name}',
  [ELECTION_ROUTE]: '/v1/elections/{name}',
  [MEMBERS_ROUTE]: '/v1/members/{names}',
  [PROMOTE_ROUTE]: '/v1/members/{names}/promote',
  [DEMOTE_ROUTE]: '/v1/members/{names}/demote',
  [REPLACE_ROUTE]: '/v1/members/{name}/replace',
  [DISTRUST_ROUTE]: '/v1/members/{name}/distrust',
  [STORE_ROUTE]: '/v1/stores/{store}',
  [MOVE_STORE_ROUTE]: '/v1/stores/{store}/move',
  [ADOPT_STORE_ROUTE]: '/v1/stores/{store}/adopt',
  [PAGE_ROUTE]: '/ui/{file}',
  [GATEWAY_ROUTE]: '/v3/{call}',
} as const satisfies Partial<Record<RoutePath, string>>

/** A method in the route table. OPTIONS is not listed, because every path supports it. */
export type RouteMethod = (typeof ROUTES)[RoutePath][number]

/** The `Allow` header for `OPTIONS *` and CONNECT. It lists the methods of all paths. */
export const ALLOW_ANYWHERE = 'GET, HEAD, PUT, POST, DELETE, OPTIONS'

/** The `Allow` header of each path. */
export const ALLOW: ReadonlyMap<string, string> = new Map(
  Object.entries(ROUTES).map(([path, methods]) => [path, [...methods, 'OPTIONS'].join(', ')]),
)

/** With the value `true`, a node that has lost contact with the leader rejects or ends a stream with NO_LEADER. */
export const REQUIRE_LEADER_HEADER = 'Quorate-Require-Leader'

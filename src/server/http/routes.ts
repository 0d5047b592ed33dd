// The route table: all endpoints, by path and method. It serves Fastify, the fast path and the in-memory transport.
import { authEndpoints } from './admin/auth.ts'
import { backupEndpoint } from './admin/backup.ts'
import { gatewayEndpoint } from './admin/etcd-gateway.ts'
import { maintenanceEndpoints } from './admin/maintenance.ts'
import { memberEndpoints } from './admin/members.ts'
import { statusEndpoints } from './admin/node-status.ts'
import { purgeEndpoints } from './admin/purge.ts'
import { storeEndpoints } from './admin/stores.ts'
import { webUiEndpoints } from './admin/web-ui.ts'
import { leaseEndpoints } from './coordination/leases.ts'
import { lockEndpoints } from './coordination/locks.ts'
import type { HttpEndpoint } from './endpoint.ts'
import { changesEndpoint } from './history/changes.ts'
import { diffEndpoint } from './history/diff.ts'
import { revertEndpoint } from './history/revert.ts'
import { batchEndpoint } from './keys/batch.ts'
import { keyEndpoints } from './keys/keys.ts'
import { rangeEndpoints } from './keys/ranges.ts'
import { txnEndpoint } from './keys/txn.ts'
import { watchEndpoint } from './keys/watch.ts'
import { openApiEndpoint } from './openapi.ts'
import { maskedPath, queryOf, UNKNOWN_ROUTE } from './parsing/target.ts'

export const ENDPOINTS: readonly HttpEndpoint[] = [
  ...keyEndpoints,
  ...rangeEndpoints,
  txnEndpoint,
  changesEndpoint,
  diffEndpoint,
  revertEndpoint,
  batchEndpoint,
  watchEndpoint,
  ...leaseEndpoints,
  ...lockEndpoints,
  ...maintenanceEndpoints,
  ...purgeEndpoints,
  backupEndpoint,
  ...memberEndpoints,
  ...storeEndpoints,
  ...authEndpoints,
  ...statusEndpoints,
  openApiEndpoint,
  ...webUiEndpoints,
  gatewayEndpoint,
]

/** The endpoints by path and method. Several endpoints of one method differ in `when`. */
export const ROUTES = new Map<string, Map<string, HttpEndpoint[]>>()
for (const one of ENDPOINTS) {
  const methods = ROUTES.get(one.path) ?? new Map<string, HttpEndpoint[]>()
  const variants = [...(methods.get(one.method) ?? []), one]
  ROUTES.set(one.path, methods.set(one.method, variants))
  // The responder omits the body.
  if (one.method === 'GET' && one.isStream !== true) methods.set('HEAD', variants)
}

const BY_MASK = new Map([...ROUTES.keys()].map((path) => [path.replace(/\{\w+\}/, '_'), path]))

/** Returns the declared path that serves a target. It contains no keys or names, so no router can misinterpret them. */
export const routeOf = (target: string): string => BY_MASK.get(maskedPath(target, BY_MASK)) ?? UNKNOWN_ROUTE

/** Chooses among the endpoints of one method and path. */
export function variantOf(variants: readonly HttpEndpoint[], target: string): HttpEndpoint | undefined {
  const names = new Set((queryOf(target) ?? '').split('&').map((part) => part.split('=', 1)[0]))
  return variants.find(({ when }) => names.has(when)) ?? variants.find(({ when }) => when === undefined)
}

export const endpointOf = (method: string, target: string): HttpEndpoint | undefined =>
  variantOf(ROUTES.get(routeOf(target))?.get(method) ?? [], target)

// The route table. The same handlers serve requests from Fastify, the fast path and the in-memory transport.
import type { LeaseId } from '../../api/commands.ts'
import type { BackupStatus } from '../../api/json/status.ts'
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
  REPLACE_ROUTE,
} from '../../api/routes.ts'
import type { RequestMeter } from './responses/request-meter.ts'
import type { RouteHandlers, HttpContext } from './context.ts'
import { leaseRoutes } from './coordination/leases.ts'
import { lockList } from './coordination/lock-list.ts'
import { electionRoutes, lockRoutes } from './coordination/locks.ts'
import { changesRoute } from './history/changes.ts'
import { diffRoute } from './history/diff.ts'
import { revertRoute } from './history/revert.ts'
import { batchRoute } from './keys/batch.ts'
import { keyRoutes } from './keys/keys.ts'
import { rangeRoutes } from './keys/ranges.ts'
import { txnRoute } from './keys/txn.ts'
import { watchRoute } from './keys/watch.ts'
import { authRoutes } from './admin/auth.ts'
import { backupRoute } from './admin/backup.ts'
import type { ProtocolHandler } from './protocol-handler.ts'
import { gatewayRoute } from './admin/etcd-gateway.ts'
import { maintenanceRoutes } from './admin/maintenance.ts'
import { purgeRoutes } from './admin/purge.ts'
import { memberRoutes } from './admin/members.ts'
import { storeRoutes } from './admin/stores.ts'
import type { StoreService } from './store-service.ts'
import { metricsRoute, type MetricsSource } from './admin/metrics.ts'
import { statusRoutes, type ServerVersions } from './admin/node-status.ts'
import { uiFileRoute, uiIndexOr, type FindUiFile } from './admin/web-ui.ts'
import { isLeaseId } from './parsing/target.ts'

/** Handler dependencies that are not part of the context. */
export interface RouteHandlerOptions {
  readonly versions: ServerVersions
  /** Returns undefined while this node is not writing backups. */
  readonly backupStatus?: () => BackupStatus | undefined
  /** If absent, /metrics responds with 404. */
  readonly metrics?: MetricsSource
  /** If absent, /v1/stores responds with 404. */
  readonly stores?: StoreService | undefined
  /** Serves etcd's JSON gateway. */
  readonly gateway?: Pick<ProtocolHandler, 'respond'> | undefined
  /** Provides the files of the web UI. If absent, browsers receive the same JSON as other clients. */
  readonly findUiFile?: FindUiFile
}

/** Returns a random positive int64. The state machine rejects an id that is already in use. */
export function randomLeaseId(): LeaseId {
  const bytes = crypto.getRandomValues(new Uint8Array(8))
  bytes[0]! &= 0x7f
  const id = Buffer.from(bytes).toString('hex')
  return isLeaseId(id) ? id : randomLeaseId()
}

const NO_UI_FILES: FindUiFile = () => Promise.resolve(undefined)

/** Returns the handlers for every route. */
export function handlersOf(
  context: HttpContext,
  { versions, backupStatus, metrics, stores, gateway, findUiFile = NO_UI_FILES }: RouteHandlerOptions,
  meter: RequestMeter,
): RouteHandlers {
  const node = statusRoutes(context.responder, versions, backupStatus, stores)
  const leases = leaseRoutes(context)
  const maintenance = maintenanceRoutes(context)
  const auth = authRoutes(context, stores)
  return {
    [KEY_ROUTE]: keyRoutes(context),
    '/v1/kv': rangeRoutes(context),
    '/v1/txn': { post: txnRoute(context) },
    '/v1/history': { get: changesRoute(context) },
    '/v1/diff': { get: diffRoute(context) },
    '/v1/revert': { post: revertRoute(context) },
    '/v1/batch': { post: batchRoute(context) },
    '/v1/watch': { get: watchRoute(context) },
    '/v1/leases': { get: leases.list, post: leases.grant },
    [LEASE_ROUTE]: { get: leases.get, delete: leases.revoke },
    [KEEP_ALIVE_ROUTE]: { post: leases.keepAlive },
    '/v1/locks': { get: lockList(context) },
    [LOCK_ROUTE]: lockRoutes(context),
    [ELECTION_ROUTE]: electionRoutes(context),
    '/v1/compact': { post: maintenance.compact },
    '/v1/purge': purgeRoutes(context),
    '/v1/revision': { post: maintenance.advanceRevision },
    '/v1/digest': { get: maintenance.digest },
    '/v1/backup': { get: backupRoute(context, versions.release) },
    '/v1/cluster/version': { post: maintenance.raiseVersion },
    ...placementHandlers(context, stores),
    '/v1/auth': { get: auth.list, post: auth.change },
    '/v1/auth/init': { post: auth.init },
    '/v1/auth/self': { get: auth.self },
    '/v1/auth/tokens': { post: auth.createToken },
    '/v1/leader/transfer': { post: maintenance.transfer },
    '/v1/openapi.json': { get: node.openApi },
    '/v1/status': { get: node.status },
    '/v1/cluster': { get: node.cluster },
    '/metrics': { get: metricsRoute(context.responder, metrics && (() => metrics(meter))) },
    '/livez': { get: node.livez },
    '/readyz': { get: node.readyz },
    '/health': { get: node.health },
    '/version': { get: node.version },
    '/': { get: uiIndexOr(context.responder, findUiFile, node.root) },
    [PAGE_ROUTE]: { get: uiFileRoute(context.responder, findUiFile) },
    [GATEWAY_ROUTE]: { post: gatewayRoute(context, gateway) },
  }
}

/** The routes that change members and stores. */
function placementHandlers(context: HttpContext, stores: StoreService | undefined) {
  const members = memberRoutes(context, stores)
  const store = storeRoutes(context, stores)
  return {
    '/v1/cluster/change': { delete: members.cancel },
    '/v1/members': { delete: members.removeNamed },
    [MEMBERS_ROUTE]: { delete: members.remove },
    [PROMOTE_ROUTE]: { post: members.promote },
    [DEMOTE_ROUTE]: { post: members.demote },
    [REPLACE_ROUTE]: { post: members.replace },
    [DISTRUST_ROUTE]: { post: members.distrust },
    '/v1/stores': { get: store.list },
    [STORE_ROUTE]: { get: store.locate, put: store.create, delete: store.drop },
    [MOVE_STORE_ROUTE]: { post: store.move },
    [ADOPT_STORE_ROUTE]: { post: store.adopt },
  } satisfies Partial<RouteHandlers>
}

// Routes that describe the node and its cluster: status, members, metrics, health checks and version.
import { QuorateError } from '../../../api/errors.ts'
import { withoutDetails, type Diagnostics, type ResourceUsage } from '../../../api/json/diagnostics.ts'
import { lacksOnlySpace, type HealthReport } from '../../../api/json/status.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { memberUrl } from '../../../api/member-url.ts'
import { localUrl } from '../connections/local-url.ts'
import type { EndpointCall, HttpContext, MetricsText } from '../context.ts'
import { endpoint, type SchemaName } from '../endpoint.ts'
import * as param from '../parsing/parameters.ts'
import { flag, isTrue, limitOf } from '../parsing/query.ts'
import { queryOf } from '../parsing/target.ts'
import { jsonChunks } from '../responses/json-chunks.ts'
import type { StoreService } from '../store-service.ts'

const verbose = param.flag('Report all checks, not only failed ones')

const healthResponses = (json: SchemaName) => ({
  200: { description: 'All checks passed', json },
  503: { description: 'A check failed', json },
})

export const statusEndpoints = [
  endpoint({
    method: 'GET',
    path: '/v1/status',
    operationId: 'getStatus',
    summary: 'Read the status of this node',
    permission: 'account',
    responses: { 200: 'StatusAnswer' },
    handle({ context, responder, request, reply }) {
      const status = responder.nodeFor(request).status()
      const backup = context.services.backupStatus?.()
      responder.json(reply, 200, backup === undefined ? status : { ...status, backup }, status.revision)
    },
  }),
  endpoint({
    method: 'GET',
    path: '/v1/cluster',
    operationId: 'getCluster',
    summary: 'List the members of the cluster, as seen by the leader',
    permission: { byNode: 'account' },
    responses: { 200: 'ClusterAnswer' },
    handle({ responder, request, reply }) {
      const address = { authority: request.headers.host, localUrl: localUrl(request.connection) }
      responder.whenResolved(request, reply, responder.nodeFor(request).cluster(), (cluster) => {
        const members = cluster.members.map((member) => ({ ...member, url: memberUrl(member, address) }))
        responder.json(reply, 200, { ...cluster, members })
      })
    },
  }),
  endpoint({
    method: 'GET',
    path: '/v1/diagnostics',
    operationId: 'getDiagnostics',
    summary:
      'List the largest holders of leases, watches and connections, the accounts whose tokens expire soon, and the settings, faults, failed requests and warnings of each member',
    permission: 'status',
    responses: { 200: 'DiagnosticsAnswer' },
    handle({ context, responder, request, reply }) {
      const node = responder.nodeFor(request)
      const found = node.diagnostics()
      const own = { ...found, ...clientUsage(context, found.watches) }
      // A member that is down should not cause a report of a slow request.
      request.record.isWaiting = true
      responder.whenResolved(request, reply, Promise.resolve(context.services.memberDiagnostics?.()), (members) =>
        responder.json(reply, 200, { ...own, members: node.client().seesAll ? members : members?.map(withoutDetails) }),
      )
    },
  }),
  endpoint({
    method: 'GET',
    path: '/v1/reports',
    operationId: 'listReports',
    summary: 'Read the status, readiness and metrics of all members',
    permission: 'status',
    responses: { 200: 'ReportsAnswer' },
    errors: [404],
    handle({ context: { services }, responder, request, reply }) {
      if (services.memberReports === undefined) throw new QuorateError('NOT_FOUND', 'This node collects no reports.')
      request.record.isWaiting = true
      responder.whenResolved(request, reply, services.memberReports(), (reports) =>
        responder.jsonStream(reply, 200, jsonChunks({ reports })),
      )
    },
  }),
  endpoint({
    method: 'GET',
    path: '/v1/clients',
    operationId: 'listClients',
    summary: 'List the callers of all members, the busiest first',
    permission: 'status',
    parameters: {
      limit: param.integer(`The number of callers, at most ${WIRE_LIMITS.pageEntriesMax}; by default all`),
    },
    responses: { 200: 'ClientsAnswer' },
    errors: [404],
    handle({ context: { services }, responder, request, reply, query }) {
      if (services.clusterCallers === undefined) throw new QuorateError('NOT_FOUND', 'This node does not list callers.')
      const limit = query.has('limit') ? limitOf(query, WIRE_LIMITS.pageEntriesMax) : Infinity
      request.record.isWaiting = true
      responder.whenResolved(
        request,
        reply,
        services.clusterCallers(responder.nodeFor(request).client().seesAll),
        (all) => responder.jsonStream(reply, 200, jsonChunks({ ...all, clients: all.clients.slice(0, limit) })),
      )
    },
  }),
  endpoint({
    method: 'GET',
    path: '/metrics',
    operationId: 'getMetrics',
    summary: 'Read the metrics of this node in the Prometheus text format',
    permission: 'metrics',
    parameters: {
      stores: param.flag('Read the metrics of the additional stores on this machine instead, with the label `store`'),
    },
    responses: { 200: { description: 'One line per sample', types: ['text/plain'] } },
    errors: [404],
    handle({ context: { services, meter }, responder, request, reply, query }) {
      if (services.metrics === undefined) throw new QuorateError('NOT_FOUND', 'This node does not serve metrics.')
      // The first scrape loads a library, which should not be reported as a slow request.
      request.record.isWaiting = true
      const metrics = flag(query, 'stores') ? storeMetrics(services.stores) : services.metrics(meter)
      responder.whenResolved(request, reply, metrics, ({ contentType, text }) => {
        const headers = responder.head(undefined)
        headers.push('Content-Type', contentType, 'Cache-Control', 'no-store')
        responder.finish(reply, 200, headers, Buffer.from(text))
      })
    },
  }),
  endpoint({
    method: 'GET',
    path: '/livez',
    operationId: 'getLiveness',
    summary: 'Check whether the process is alive; does not require a quorum',
    permission: 'none',
    parameters: { verbose },
    responses: healthResponses('HealthAnswer'),
    handle: (call) => sendHealth(call, call.responder.node.liveness()),
  }),
  endpoint({
    method: 'GET',
    path: '/readyz',
    operationId: 'getReadiness',
    summary: 'Check whether this node can serve requests: it knows a leader, makes progress, and has free disk space',
    permission: 'none',
    parameters: {
      verbose,
      stores: param.flag('After a start, also fail until the stores on this machine have caught up'),
    },
    responses: healthResponses('HealthAnswer'),
    handle: sendReadiness,
  }),
  endpoint({
    method: 'GET',
    path: '/health',
    operationId: 'getEtcdHealth',
    summary:
      'etcd-compatible health check; serializable=true does not require a leader, exclude=NOSPACE ignores a full disk, and stores is as for /readyz',
    permission: 'none',
    isLenient: true,
    responses: healthResponses('EtcdHealthAnswer'),
    handle: sendEtcdHealth,
  }),
  endpoint({
    method: 'GET',
    path: '/version',
    operationId: 'getVersion',
    summary: 'Read the versions of Quorate, Node.js and this API; does not require a quorum',
    permission: 'none',
    responses: { 200: 'VersionAnswer' },
    handle({ context, responder, reply }) {
      const { name, clusterId, life } = responder.node.identity()
      const { release, node, etcd } = context.services.versions
      // etcd clients read these fields to detect the available features.
      const asEtcd = etcd === undefined ? {} : { etcdserver: etcd, etcdcluster: etcd }
      responder.json(reply, 200, { version: release, node, api: 1, name, clusterId, life, ...asEtcd })
    },
  }),
]

export type ClientUsage = Pick<Diagnostics, 'watches' | 'connections'>

/** Replaces the node's `watches` by the connections that they occupy, if those are closer to their limit. */
export function clientUsage({ connections, responder }: HttpContext, watches: ResourceUsage): ClientUsage {
  if (connections === undefined) return { watches }
  const watching = connections.watches.usage()
  const isFuller = watching.used / watching.limit > watches.used / watches.limit
  return {
    watches: isFuller ? watching : watches,
    connections: connections.usage((socket) => responder.clientOf(socket)),
  }
}

export const httpReadiness = ({ responder }: HttpContext): HealthReport['checks'] => ({
  http: responder.isLeaving ? 'shutting down' : 'ok',
})

/**
 * As in etcd, `serializable=true` does not require a leader, `exclude=NOSPACE` ignores a full disk, and unknown
 * parameters are ignored. A probe with `stores` therefore also passes on releases that do not know it.
 */
function sendEtcdHealth({ context, responder, request, reply }: EndpointCall): void {
  const query = new URLSearchParams(queryOf(request.target))
  const report = responder.node.readiness()
  const { ok, checks } = report
  const failed = new Set(Object.keys(checks).filter((name) => checks[name] !== 'ok'))
  const ignoresSpace = query.getAll('exclude').includes('NOSPACE')
  const isServing = isTrue(query.get('serializable'))
    ? responder.node.liveness().ok && (!failed.has('disk') || ignoresSpace)
    : ok || (ignoresSpace && lacksOnlySpace(report))
  const stores = query.get('stores') === '' || isTrue(query.get('stores')) ? context.services.stores : undefined
  const storesCheck = stores?.startupCheck() ?? 'ok'
  const isHealthy = isServing && !responder.isLeaving && storesCheck === 'ok'
  const reason = isHealthy
    ? undefined
    : [checks['progress'], checks['accounts'], storesCheck].find((one) => one !== 'ok')
  responder.json(reply, isHealthy ? 200 : 503, { health: String(isHealthy), reason })
}

function sendReadiness(call: EndpointCall): void {
  const { responder, query } = call
  const { stores } = call.context.services
  const report = responder.node.readiness()
  const own = {
    ...httpReadiness(call.context),
    ...(flag(query, 'stores') && { stores: stores?.startupCheck() ?? 'ok' }),
  }
  const ok = report.ok && Object.values(own).every((state) => state === 'ok')
  sendHealth(call, { ok, checks: { ...report.checks, ...own } }, stores?.hosted())
}

/** Reports the failed checks or, if `verbose` is set, all checks and the machine's stores, which do not affect `ok`. */
function sendHealth(
  { responder, reply, query }: EndpointCall,
  report: HealthReport,
  stores: readonly object[] = [],
): void {
  const isVerbose = flag(query, 'verbose')
  const checks = Object.entries(report.checks).filter(([, state]) => isVerbose || state !== 'ok')
  const document = {
    ok: report.ok,
    checks: Object.fromEntries(checks),
    ...(isVerbose && stores.length > 0 && { stores }),
  }
  responder.json(reply, report.ok ? 200 : 503, document, undefined, report.ok ? [] : ['Retry-After', '1'])
}

async function storeMetrics(stores: StoreService | undefined): Promise<MetricsText> {
  return { contentType: 'text/plain; version=0.0.4; charset=utf-8', text: (await stores?.metrics()) ?? '' }
}

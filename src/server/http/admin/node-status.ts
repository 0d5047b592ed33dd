// Routes that describe the node and its cluster: status, members, health checks, version, OpenAPI description and
// links.
import type { BackupStatus, HealthReport } from '../../../api/json/status.ts'
import { memberUrl } from '../../../api/member-url.ts'
import { localUrl } from '../connections/local-url.ts'
import type { RouteHandler } from '../context.ts'
import type { Responder } from '../responses/responder.ts'
import { flag, parseQuery } from '../parsing/query.ts'
import { queryOf } from '../parsing/target.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'
import type { StoreService } from '../store-service.ts'

export interface ServerVersions {
  /** The Quorate release, such as 0.1.0. */
  readonly release: string
  /** The Node.js version, such as v20.19.0. */
  readonly node: string
  /** The etcd release whose API is served, if any. */
  readonly etcd?: string
}

export interface StatusRoutes {
  readonly root: RouteHandler
  readonly version: RouteHandler
  readonly openApi: RouteHandler
  readonly livez: RouteHandler
  readonly readyz: RouteHandler
  readonly health: RouteHandler
  readonly status: RouteHandler
  readonly cluster: RouteHandler
}

const LINKS = {
  openapi: '/v1/openapi.json',
  status: '/v1/status',
  cluster: '/v1/cluster',
  livez: '/livez',
  readyz: '/readyz',
  version: '/version',
}

export function statusRoutes(
  responder: Responder,
  versions: ServerVersions,
  backupStatus: (() => BackupStatus | undefined) | undefined,
  stores: StoreService | undefined,
): StatusRoutes {
  let description: Promise<string> | undefined
  return {
    root: withoutParameters((_, reply) =>
      responder.json(reply, 200, { name: 'quorate', version: versions.release, links: LINKS }),
    ),
    version: withoutParameters((_, reply) => {
      const { name, clusterId, life } = responder.node.identity()
      const { release, node, etcd } = versions
      // etcd clients read these fields to detect the available features.
      const asEtcd = etcd === undefined ? {} : { etcdserver: etcd, etcdcluster: etcd }
      responder.json(reply, 200, { version: release, node, api: 1, name, clusterId, life, ...asEtcd })
    }),
    openApi: withoutParameters((request, reply) => {
      // Loaded on first use, because the schemas pull in hundreds of modules that would slow down startup.
      description ??= import('../openapi/openapi.ts').then(({ openApiText }) => openApiText(versions.release))
      description.then(
        (text) => responder.guarded(request, reply, () => responder.jsonText(reply, 200, text)),
        (error: unknown) => responder.fail(request, reply, error),
      )
    }),
    livez: (request, reply) =>
      sendHealth(responder, reply, responder.node.liveness(), parseQuery(queryOf(request.target), ['verbose'])),
    readyz: (request, reply) => sendReadiness(responder, request, reply, stores),
    health: (request, reply) => sendEtcdHealth(responder, request, reply),
    status: withoutParameters((request, reply) => {
      const node = responder.nodeFor(request)
      responder.whenResolved(request, reply, node.admit(), () => {
        const status = node.status()
        const backup = backupStatus?.()
        responder.json(reply, 200, backup === undefined ? status : { ...status, backup }, status.revision)
      })
    }),
    cluster: withoutParameters((request, reply) => {
      const address = { authority: request.headers.host, localUrl: localUrl(request.connection) }
      responder.whenResolved(request, reply, responder.nodeFor(request).cluster(), (cluster) => {
        const members = cluster.members.map((member) => ({ ...member, url: memberUrl(member, address) }))
        responder.json(reply, 200, { ...cluster, members })
      })
    }),
  }
}

/** Wraps a handler so that it rejects all query parameters. */
function withoutParameters(handler: RouteHandler): RouteHandler {
  return (request, reply) => {
    parseQuery(queryOf(request.target), [])
    handler(request, reply)
  }
}

/**
 * As in etcd, `serializable=true` does not require a leader, `exclude=NOSPACE` ignores a full disk, and other
 * parameters are ignored.
 */
function sendEtcdHealth(responder: Responder, request: HttpRequest, reply: HttpReply): void {
  const query = new URLSearchParams(queryOf(request.target))
  const { ok, checks } = responder.node.readiness()
  const failed = Object.keys(checks).filter((name) => checks[name] !== 'ok')
  const excluded = query.getAll('exclude').includes('NOSPACE') ? ['disk'] : []
  const isServing =
    query.get('serializable') === 'true'
      ? responder.node.liveness().ok && (!failed.includes('disk') || excluded.includes('disk'))
      : ok || (failed.length > 0 && failed.every((name) => excluded.includes(name)))
  const isHealthy = isServing && !responder.isLeaving
  responder.json(reply, isHealthy ? 200 : 503, { health: String(isHealthy) })
}

function sendReadiness(
  responder: Responder,
  request: HttpRequest,
  reply: HttpReply,
  stores: StoreService | undefined,
): void {
  const query = parseQuery(queryOf(request.target), ['verbose', 'stores'])
  const report = responder.node.readiness()
  const own = {
    http: responder.isLeaving ? 'shutting down' : 'ok',
    ...(flag(query, 'stores') && { stores: stores?.startupCheck() ?? 'ok' }),
  }
  const ok = report.ok && Object.values(own).every((state) => state === 'ok')
  sendHealth(responder, reply, { ok, checks: { ...report.checks, ...own } }, query, stores?.hosted())
}

/** Reports the failed checks or, if `verbose` is set, all checks and the machine's stores, which do not affect `ok`. */
function sendHealth(
  responder: Responder,
  reply: HttpReply,
  report: HealthReport,
  query: ReturnType<typeof parseQuery>,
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

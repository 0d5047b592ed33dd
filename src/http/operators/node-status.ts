// Routes that describe the node and its cluster: status, members, health checks, version, OpenAPI description and
// links.
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { BackupStatus, HealthReport } from '../../api/documents/status.ts'
import type { Handler } from '../context.ts'
import type { Edge } from '../answers/edge.ts'
import { flag, parseQuery } from '../parsing/query.ts'
import { queryOf } from '../parsing/target.ts'

export interface Versions {
  /** The Quorate release, such as 0.1.0. */
  readonly release: string
  /** The Node.js version, such as v20.19.0. */
  readonly node: string
  /** The etcd release whose API is served, if any. */
  readonly etcd?: string
}

export interface Pages {
  readonly root: Handler
  readonly version: Handler
  readonly openApi: Handler
  readonly livez: Handler
  readonly readyz: Handler
  readonly health: Handler
  readonly status: Handler
  readonly cluster: Handler
}

const LINKS = {
  openapi: '/v1/openapi.json',
  status: '/v1/status',
  cluster: '/v1/cluster',
  livez: '/livez',
  readyz: '/readyz',
  version: '/version',
}

export function pages(
  edge: Edge,
  versions: Versions,
  backupStatus: (() => BackupStatus | undefined) | undefined,
): Pages {
  let description: Promise<string> | undefined
  return {
    root: plain((_, reply) => edge.json(reply, 200, { name: 'quorate', version: versions.release, links: LINKS })),
    version: plain((_, reply) => {
      const { name, clusterId, life } = edge.node.identity()
      const { release, node, etcd } = versions
      // etcd clients read these fields to detect the available features.
      const asEtcd = etcd === undefined ? {} : { etcdserver: etcd, etcdcluster: etcd }
      edge.json(reply, 200, { version: release, node, api: 1, name, clusterId, life, ...asEtcd })
    }),
    openApi: plain((request, reply) => {
      // Loaded on first use, because the schemas pull in hundreds of modules that would slow down startup.
      description ??= import('../openapi/openapi.ts').then(({ openApiText }) => openApiText(versions.release))
      description.then(
        (text) => edge.guarded(request, reply, () => edge.jsonText(reply, 200, text)),
        (error: unknown) => edge.fail(request, reply, error),
      )
    }),
    livez: (request, reply) => answerHealth(edge, request, reply, edge.node.liveness()),
    readyz: (request, reply) => {
      const report = edge.node.readiness()
      const checks = { ...report.checks, http: edge.isDraining ? 'shutting down' : 'ok' }
      answerHealth(edge, request, reply, { ok: report.ok && !edge.isDraining, checks })
    },
    health: (request, reply) => answerEtcdHealth(edge, request, reply),
    status: plain((request, reply) => {
      const node = edge.nodeFor(request)
      edge.later(request, reply, node.admit(), () => {
        const status = node.status()
        const backup = backupStatus?.()
        edge.json(reply, 200, backup === undefined ? status : { ...status, backup }, status.revision)
      })
    }),
    cluster: plain((request, reply) => {
      edge.later(request, reply, edge.nodeFor(request).cluster(), (cluster) => edge.json(reply, 200, cluster))
    }),
  }
}

/** Wraps a handler so that it rejects all query parameters. */
function plain(handler: Handler): Handler {
  return (request, reply) => {
    parseQuery(queryOf(request.originalUrl), [])
    handler(request, reply)
  }
}

/**
 * As in etcd, `serializable=true` does not require a leader, `exclude=NOSPACE` ignores a full disk, and other
 * parameters are ignored.
 */
function answerEtcdHealth(edge: Edge, request: FastifyRequest, reply: FastifyReply): void {
  const query = new URLSearchParams(queryOf(request.originalUrl))
  const { ok, checks } = edge.node.readiness()
  const failed = Object.keys(checks).filter((name) => checks[name] !== 'ok')
  const excused = query.getAll('exclude').includes('NOSPACE') ? ['disk'] : []
  const isServing =
    query.get('serializable') === 'true'
      ? edge.node.liveness().ok && (!failed.includes('disk') || excused.includes('disk'))
      : ok || (failed.length > 0 && failed.every((name) => excused.includes(name)))
  const isHealthy = isServing && !edge.isDraining
  edge.json(reply, isHealthy ? 200 : 503, { health: String(isHealthy) })
}

/** Reports the failed checks, or all checks if `verbose` is set. */
function answerHealth(edge: Edge, request: FastifyRequest, reply: FastifyReply, report: HealthReport): void {
  const isVerbose = flag(parseQuery(queryOf(request.originalUrl), ['verbose']), 'verbose')
  const checks = Object.entries(report.checks).filter(([, state]) => isVerbose || state !== 'ok')
  const document = { ok: report.ok, checks: Object.fromEntries(checks) }
  edge.json(reply, report.ok ? 200 : 503, document, undefined, report.ok ? [] : ['Retry-After', '1'])
}

// Builds a node's HTTP server from its configuration.
import type { Logger as PinoLogger } from 'pino'
import type { Archivist } from './archive/archivist.ts'
import { isLoopback } from './config/index.ts'
import type { NodeConfig } from './config/index.ts'
import { openEtcd } from './etcd/index.ts'
import { ETCD_VERSION } from './etcd/version.ts'
import { buildApp } from './http/app.ts'
import type { App, AppOptions } from './http/app.ts'
import { commonNameOf } from './http/connections/client-certificate.ts'
import { assert } from './lib/assert.ts'
import type { Clock } from './node/ports.ts'
import type { QuorateNode } from './node/quorate-node.ts'
import type { MetricsPage } from './observability/metrics.ts'
import type { RequestReports } from './observability/slow-requests.ts'
import { fileShares, openFilesLimit } from './open-files.ts'
import { pageFiles } from './page-files.ts'
import type { ListeningAddress } from './running-node.ts'
import type { Certificates } from './tls/certificates.ts'
import { VERSION } from './version.ts'

interface Companions {
  readonly archivist: Archivist | undefined
  readonly certificates: Certificates | undefined
  readonly reports: RequestReports
  readonly clock: Clock
}

/** Loads the metrics library on the first scrape. */
function metricsOf(
  { backup, cacheBytes: cacheBytesMax }: NodeConfig,
  node: QuorateNode,
  { archivist, certificates }: Pick<Companions, 'archivist' | 'certificates'>,
): NonNullable<AppOptions['metrics']> {
  let page: Promise<MetricsPage> | undefined
  return async (meter) => {
    page ??= import('./observability/metrics.ts').then(
      (module) =>
        new module.MetricsPage(async () => ({
          node: await node.figures(),
          requests: meter.counts,
          backup: archivist && backup && { ...archivist.reached, everyMs: backup.everyMs },
          certificates: certificates === undefined ? [] : [{ use: 'http', expiresAtMs: certificates.expiresAtMs }],
          cacheBytesMax,
        })),
    )
    return (await page).render()
  }
}

export function appOf(config: NodeConfig, node: QuorateNode, logger: PinoLogger, companions: Companions): App {
  const { advertise, listen, allowedOrigins = [], tls } = config
  const { archivist, certificates, reports, clock } = companions
  const certifiedOf = (connection: unknown) => {
    const commonName = tls?.clientAccount === 'common-name' ? commonNameOf(connection) : undefined
    return commonName === undefined ? undefined : { commonName }
  }
  const app = buildApp({
    node,
    nodeFor: (credentials, caller, onFault) => node.nodeFor(credentials ?? certifiedOf(caller), caller, onFault),
    backupStatus: () => archivist?.status,
    metrics: metricsOf(config, node, companions),
    observer: reports,
    guest: (host) => openEtcd(host, clock),
    log: logger,
    versions: { release: VERSION, node: process.version, etcd: ETCD_VERSION },
    isLoopback: isLoopback(listen.host),
    allowedHosts: advertise === undefined ? [] : [new URL(advertise).hostname],
    // Behind a TLS-terminating proxy, the advertised URL is still the node's own origin.
    allowedOrigins: advertise?.startsWith('https:') === true ? [...allowedOrigins, advertise] : allowedOrigins,
    isEmbeddable: allowedOrigins.length > 0,
    findPageFile: pageFiles(),
    connectionsMax: () => fileShares(openFilesLimit()).clients,
    tls: certificates && {
      mode: tls?.mode ?? 'accept',
      needsClientCertificate: tls?.clientCaFile !== undefined,
      credentials: certificates.credentials,
    },
  })
  if (certificates !== undefined) certificates.onChange = (credentials) => app.useCredentials(credentials)
  return app
}

export function addressOf({ server }: App): ListeningAddress {
  const address = server.server.address()
  assert(typeof address === 'object' && address !== null, 'the HTTP port is open')
  return { host: address.address, port: address.port }
}

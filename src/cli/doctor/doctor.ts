// `quorate doctor`: queries every node and reports each problem with its impact and its remedy.
import { setTimeout as sleep } from 'node:timers/promises'
import { STORES_VERSION } from '../../api/cluster-version.ts'
import { hasZones } from '../../api/zones.ts'
import type { ServerIdentity } from '../../client/connection/discovery.ts'
import { ClientError, type Client } from '../../client/index.ts'
import { probeReadiness } from '../cluster/status-check.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { EXIT, printable, writeJson } from '../shared/output.ts'
import { readDiagnostics } from '../shared/read-route.ts'
import { openClient, runCommand, type CommandContext } from '../shared/run-command.ts'
import { listOrNone } from '../stores/store-health.ts'
import { diagnose, isAnyReachable } from './findings.ts'
import { isSameEndpoint, type CatalogReport, type Finding, type NodeReport, type MissingSection } from './check.ts'
import { ownCertificatesOf } from './own-certificates.ts'
import { MetricSamples } from './samples.ts'
import { verifyAdvertised } from './verify-advertised.ts'

export const doctor = (io: DataIo, options: CommonOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const [, reports] = await gatherTwice(context, options, SAMPLE_INTERVAL_MS)
    const catalog = await gatherCatalog(context, reports)
    const findings = diagnose(reports, Date.now(), catalog, ownCertificatesOf(options), options)
    if (options.json === true) await writeJson(io, findings)
    else await write(io.stdout, describe(findings, reports, catalog))
    if (!isAnyReachable(reports)) return EXIT.unavailable
    return findings.some(({ level }) => level === 'problem') ? EXIT.notApplied : EXIT.ok
  })

/** Resolves with undefined if there are no stores, or if no node has returned the cluster version. */
export async function gatherCatalog(
  context: CommandContext,
  reports: readonly NodeReport[],
): Promise<CatalogReport | undefined> {
  if (!reports.some(({ cluster }) => (cluster?.clusterVersion ?? 0) >= STORES_VERSION)) return undefined
  const { client, signal } = context
  try {
    const { stores, machines } = await listOrNone(context)
    if (stores.length === 0) return undefined
    // Reading the mode needs a majority of main. Its absence is a finding of its own, and must not hide the stores.
    const self = await client.auth.self({ signal }).catch((error: unknown) => void asClientError(error))
    return { stores, isEnforced: self?.mode === 'enforce', ...(hasZones(machines) && { machines }) }
  } catch (error) {
    return { failure: asClientError(error).message }
  }
}

/** Long enough for a node to record about 40 event loop delay samples. */
const SAMPLE_INTERVAL_MS = 2_000

/** Whether any node returned its status. */
export const hasAnyStatus = (reports: readonly NodeReport[]): boolean =>
  reports.some(({ status }) => status !== undefined)

/**
 * Queries the nodes twice. The averages in the second round cover only the interval between the rounds, because
 * lifetime averages may reflect problems that ended long ago.
 */
export async function gatherTwice(
  context: CommandContext,
  options: CommonOptions,
  intervalMs: number,
): Promise<readonly [readonly NodeReport[], readonly NodeReport[]]> {
  const before = await gather(context, options)
  if (!hasAnyStatus(before)) return [before, before]
  // After an abort, the next request rejects.
  await sleep(intervalMs, undefined, { signal: context.signal }).catch(() => {})
  const samples = new Map(before.map((node) => [node.endpoint, node.samples]))
  const reports = await gather(context, options)
  const measured = reports.map((node) => measuredSince(samples.get(node.endpoint), node))
  return [before, await Promise.all(measured.map((node) => withDiagnostics(context, options, node)))]
}

/** A node computes them on demand, so they are requested only once, and after the measurements. */
async function withDiagnostics(context: CommandContext, options: CommonOptions, node: NodeReport): Promise<NodeReport> {
  // This gauge is as old as the route. If all metrics are missing, that is already a finding.
  if (node.samples?.one('quorate_tokens_expiring') === undefined) return node
  try {
    return { ...node, diagnostics: await readDiagnostics(context, options, node.endpoint) }
  } catch (error) {
    const { code, message } = asClientError(error)
    return { ...node, unseen: [...(node.unseen ?? []), { what: 'diagnostics', code, reason: message }] }
  }
}

const measuredSince = (before: MetricSamples | undefined, node: NodeReport): NodeReport =>
  node.metrics === undefined ? node : { ...node, samples: new MetricSamples(node.metrics, before) }

/** Queries the given endpoints, and then any other members that they report. */
export async function gather(context: CommandContext, options: CommonOptions): Promise<readonly NodeReport[]> {
  const { client, endpoints } = context
  const first = await Promise.all(endpoints.map((endpoint) => queryNode(context, client, endpoint)))
  const names = new Set(first.flatMap(({ status }) => status?.name ?? []))
  const others = first
    .flatMap(
      ({ cluster }) => cluster?.members.map(({ name, url }) => ({ name, url, clusterId: cluster.clusterId })) ?? [],
    )
    .filter(
      ({ name, url }) =>
        url !== null && url !== '' && !names.has(name) && !endpoints.some((endpoint) => isSameEndpoint(url, endpoint)),
    )
  const urls = [...new Set(others.map(({ url }) => url!))]
  const membersAt = (url: string): ServerIdentity[] => others.filter((member) => member.url === url)
  const found = await Promise.all(urls.map((url) => queryAdvertised(context, options, url, membersAt(url))))
  return [...first, ...found.map((node) => Object.assign(node, { isAdvertised: true as const }))]
}

/** Uses a separate client, because the command's client may not have discovered this URL. */
async function queryAdvertised(
  context: CommandContext,
  options: CommonOptions,
  url: string,
  members: readonly ServerIdentity[],
): Promise<NodeReport> {
  try {
    await verifyAdvertised(url, members, options, context.signal)
  } catch (error) {
    return { endpoint: url, failure: asClientError(error).message }
  }
  const nodeClient = openClient(options, { endpoints: [url], expected: context.expected, sessions: false })
  try {
    return await queryNode(context, nodeClient, url)
  } finally {
    await nodeClient.close()
  }
}

async function queryNode(
  { client, signal }: CommandContext,
  nodeClient: Client,
  endpoint: string,
): Promise<NodeReport> {
  try {
    const status = await nodeClient.status(endpoint, { signal })
    const unseen: MissingSection[] = []
    const optional = <T>(what: MissingSection['what'], response: Promise<T>): Promise<T | undefined> =>
      response.catch((error: unknown) => {
        const { code, message } = asClientError(error)
        unseen.push({ what, code, reason: message })
        return undefined
      })
    const [cluster, metrics, readiness] = await Promise.all([
      optional('members', client.cluster({ signal })),
      optional('metrics', nodeClient.metrics(endpoint, { signal })),
      probeReadiness(endpoint, READINESS_MS),
    ])
    return {
      endpoint,
      status,
      unready: failedChecks(readiness.report),
      aheadMs: readiness.aheadMs,
      unseen,
      ...(cluster === undefined ? {} : { cluster }),
      ...(metrics === undefined ? {} : { metrics, samples: new MetricSamples(metrics) }),
    }
  } catch (error) {
    const { code, message, status } = asClientError(error)
    return { endpoint, failure: message, ...(status === undefined ? {} : { refusal: code }) }
  }
}

/** Returns the error of a failed request. Aborts and unexpected errors are rethrown and end the command. */
function asClientError(error: unknown): ClientError {
  if (!(error instanceof ClientError) || error.code === 'ABORTED') throw error
  return error
}

const READINESS_MS = 2_000

function failedChecks(report: unknown): Record<string, string> {
  const { checks = {} } = (report ?? {}) as { readonly checks?: Readonly<Record<string, string>> }
  return Object.fromEntries(Object.entries(checks).filter(([, line]) => line !== 'ok'))
}

function describe(findings: readonly Finding[], reports: readonly NodeReport[], catalog?: CatalogReport): string {
  const count = catalog !== undefined && 'stores' in catalog ? catalog.stores.length : 0
  const stores = count === 0 ? '' : ` and ${count} ${count === 1 ? 'store' : 'stores'}`
  const nodes = reports.filter(({ status }) => status !== undefined).length
  if (findings.length === 0) return `checked ${nodes} ${nodes === 1 ? 'node' : 'nodes'}${stores}: no problems found\n`
  return findings
    .map(({ level, what, why, remedy }) => `${level}: ${what}\n  why:  ${why}\n  do:   ${remedy}\n`)
    .map(printableLines)
    .join('\n')
}

const printableLines = (text: string): string => text.split('\n').map(printable).join('\n')

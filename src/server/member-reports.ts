// Collects the status, readiness and metrics of all members through the peer ports, for /v1/reports.
import { gunzipSync, gzipSync } from 'node:zlib'
import { memberReport, type MemberReport } from '../api/json/diagnostics.ts'
import { Mismatch, parseShape } from '../api/json/shape.ts'
import type { QuorateNode } from '../node/quorate-node.ts'
import type { NodeId } from '../raft/index.ts'
import type { HttpApp } from './http/app.ts'
import type { HttpServices } from './http/context.ts'
import type { RequestMeter } from './http/responses/request-meter.ts'
import { CALL, roundTripsOf } from './member-diagnostics.ts'

/** Long enough for a first scrape, which loads a library, and shorter than the default timeout of a client. */
const TIMEOUT_MS = 3_000

export function ownReport(node: QuorateNode, services: HttpServices, app: HttpApp | undefined): MemberReport {
  const backup = services.backupStatus?.()
  const zoneObstacles = node.zoneObstacles()
  const watches = node.watchUsage()
  return {
    status: { ...node.status(), ...(backup && { backup }) },
    readiness: { ...node.readiness().checks, ...app?.readiness() },
    wallMs: Date.now(),
    ...(app?.usage(watches) ?? { watches }),
    roundTripsMs: roundTripsOf(node),
    ...(zoneObstacles && { zoneObstacles }),
  }
}

/** The text can exceed the size limit of a response between peers, so it is compressed. */
export async function ownMetrics({ metrics }: HttpServices, meter: RequestMeter): Promise<string | undefined> {
  return metrics && gzipSync((await metrics(meter)).text).toString('base64')
}

export async function collectReports(node: QuorateNode): Promise<MemberReport[]> {
  const members = node.members().toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const found = await Promise.all(members.map(({ id }) => readReport(node, id)))
  // Each clock has advanced while the slowest member was awaited.
  const nowMs = performance.now()
  return found.flat().map(({ report, atMs }) => advanced(report, nowMs - atMs))
}

const advanced = (report: MemberReport, ms: number): MemberReport => ({
  ...report,
  wallMs: report.wallMs + Math.round(ms),
})

/** The metrics have their own request, because they wait for the disk, whose failure the rest may have to show. */
async function readReport(node: QuorateNode, id: NodeId): Promise<{ report: MemberReport; atMs: number }[]> {
  const ask = (section: string): Promise<unknown> => node.askMachine(id, { call: CALL, args: [], section }, TIMEOUT_MS)
  const [summary, metrics] = await Promise.allSettled([
    ask('report').then((response) => ({ report: parseShape(memberReport, response), atMs: performance.now() })),
    ask('metrics').then((response) => gunzipSync(Buffer.from(response as string, 'base64')).toString()),
  ])
  if (summary.status === 'rejected' || summary.value.report instanceof Mismatch) return []
  const { report, atMs } = summary.value
  return [{ report: metrics.status === 'fulfilled' ? { ...report, metrics: metrics.value } : report, atMs }]
}

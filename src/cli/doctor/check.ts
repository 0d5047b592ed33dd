// The input and output types of the `doctor` checks. Each file in checks/ detects one kind of problem, and findings.ts
// lists them. Checks are pure functions; gather.ts queries the nodes.
import type { CallerIdentity } from '../../api/json/callers.ts'
import type { Diagnostics, MemberDiagnostics, MemberReport } from '../../api/json/diagnostics.ts'
import type { MachineStatus } from '../../api/json/stores.ts'
import type { ClusterStatus, MemberStatus, NodeStatus, StoreStatus } from '../../client/index.ts'
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../lib/duration.ts'
import type { Validity } from '../../tls/validity.ts'
import type { MetricSamples } from './samples.ts'

/**
 * Everything that was collected from one node, or from an endpoint without a response.
 * `quorate support bundle` serializes it.
 */
export interface NodeReport {
  /** The URL that has failed, or else the one that has returned this report. */
  readonly endpoint: string
  /** The endpoint was discovered from a member's advertised URL, not given by the user. */
  readonly isAdvertised?: true
  /** Why the status request failed. Another node may have collected the other fields nevertheless. */
  readonly failure?: string
  readonly hasExpiredCertificate?: true
  /** The error code, if the node responded but rejected the status request. */
  readonly refusal?: string
  readonly status?: NodeStatus
  readonly cluster?: ClusterStatus
  /** The metrics in Prometheus text format. */
  readonly metrics?: string | undefined
  readonly samples?: MetricSamples
  readonly diagnostics?: Diagnostics | undefined
  readonly roundTripsMs?: MemberReport['roundTripsMs'] | undefined
  readonly zoneObstacles?: MemberReport['zoneObstacles']
  /** The failing readiness checks and their reasons. */
  readonly unready?: Readonly<Record<string, string>>
  /** How far the node's clock is ahead of the local clock. */
  readonly aheadMs?: number | undefined
  /** The sections that could not be retrieved, with the reasons. */
  readonly unseen?: readonly MissingSection[]
}

export interface MissingSection {
  readonly what: 'members' | 'metrics' | 'readiness' | 'diagnostics'
  /** An error code, or `OTHER_NODE`. */
  readonly code: string
  readonly reason: string
}

/** A section is missing because the response came from another node, or did not name its node. */
export const OTHER_NODE = 'OTHER_NODE'

/**
 * The stores, whether `main` enforces accounts, and the machines if they have zones. Otherwise the reason why the
 * stores could not be listed.
 */
export type CatalogReport =
  | {
      readonly stores: readonly StoreStatus[]
      readonly isEnforced: boolean
      readonly machines?: readonly MachineStatus[]
    }
  | { readonly failure: string }

export interface Finding {
  /** A note is informational and may not require action. */
  readonly level: 'problem' | 'note'
  readonly what: string
  readonly why: string
  /** The command to run or the setting to change. Omit the connection flags, which `withConnection` adds. */
  readonly remedy: string
  /** The remedy takes a voter out of service, at least briefly. */
  readonly stopsVoter?: boolean
}

export const problem = (what: string, why: string, remedy: string): Finding => ({ level: 'problem', what, why, remedy })
export const note = (what: string, why: string, remedy: string): Finding => ({ level: 'note', what, why, remedy })
export const stoppingVoter = (finding: Finding, stopsVoter = true): Finding => ({ ...finding, stopsVoter })

/** The reports of all endpoints. At least one of them has responded, possibly with a rejection. */
export interface DiagnosisInput {
  readonly nodes: readonly NodeReport[]
  /** The subset of `nodes` that returned a status. */
  readonly answering: readonly NodeReport[]
  /** The leader's view of the cluster if available, otherwise that of any node. */
  readonly cluster: ClusterStatus | undefined
  readonly nowMs: number
  /** The store whose nodes are checked, unless it is `main`. */
  readonly store?: string | undefined
  /** Undefined if the cluster has no stores. */
  readonly catalog?: CatalogReport | undefined
  readonly ownCertificates?: readonly OwnCertificate[] | undefined
}

/** A certificate that the command itself was given. */
export interface OwnCertificate extends Validity {
  readonly name: string
}

export type DoctorCheck = (view: DiagnosisInput) => readonly Finding[]

export const nameOf = ({ status, endpoint }: NodeReport): string => status?.name ?? endpoint

/** Identifies the node of a report, whichever URL led to it. */
export const idOf = ({ status, endpoint }: NodeReport): string =>
  status === undefined ? endpoint : `${status.clusterId} ${status.id} ${status.name}`

/** Prefers the leader's view, because only the leader knows the state of all members. */
export function clusterOf(nodes: readonly NodeReport[]): ClusterStatus | undefined {
  const views = nodes.flatMap(({ cluster }) => cluster ?? [])
  return views.find(({ tolerance }) => tolerance !== null) ?? views[0]
}

/** The members from which there is no status. */
export const unexaminedOf = (nodes: readonly NodeReport[]): readonly MemberStatus[] =>
  (clusterOf(nodes)?.members ?? []).filter(({ name }) => nodes.every(({ status }) => status?.name !== name))

/** Returns the most complete list of one node. Lists cannot be merged, because each numbers the backup keys itself. */
export const memberDiagnosticsOf = (nodes: readonly NodeReport[]): readonly MemberDiagnostics[] =>
  nodes.map(({ diagnostics }) => diagnostics?.members ?? []).sort((a, b) => b.length - a.length)[0] ?? []

/** Returns one report of each member that any node could reach. */
export function everyMemberOf(nodes: readonly NodeReport[]): readonly MemberDiagnostics[] {
  const reports = nodes.flatMap(({ diagnostics }) => diagnostics?.members ?? [])
  return [...new Map(reports.map((member) => [member.name, member])).values()]
}

/** The name is quoted, because the client has chosen it. */
export function callerText({ account, tokenId, address = 'embedded', name }: CallerIdentity): string {
  const who = account ?? (tokenId === undefined ? 'a caller' : 'a caller with an unknown token')
  const details = [...(name === undefined ? [] : [JSON.stringify(name)]), ...(tokenId ? [`token ${tokenId}`] : [])]
  return `${who} at ${address}${details.length === 0 ? '' : ` (${details.join(', ')})`}`
}

/** Compares two URLs, treating `localhost` as `127.0.0.1`. */
export const isSameEndpoint = (one: string | null, other: string): boolean =>
  one !== null && normalizeUrl(one) === normalizeUrl(other)
const normalizeUrl = (url: string): string => url.replace('//localhost:', '//127.0.0.1:')

export function roughly(ms: number): string {
  if (ms >= 2 * DAY_MS) return `${Math.floor(ms / DAY_MS)} days`
  if (ms >= 2 * HOUR_MS) return `${Math.floor(ms / HOUR_MS)} hours`
  return ms >= 2 * MINUTE_MS ? `${Math.floor(ms / MINUTE_MS)} minutes` : 'less than 2 minutes'
}

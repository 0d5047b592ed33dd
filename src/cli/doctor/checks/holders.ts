// Names the clients that hold the most leases, watches or connections, if those are near their limit.
import type { LimitName } from '../../../api/overload.ts'
import { nameOf, note, type DoctorCheck, type Finding, type NodeReport } from '../check.ts'

const NEAR_SHARE = 0.8
const RECENT_SECONDS = 600

/** The limits that each resource can reach. Leases can fill the memory before their number is near its limit. */
const LIMITS: Readonly<Record<'leases' | 'watches' | 'connections', readonly LimitName[]>> = {
  leases: ['leases', 'table-memory'],
  watches: ['watches'],
  connections: ['connections'],
}

export const holders: DoctorCheck = ({ answering }) => [
  // All nodes have the same leases.
  ...answering.flatMap((node) => holdersOf(node, 'leases')).slice(0, 1),
  ...answering.flatMap((node) => [...holdersOf(node, 'watches'), ...holdersOf(node, 'connections')]),
]

function holdersOf(node: NodeReport, resource: keyof typeof LIMITS): Finding[] {
  const usage = node.diagnostics?.[resource]
  if (usage === undefined || usage.used === 0) return []
  const wasReached = (node.samples?.all('quorate_rejection_age_seconds') ?? []).some(
    ({ labels, value }) => value < RECENT_SECONDS && LIMITS[resource].some((limit) => limit === labels['limit']),
  )
  if (usage.used < NEAR_SHARE * usage.limit && !wasReached) return []
  const largest = usage.holders.map(
    ({ account, address, count }) => `${address ?? `the account ${account}`} holds ${count}`,
  )
  return [
    note(
      `${resource === 'leases' ? 'the store' : nameOf(node)} has ${usage.used} ${resource}, and its limit is ${usage.limit}`,
      largest.length === 0 ? 'they belong to no account' : largest.join(', '),
      'if a client leaks them, see docs/operations/troubleshooting.md#one-client-holds-too-much',
    ),
  ]
}

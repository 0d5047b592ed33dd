// Names the clients that hold the most leases, watches or connections, if those are near their limit.
import { nameOf, note, type DoctorCheck, type Finding, type NodeReport } from '../check.ts'

const NEAR_SHARE = 0.8
const RECENT_SECONDS = 60

type Resource = 'leases' | 'watches' | 'connections'

export const holders: DoctorCheck = ({ answering }) => [
  // All nodes have the same leases.
  ...answering.flatMap((node) => holdersOf(node, 'leases')).slice(0, 1),
  ...answering.flatMap((node) => [...holdersOf(node, 'watches'), ...holdersOf(node, 'connections')]),
]

function holdersOf(node: NodeReport, resource: Resource): Finding[] {
  const usage = node.diagnostics?.[resource]
  if (usage === undefined || usage.used === 0) return []
  // The keys of leases can fill the memory before the number of leases is near its limit.
  const isMemoryFull = (node.samples?.all('quorate_rejection_age_seconds') ?? []).some(
    ({ labels, value }) => resource === 'leases' && labels['limit'] === 'table-memory' && value < RECENT_SECONDS,
  )
  if (usage.used < NEAR_SHARE * usage.limit && !isMemoryFull) return []
  const largest = usage.holders.map(
    ({ account, address, count }) => `${address ?? `the account ${account}`} holds ${count}`,
  )
  return [
    note(
      `${resource === 'leases' ? 'the store' : nameOf(node)} has ${usage.used} ${resource}, and its limit is ${usage.limit}${usage.used > usage.limit ? ' plus a reserve' : ''}`,
      largest.length === 0 ? 'they belong to no account' : largest.join(', '),
      'if a client leaks them, see docs/operations/troubleshooting.md#one-client-holds-too-much',
    ),
  ]
}

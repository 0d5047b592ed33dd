// Explains repeated elections and expired locks, which have usually ended when `doctor` is run. These are notes,
// because leadership transfers and locks that are left to expire look the same.
import { RECENT_MINUTES } from '../../../lib/recent-values.ts'
import { nameOf, note, type DoctorCheck, type Finding, type NodeReport } from '../check.ts'

/** One failure or restart causes fewer. */
const ELECTIONS_MIN = 3
/** For releases that do not export theirs. */
const DEFAULT_ELECTION_SECONDS = 0.3
const RECENTLY = `in the last ${RECENT_MINUTES} minutes`

export const incidents: DoctorCheck = ({ answering }) => [...elections(answering), ...expiredLocks(answering)]

const gauge = ({ samples }: NodeReport, name: string): number => samples?.one(name) ?? 0

function elections(nodes: readonly NodeReport[]): Finding[] {
  const count = Math.max(...nodes.map((node) => gauge(node, 'quorate_recent_elections')))
  if (count < ELECTIONS_MIN) return []
  const [paused, restarted] = [pauses(nodes), starts(nodes)]
  const remedies = [
    ...(paused.length > 0 ? ['check paused nodes for CPU limits and swapping, or raise --election-timeout-ms'] : []),
    ...(restarted.length > 0 ? ['if a start was unplanned, read the logs of the node and the kernel'] : []),
  ]
  return [
    note(
      `a leader was elected ${count} times ${RECENTLY}`,
      [...paused, ...restarted].join(', ') || 'no node has paused or restarted',
      remedies.join('; ') || 'unless leadership was transferred, check the network between the peer ports',
    ),
  ]
}

const pauses = (nodes: readonly NodeReport[]): string[] =>
  nodes.flatMap((node) => {
    const seconds = gauge(node, 'quorate_recent_pause_seconds')
    // A shorter pause causes no election.
    const timeout = node.samples?.one('quorate_election_timeout_seconds') ?? DEFAULT_ELECTION_SECONDS
    return seconds < timeout ? [] : [`${nameOf(node)} paused for ${seconds.toFixed(1)} s`]
  })

const starts = (nodes: readonly NodeReport[]): string[] =>
  nodes.flatMap((node) => {
    const seconds = Math.round(node.status!.uptimeMs / 1_000)
    return seconds < RECENT_MINUTES * 60 ? [`${nameOf(node)} started ${seconds} s ago`] : []
  })

function expiredLocks(nodes: readonly NodeReport[]): Finding[] {
  const count = nodes.reduce((sum, node) => sum + gauge(node, 'quorate_recent_expired_locks'), 0)
  if (count === 0) return []
  return [
    note(
      `${count} ${count === 1 ? 'lock' : 'locks'} expired ${RECENTLY}`,
      'no renewal arrived within the TTL: the holder crashed, was blocked, lost its access, or could not reach a leader',
      'check the holder for a blocked event loop and network errors, or use a longer TTL',
    ),
  ]
}

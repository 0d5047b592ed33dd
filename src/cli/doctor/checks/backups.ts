// Detects missing, outdated or lagging scheduled backups.
import type { ClusterStatus } from '../../../client/index.ts'
import { note, problem, type DoctorCheck, type Finding, type NodeReport } from '../check.ts'

export const backups: DoctorCheck = ({ nodes, answering, cluster, nowMs }) =>
  ageOf(answering, nowMs).map((finding) => (isAnyUnreachable(nodes, cluster) ? downgradeToNote(finding) : finding))

const isAnyUnreachable = (nodes: readonly NodeReport[], cluster: ClusterStatus | undefined): boolean =>
  nodes.some(({ status }) => status === undefined) ||
  cluster?.members.some(({ reachable }) => reachable === false) === true

/**
 * Downgrades a problem to a note while a node is unreachable. That node may have written the latest backup, and another
 * node needs a minute to take over.
 */
const downgradeToNote = (finding: Finding): Finding =>
  finding.level === 'note'
    ? finding
    : { ...finding, level: 'note', why: `${finding.why}; however, an unreachable node may know of newer backups` }

export const FIRST_BACKUP_SECONDS = 600
/** The log is archived at least once an hour; this adds a margin. */
export const LOG_LATE_SECONDS = 4_500

/** The start time of the longest-running node, in Unix seconds. */
export const startOf = (nodes: readonly NodeReport[]): number =>
  Math.min(...nodes.map(({ samples }) => samples?.one('process_start_time_seconds') ?? Infinity))

/**
 * Reports that no node knows of a backup. This can be temporary, because a node that takes over the backups must first
 * look up the latest one.
 */
function unknownBackup(nodes: readonly NodeReport[], nowMs: number): Finding {
  const startedAt = startOf(nodes)
  return nowMs / 1_000 - startedAt < FIRST_BACKUP_SECONDS
    ? note('there is no complete backup yet', 'the nodes started recently', 'check again in ten minutes')
    : problem(
        'no node knows of a complete backup',
        'backups are failing, or another node has just taken them over',
        'check again in a minute, and check the logs of the nodes',
      )
}

export const latestOf = (nodes: readonly NodeReport[], metric: string): number =>
  Math.max(0, ...nodes.map(({ samples }) => samples?.one(metric) ?? 0))

function ageOf(nodes: readonly NodeReport[], nowMs: number): Finding[] {
  const latest = (name: string): number => latestOf(nodes, name)
  if (nodes.every(({ samples }) => samples === undefined)) return []
  const interval = latest('quorate_backup_interval_seconds')
  if (interval === 0)
    return [
      note(
        'no backups are scheduled',
        'data cannot be restored after an accidental deletion or the loss of all nodes',
        'start the nodes with --backup-to, or run quorate backup --all-stores from cron',
      ),
    ]
  const verifiedAt = latest('quorate_backup_last_verified_timestamp_seconds')
  if (verifiedAt === 0) return [unknownBackup(nodes, nowMs)]
  const completeAt = latest('quorate_backup_last_success_timestamp_seconds') || startOf(nodes)
  if (nowMs / 1_000 - verifiedAt < 2 * interval)
    return nowMs / 1_000 - completeAt < LOG_LATE_SECONDS
      ? []
      : [
          problem(
            'the latest writes are not in the backups',
            'the log has not been archived for more than an hour',
            'check the log of the node that writes the backups',
          ),
        ]
  return [
    problem(
      'the last backup is too old',
      'no full backup has been written and verified for two intervals',
      'check the log of the node that writes the backups',
    ),
  ]
}

// Detects keys whose deletion is long overdue.
import { problem, type DoctorCheck } from '../check.ts'

const LATE_SECONDS_MAX = 60

export const expiry: DoctorCheck = ({ answering }) => {
  const seconds = Math.max(0, ...answering.map(({ samples }) => samples?.one('quorate_ttl_overdue_seconds') ?? 0))
  if (seconds <= LATE_SECONDS_MAX) return []
  return [
    problem(
      `expired keys are deleted ${Math.round(seconds)} s late`,
      'they still take disk space, and watches, mirrors and counts have not seen them expire',
      'free disk space if it is low. Otherwise many keys have expired together, and the backlog will shrink',
    ),
  ]
}

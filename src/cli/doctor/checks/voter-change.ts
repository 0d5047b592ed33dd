// Detects an unfinished change of voters. Without a leader, every node's status is consulted, because some may have
// missed the change.
import { note, problem, type DoctorCheck } from '../check.ts'

export const voterChange: DoctorCheck = ({ answering, cluster }) => {
  const hasLeader = cluster !== undefined && cluster.tolerance !== null
  const known = hasLeader ? cluster.change : answering.flatMap(({ status }) => status?.change ?? [])[0]
  if (known === undefined) return []
  return hasLeader
    ? [note('the voters are changing', known, 'wait, or cancel the change: quorate member cancel')]
    : [problem('a change of voters is not finished', known, 'start the members listed above')]
}

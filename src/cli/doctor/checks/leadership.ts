// Detects nodes that know no leader.
import { nameOf, problem } from '../check.ts'
import type { DoctorCheck } from '../check.ts'

export const leadership: DoctorCheck = ({ answering: nodes }) => {
  const without = nodes.filter(({ status }) => status!.leader === null)
  if (without.length === 0) return []
  if (without.length < nodes.length)
    return without.map((node) =>
      problem(
        `${nameOf(node)} knows no leader, and others do`,
        'it cannot take writes. Either its peer port is cut off, or messages pass in one direction only',
        'look for a firewall between its peer port and those of the others; its log names whom it cannot reach',
      ),
    )
  return [
    problem(
      'there is no leader',
      'nothing can be written or read until a majority of the voters is up and reaches each other',
      'start the other nodes. If they are lost for ever, see: quorate recover --help',
    ),
  ]
}

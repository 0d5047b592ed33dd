// Detects nodes that know no leader.
import { nameOf, problem, type DoctorCheck } from '../check.ts'

export const leadership: DoctorCheck = ({ answering: nodes }) => {
  const without = nodes.filter(({ status }) => status!.leader === null)
  if (without.length === 0) return []
  if (without.length < nodes.length)
    return without.map((node) =>
      problem(
        `${nameOf(node)} knows no leader, but other nodes do`,
        'it cannot accept writes; it is partitioned from the other nodes in one or both directions',
        'check for a firewall between the peer ports; its log lists the nodes that it cannot reach',
      ),
    )
  return [
    problem(
      'there is no leader',
      'writes and linearizable reads fail until a majority of the voters are running and can reach each other',
      'start the other nodes; if they or their states are lost, see: quorate recover --help',
    ),
  ]
}

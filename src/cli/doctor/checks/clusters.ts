// Detects endpoints that belong to different clusters, for example when machines of a lost cluster come back after a
// recovery.
import { nameOf, problem } from '../check.ts'
import type { DoctorCheck } from '../check.ts'

export const clusters: DoctorCheck = ({ answering }) => {
  const names = new Map<string, string[]>()
  for (const node of answering) {
    const { clusterId } = node.status!
    names.set(clusterId, [...(names.get(clusterId) ?? []), nameOf(node)])
  }
  if (names.size <= 1) return []
  const parts = [...names].map(([id, members]) => `${members.join(', ')} (cluster ${id})`)
  return [
    problem(
      `the endpoints lead to ${names.size} clusters: ${parts.join('; ')}`,
      'clients that know all of them write to one or the other, and what one has stored is missing in the other',
      'stop the nodes of the wrong one, or leave them out of --endpoints',
    ),
  ]
}

// Detects endpoints that belong to different clusters, for example when machines of a lost cluster come back after a
// recovery.
import { nameOf, problem, type DoctorCheck } from '../check.ts'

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
      `the endpoints belong to ${names.size} clusters: ${parts.join('; ')}`,
      'clients that use these endpoints may write to either cluster, so each one is missing some writes',
      'stop the nodes of the wrong cluster, or remove them from --endpoints',
    ),
  ]
}

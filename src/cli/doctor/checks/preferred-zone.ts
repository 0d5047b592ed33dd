// Explains why the leader is not in the first zone of its `--leader-zones`.
import type { MemberStatus } from '../../../client/index.ts'
import { votersOf } from '../../cluster/zone-warnings.ts'
import { everyMemberOf, nameOf, note, type DoctorCheck } from '../check.ts'

export const preferredZone: DoctorCheck = ({ answering, cluster }) => {
  const voters = votersOf(cluster?.members ?? [])
  const leader = voters.find(({ role }) => role === 'leader')
  const list = everyMemberOf(answering).find(({ name }) => name === leader?.name)?.settings['leader-zones']
  if (leader === undefined || !leader.leaderRank || list === undefined) return []
  const better = list.split(',').slice(0, leader.leaderRank)
  const obstacles = answering.find((node) => nameOf(node) === leader.name)?.zoneObstacles
  const explain = ({ name }: MemberStatus): string =>
    `${name} ${obstacles?.[name] ?? 'has not taken over, and the leader reports no reason'}`
  const reasons = better.flatMap((zone) => {
    const there = voters.filter((voter) => voter.zone === zone)
    return there.length === 0 ? `zone ${zone} has no voter` : there.map(explain)
  })
  const zones = `zone ${better.join(' or ')}`
  return [
    note(
      `the leader ${leader.name} is not in the preferred ${zones}`,
      reasons.join('; '),
      voters.some(({ zone = '' }) => better.includes(zone))
        ? 'remove any cause named above; the leader hands over automatically once such a voter has stayed healthy'
        : `add or promote a member in ${zones}, or correct --leader-zones; quorate member list shows the zones`,
    ),
  ]
}

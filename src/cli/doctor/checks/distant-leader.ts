// Detects a leader that needs much longer than another voter to reach a majority, which every write waits for.
import type { MemberStatus } from '../../../client/index.ts'
import { votersOf } from '../../cluster/zone-warnings.ts'
import { nameOf, note, type DoctorCheck } from '../check.ts'
import { syncOf } from './disks.ts'
import { delayOf } from './load.ts'

/** The leader's time must exceed that of the other voter both by this factor and by this many milliseconds. */
const EXCESS = { factor: 1.5, ms: 20 }
/** A ping can wait for two turns of a busy event loop, and the mean delay of a timer is half a turn. */
const DELAYS_PER_PING = 4

export const distantLeader: DoctorCheck = ({ answering, cluster }) => {
  const voters = votersOf(cluster?.members ?? []).filter(({ reachable }) => reachable !== false)
  const leader = voters.find(({ role }) => role === 'leader')
  const reportOf = ({ name }: MemberStatus) => answering.find((node) => nameOf(node) === name)
  // Without the leader's metrics, a lack of CPU time cannot be told from distance.
  if (leader === undefined || reportOf(leader)?.samples === undefined) return []
  const measured = (from: MemberStatus, to: MemberStatus): number => reportOf(from)?.roundTripsMs?.[to.name] ?? Infinity
  const linkMs = (a: MemberStatus, b: MemberStatus): number => (a === b ? 0 : Math.min(measured(a, b), measured(b, a)))
  const busyMs = (voter: MemberStatus): number => DELAYS_PER_PING * 1_000 * delayOf(reportOf(voter) ?? { endpoint: '' })
  const majorityMs = (timeTo: (voter: MemberStatus) => number): number =>
    voters.map(timeTo).sort((a, b) => a - b)[Math.floor(votersOf(cluster!.members).length / 2)] ?? Infinity

  const syncMs = (voter: MemberStatus): number => 1_000 * (syncOf(reportOf(voter)) ?? 0)
  /** A write also waits for disks, always including that of the leader. */
  const writeMs = (from: MemberStatus): number =>
    Math.max(
      syncMs(from),
      majorityMs((voter) => linkMs(from, voter) + syncMs(voter)),
    )

  const idleMs = majorityMs((voter) => linkMs(leader, voter) - busyMs(leader) - busyMs(voter))
  const [best] = voters
    // A voter in a worse zone would hand the leadership back, and one with a broken link would isolate a member.
    .filter(({ leaderRank = 0 }) => leaderRank <= (leader.leaderRank ?? Infinity))
    .filter((one) => voters.every((other) => linkMs(one, other) < Infinity))
    .filter((one) => !one.behind && !one.lowSpace && writeMs(one) < writeMs(leader))
    .map((one) => ({
      name: one.name,
      zone: one.zone,
      rank: one.leaderRank,
      ms: majorityMs((other) => linkMs(one, other)),
    }))
    .sort((a, b) => a.ms - b.ms)
  if (best === undefined || idleMs === Infinity || idleMs < Math.max(EXCESS.factor * best.ms, best.ms + EXCESS.ms))
    return []
  const lasting =
    best.zone === undefined
      ? 'give each member a --zone, and set --leader-zones'
      : `list ${best.zone} first in --leader-zones on all members`
  const transfer = `quorate transfer-leader ${best.name}`
  const isPreferred = (best.rank ?? Infinity) < (leader.leaderRank ?? 0)
  return [
    note(
      `the leader ${leader.name} is far from the other voters`,
      `it reaches a majority in ${majorityMs((voter) => linkMs(leader, voter))} ms, and ${best.name} would in ${best.ms} ms; every write and linearizable read waits for that`,
      isPreferred
        ? `--leader-zones hands over once a preferred voter has been healthy for long enough; to do so now, run ${transfer}`
        : `unless the clients are near ${leader.name}, run ${transfer}; to make that last, ${lasting}`,
    ),
  ]
}

// Faults aimed at membership changes: voters fail just before a change or between its steps, so that an expected quorum
// is lost.
import type { Prng } from '../../../src/lib/prng.ts'
import { majority } from '../../../src/raft/quorum.ts'
import type { SimulatedCluster } from './cluster.ts'
import type { Configuration } from './configurations.ts'
import type { Member } from './member.ts'
import { NEVER, NO_UPGRADE, type Swarm } from './swarm.ts'

/** Makes a seed about this alone: orders come fast, machines join, and there is little else to do. */
export function membershipScenario(swarm: Swarm, prng: Prng): Swarm {
  const { network, process, disk, load, members } = swarm
  // Half of the seeds have no other faults, so that there is mostly a leader.
  const isAlone = prng.chance(1, 2)
  const calm = { crashEveryMs: NEVER, deposeEveryMs: NEVER, massCrashEveryMs: NEVER, pauseEveryMs: NEVER }
  return {
    ...swarm,
    clients: prng.pick([1, 2, 3]),
    safetyMs: prng.between(5_000, 10_000),
    isRoughStart: false,
    network: isAlone ? { ...network, partitionEveryMs: NEVER, clogEveryMs: NEVER } : network,
    process: { ...process, ...(isAlone ? calm : {}), stallEveryMs: NEVER, wipeEveryMs: NEVER },
    disk: { ...disk, errorPer10000: 0, fullEveryMs: NEVER, flipEveryMs: NEVER },
    load: { ...load, thinkMsMean: 100, mixedPercent: 0, watchers: 0, readers: 0, programs: 0, isLong: false },
    members: {
      ...members,
      isFixed: false,
      orderEveryMs: prng.between(200, 1_500),
      addEveryMs: prng.pick([1_000, 3_000, NEVER]),
      strikePercent: prng.pick([50, 70, 90]),
    },
    upgrade: NO_UPGRADE,
  }
}

export class MembershipFaults {
  readonly #cluster: SimulatedCluster
  readonly #prng: Prng

  constructor(cluster: SimulatedCluster, prng: Prng) {
    this.#cluster = cluster
    this.#prng = prng
  }

  get #isNow(): boolean {
    return this.#prng.chance(this.#cluster.swarm.members.strikePercent, 100)
  }

  /** Milliseconds until an order is given: the leader may or may not know by then who has just failed. */
  beforeOrder(): number {
    const { members, leader, swarm } = this.#cluster
    // One at a time: most of them are well.
    if (swarm.members.strikePercent === 0 || !this.#isNow || members.some(({ isUp }) => !isUp)) return 0
    const victims = members.filter((member) => member !== leader && member.isUp)
    const victim = victims[this.#prng.below(Math.max(1, victims.length))]
    if (victim === undefined) return 0
    this.#hit(victim)
    return this.#prng.between(0, 2 * swarm.node.electionTimeoutMs)
  }

  /**
   * A log has a joint configuration: so many of the new voters fail that they have no majority, and mostly of those
   * that are no old ones.
   */
  onSeen({ confState: { voters, votersOutgoing } }: Configuration): void {
    const { members, leader, swarm, world } = this.#cluster
    if (swarm.members.strikePercent === 0 || votersOutgoing.length === 0 || !this.#isNow) return
    const isOld = ({ info }: Member): boolean => votersOutgoing.includes(info.id)
    const others = members.filter((member) => member !== leader && voters.includes(member.info.id))
    const victims = [...others.filter((member) => !isOld(member)), ...others.filter(isOld)]
    const afterMs = this.#prng.pick([0, 0, 0, 5])
    for (const victim of victims.slice(0, voters.length - majority(voters.length) + 1))
      world.after(afterMs, () => this.#hit(victim))
  }

  #hit(member: Member): void {
    const { world, situations, swarm } = this.#cluster
    const { host, disk } = member
    if (!member.isUp || host === undefined || disk.isQuiet) return
    situations.met('struck-during-change')
    const ms = this.#prng.between(100, 3_000)
    const how = this.#prng.pick(['kill', 'power', 'pause', 'hang'] as const)
    world.note('strike', member.name, how, ms)
    if (how === 'kill' || how === 'power') return member.crash(how, ms)
    if (how === 'pause') {
      if (host.isPaused) return
      host.pause()
      world.after(ms, () => host.resume())
      return
    }
    // A write under way takes about this time.
    disk.slowness = ms / swarm.disk.writeMsMean / 2
    world.after(ms, () => (disk.slowness = 1))
  }
}

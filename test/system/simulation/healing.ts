// Chooses which members are healed after the fault phase and which stay partitioned permanently. The healed members
// form a majority, usually a minimal one, of every configuration that may be in effect.
import type { Prng } from '../../../src/lib/prng.ts'
import type { NodeId } from '../../../src/raft/index.ts'
import type { SimulatedCluster } from './cluster.ts'
import { votersWithout } from './configurations.ts'
import type { Member } from './member.ts'
import { NEVER } from './swarm.ts'

/** Changes that were under way when members were cut off may still count on them. */
const LATE_CHANGE_MS = 2_000
const LOOK_EVERY_MS = 500

/** The wanted ones come first. */
export function chooseCore(cluster: SimulatedCluster, wanted: readonly Member[], prng: Prng): Member[] {
  const { observer, members, swarm } = cluster
  const able = members.filter(({ isSound, info }) => isSound && !observer.configurations.isRemoved(info.id))
  const registered = able.filter(({ isFounder, isRegistered, state }) => !isFounder || isRegistered || state === 'down')
  const areEnough = !swarm.isRoughStart && missing(cluster, registered).length === 0
  const left = areEnough ? registered : able
  const core: Member[] = []
  const take = (member: Member): void => void core.push(...left.splice(left.indexOf(member), 1))
  for (const member of wanted) if (left.includes(member)) take(member)
  const isUnexpected = core.length === 0
  for (const member of shuffled(left, prng)) if (missing(cluster, core).includes(member.info.id)) take(member)
  // Now and then more than just a majority.
  if (isUnexpected && prng.chance(1, 2)) core.push(...left)
  return core
}

function shuffled(members: readonly Member[], prng: Prng): readonly Member[] {
  const left = [...members]
  return members.map(() => left.splice(prng.below(left.length), 1)[0]!)
}

/** Voters of whom more are needed, of the first configuration without a majority. */
function missing({ configurations }: SimulatedCluster, core: readonly Member[]): readonly NodeId[] {
  const isThere = (id: NodeId): boolean => core.some(({ info }) => info.id === id)
  for (const configuration of configurations) {
    const voters = votersWithout(configuration, isThere)
    if (voters !== undefined) return voters.filter((id) => !isThere(id))
  }
  return []
}

/** Cuts off all members but the core and those that were removed: these must do no harm. */
export function healOnly(cluster: SimulatedCluster, core: readonly Member[], prng: Prng): void {
  const { world, links, everybody, observer, swarm } = cluster
  world.note('heal', core.map(({ name }) => name).join(' '))
  links.isQuiet = true
  links.mendAll()
  const seedAddresses = core.map(({ info }) => info.peer)
  for (const member of everybody) {
    if (member.isOutdated) continue
    if (!core.includes(member) && !observer.configurations.isRemoved(member.info.id)) {
      isolate(cluster, member)
      continue
    }
    heal(member)
    // Operators tell each node where the others are. It reads that when it starts.
    member.seedAddresses = seedAddresses
    if (swarm.members.moveEveryMs < NEVER) member.crash('kill', prng.between(20, 200))
  }
}

/** Heals more members while changes that were under way need them. Resolves with the core that there is then. */
export async function reinforce(cluster: SimulatedCluster, core: readonly Member[]): Promise<readonly Member[]> {
  const { world, everybody, situations, links, network } = cluster
  const healed = [...core]
  for (const endMs = world.nowMs + LATE_CHANGE_MS; world.nowMs < endMs && world.violation === undefined;) {
    for (let [id] = missing(cluster, healed); id !== undefined; [id] = missing(cluster, healed)) {
      const member = everybody.find(({ info, isOutdated }) => info.id === id && !isOutdated)!
      situations.met('core-grown')
      world.note('heal', member.name)
      if (!member.isSound) {
        member.find()
        dismissNamesake(cluster, member, healed)
      }
      for (const { info } of healed) {
        links.mend(info.id, id)
        links.mend(id, info.id)
        for (const [from, to] of [
          [info.id, id],
          [id, info.id],
        ] as const) {
          const caller = network.running(from)
          if (caller !== undefined) network.dial(caller, to)
        }
      }
      heal(member)
      healed.push(member)
    }
    await world.run(LOOK_EVERY_MS)
  }
  return healed
}

/**
 * The disk of a lost member was found: the machine that was to join in its place is switched off, unless it is a member
 * already.
 */
function dismissNamesake({ configurations, world }: SimulatedCluster, found: Member, core: Member[]): void {
  const isMember = (id: NodeId): boolean => configurations.some(({ members }) => members.some((one) => one.id === id))
  const namesake = core.find(({ name, info }) => name === found.name && !isMember(info.id))
  if (namesake === undefined) return
  world.note('dismiss', namesake.name)
  core.splice(core.indexOf(namesake), 1)
  namesake.crash('power', 0)
  namesake.state = 'dead'
}

export function heal({ disk, host }: Member): void {
  disk.isQuiet = true
  disk.isFull = false
  disk.freeBytes = 1e12
  disk.slowness = 1
  host?.resume()
}

function isolate({ everybody, links, network }: SimulatedCluster, lost: Member): void {
  for (const { info } of everybody) {
    links.cut(info.id, lost.info.id)
    links.cut(lost.info.id, info.id)
    network.suspect(lost.info.id, info.id)
  }
}

/** What is still to happen to the members by itself; undefined when nothing is. */
export function dueChange({ observer }: SimulatedCluster, core: readonly Member[]): string | undefined {
  const { confState, members, membership } = observer.configurations.current
  if (membership === undefined) return 'the members cannot be changed yet'
  if (confState.votersOutgoing.length > 0) return 'a joint configuration is not left'
  const stranger = core.find(({ info }) => !members.some(({ id }) => id === info.id))
  if (stranger !== undefined) return `${stranger.name} (${stranger.info.id}) has not joined`
  const { voters, learners } = confState
  const ready = core.filter(({ info }) => learners.includes(info.id))
  const successions = membership.successions.filter(({ member }) => !core.some(({ info }) => info.id === member))
  const isAwaited = ({ info }: Member): boolean => successions.some(({ successor }) => successor === info.name)
  const successor = ready.find(isAwaited)
  if (successor !== undefined) return `${successor.name} (${successor.info.id}) has not taken its place`
  const awaited = new Set(successions.map(({ successor: name }) => name))
  const free = ready.filter(({ info }) => !membership.standbys.includes(info.id) && !awaited.has(info.name))
  const isDue = voters.length % 2 === 0 ? free.length >= 1 : voters.length < 5 && free.length >= 2
  return isDue
    ? `${free.map(({ name }) => name).join(' and ')} are not promoted beside ${voters.length} voters`
    : undefined
}

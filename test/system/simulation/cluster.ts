// The simulated cluster of one seed: its time, network, disks, members and checkers.
import type { MemberInfo } from '../../../src/node/ports.ts'
import type { NodeId } from '../../../src/raft/index.ts'
import { Prng } from '../../../src/lib/prng.ts'
import { readSmallFile } from '../../../src/storage/small-file.ts'
import { Backlog } from './backlog.ts'
import { RaftRules } from './raft-rules.ts'
import { votersWithout, type Configuration } from './configurations.ts'
import { Links } from './links.ts'
import { Member, type MemberParts } from './member.ts'
import { Network } from './network.ts'
import { Observer } from './observer.ts'
import { Situations } from './situations.ts'
import { SlowLinks } from './slow/slow-links.ts'
import { WorstTimes } from './slow/worst-times.ts'
import { NAMES_MAX, type Swarm } from './swarm.ts'
import { World } from './world.ts'

export class SimulatedCluster {
  readonly world = new World()
  readonly situations = new Situations()
  readonly worst = new WorstTimes()
  readonly backlog = new Backlog(this.world)
  readonly swarm: Swarm
  readonly links: Links
  readonly network: Network
  readonly observer: Observer
  /** Increments that programs have made for certain, and those that may have been made. */
  readonly tally = { done: 0, begun: 0 }
  /** Before that, no disk may be lost: all founding members are needed. */
  hasFormed = false
  /** Names that members have, or may get. */
  readonly names: readonly string[]
  /** All that there ever were, by index. */
  readonly everybody: Member[]
  readonly #parts: Omit<MemberParts, 'prng'>
  readonly #prng: Prng
  #addresses = 0

  constructor(swarm: Swarm, prng: Prng) {
    this.swarm = swarm
    this.#prng = prng
    const { world, situations } = this
    const founders: MemberInfo[] = Array.from({ length: swarm.nodes }, (_, at) => ({
      id: (at + 1).toString(16).padStart(16, '0'),
      name: `n${at + 1}`,
      peer: this.newAddress(),
    }))
    const isFixed = swarm.members.isFixed
    this.names = Array.from({ length: isFixed ? swarm.nodes : NAMES_MAX }, (_, at) => `n${at + 1}`)
    const ids = founders.map(({ id }) => id)
    const slowLinks = swarm.slowness && new SlowLinks(world, swarm.slowness, ids)
    this.links = new Links(world, prng.fork('links'), swarm.network, slowLinks)
    this.observer = new Observer(world, situations, founders)
    const { links, observer } = this
    const configurationOf = (node: number): Configuration => observer.configurationOf(node)
    const timeoutMsOf = (node: number): number =>
      this.everybody[node]!.node?.electionTimeoutMs ?? swarm.node.electionTimeoutMs
    const conduct = new RaftRules(world, founders, timeoutMsOf, configurationOf)
    this.network = new Network({ world, links, situations, observer, conduct })
    const { network, backlog } = this
    const strikeLeader = (): void => this.leader?.crash('kill', 500)
    this.#parts = { world, swarm, network, observer, backlog, conduct, situations, founders, strikeLeader }
    this.everybody = founders.map(
      (info, index) => new Member(index, info, { ...this.#parts, prng: prng.fork(info.name) }),
    )
  }

  async prepare(): Promise<void> {
    for (const member of this.everybody) await member.disk.prepare()
  }

  newAddress(): string {
    return `10.0.0.${++this.#addresses}:7701`
  }

  /** A new machine, or one that has lost its disk: it will join under an id that nobody had before. */
  addMachine(name: string): Promise<void> {
    const id = this.#prng.uint32().toString(16).padStart(16, 'f')
    return this.#add({ id, name, peer: this.newAddress() }, (member) => member.disk.prepare())
  }

  /** A process that begins later on a copy of the directory that a member has now. */
  addCopy(original: Member): Promise<void> {
    return this.#add(original.info, async (copy) => {
      copy.isOutdated = true
      copy.disk.copy(original.disk)
      // A start that nobody has admitted is continued by the next one, and so by two that nobody can tell apart.
      const starts = await readSmallFile(copy.disk.files, '/starts')
      if (!(starts as { own: { isAdmitted: boolean } }).own.isAdmitted) copy.state = 'dead'
    })
  }

  async #add(info: MemberInfo, prepare: (member: Member) => Promise<void>): Promise<void> {
    this.observer.add(info)
    this.#parts.conduct.add(info)
    const member = new Member(this.everybody.length, info, { ...this.#parts, prng: this.#prng.fork(info.id) })
    member.seedAddresses = this.members.map(({ info: { peer } }) => peer)
    member.restartAtMs = Infinity
    this.everybody.push(member)
    await prepare(member)
    member.restartAtMs = this.world.nowMs
  }

  /** Those who take part, or will when they are up again. */
  get members(): readonly Member[] {
    const { configurations } = this.observer
    return this.everybody.filter(
      ({ state, isOutdated, info, isFounder }) =>
        !isOutdated && !(state === 'dead' && (configurations.isRemoved(info.id) || !isFounder)),
    )
  }

  /** Of the latest term that anybody led in. */
  get leader(): Member | undefined {
    return this.members.find(({ node }) => {
      const vitals = node?.nodeInfo()
      return vitals?.term === this.observer.ledTerm && vitals.leaderName === vitals.name
    })
  }

  /** Configurations that may count: the latest one that is committed, and later ones in the logs. */
  get configurations(): readonly Configuration[] {
    const { configurations } = this.observer
    const { current } = configurations
    const sound = this.everybody.filter(({ isSound, isOutdated }) => isSound && !isOutdated)
    const latest = sound.map(({ index }) => this.observer.configurationOf(index))
    return [...new Set([current, ...latest.filter(({ index }) => index > current.index)])]
  }

  /** All founding members that live have registered with each other. A cluster forms only then. */
  get isRegistered(): boolean {
    return this.members.every(({ isFounder, isRegistered, state }) => !isFounder || isRegistered || state === 'dead')
  }

  /** The state of all members, for the message of a violation. */
  describe(): string {
    return this.everybody.map(describeMember).join('; ')
  }

  /** Whether there is a majority, in each configuration that may count, without the data of this member. */
  mayLose(lost: Member): boolean {
    const isKept = (id: NodeId): boolean =>
      this.everybody.some((member) => member.info.id === id && member !== lost && member.isSound && !member.isOutdated)
    return this.configurations.every((configuration) => votersWithout(configuration, isKept) === undefined)
  }
}

function describeMember({ name, state, node }: Member): string {
  const status = node?.status()
  const what =
    status === undefined ? '' : ` ${status.role} in ${status.term}, ${status.appliedIndex}/${status.commitIndex}`
  const failing = Object.values(node?.readiness().checks ?? {}).filter((check) => check !== 'ok')
  return `${name} ${state}${what}${failing.length === 0 ? '' : ` (${failing.join('; ')})`}`
}

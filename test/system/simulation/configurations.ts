// Tracks the cluster configurations in the logs. Each node uses the latest one in its log, committed or not (§4.1). A
// joint configuration needs a majority of both the old and the new voters (§4.3).
import { decodeConfiguration } from '../../../src/node/configuration-codec.ts'
import type { ClusterConfiguration, MemberInfo } from '../../../src/node/ports.ts'
import type { LogEntry, EntryId, LogIndex, NodeId, Term } from '../../../src/raft/index.ts'
import type { LogMirror } from './log-mirror.ts'
import type { Situations } from './situations.ts'
import type { World } from './world.ts'

export interface Configuration extends EntryId, ClusterConfiguration {
  /** Simulated time when the first log had it. */
  readonly seenMs: number
  /** A leader has withdrawn it. The entry that does so may be lost. */
  readonly isWithdrawn: boolean
}

export class Configurations {
  /** A configuration is in a log for the first time. */
  onSeen: (configuration: Configuration, before: Configuration) => void = () => {}
  readonly #world: World
  readonly #situations: Situations
  /** Of all logs, the founding one first. */
  readonly #seen: Configuration[]
  /** In the order of the log. */
  readonly #committed: Configuration[]
  readonly #removed = new Set<NodeId>()
  /** As `index/term`. A leader may withdraw a configuration before any disk has it. */
  readonly #withdrawn = new Set<string>()

  constructor(world: World, situations: Situations, founders: readonly Pick<MemberInfo, 'id' | 'name'>[]) {
    this.#world = world
    this.#situations = situations
    const members = founders.map(({ id, name }) => ({ id, name, peer: '' }))
    const voters = members.map(({ id }) => id).sort()
    const confState = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
    const founding = { index: 0, term: 0, seenMs: 0, isWithdrawn: false, members, confState }
    this.#seen = [founding]
    this.#committed = [founding]
  }

  /** In the order of the log. */
  get committed(): readonly Configuration[] {
    return this.#committed
  }

  /** The latest one that some node has applied. */
  get current(): Configuration {
    return this.#committed.at(-1)!
  }

  /** An entry is in a log for the first time. */
  onEntry({ index, term, kind, data }: LogEntry, before: Configuration): void {
    if (kind !== 'configuration') return
    const withdrawn = this.#withdrawn
    const configuration = {
      ...decodeConfiguration(data),
      index,
      term,
      seenMs: this.#world.nowMs,
      get isWithdrawn() {
        return withdrawn.has(`${index}/${term}`)
      },
    }
    this.#seen.push(configuration)
    this.#world.note('configuration', index, term, textOf(configuration))
    this.onSeen(configuration, before)
  }

  onFirstApplied(index: LogIndex, term: Term): void {
    const applied = this.#seen.find((seen) => seen.index === index && seen.term === term && index > 0)
    if (applied === undefined) return
    const before = this.current
    this.#committed.push(applied)
    for (const { id, name } of applied.members)
      if (this.#removed.has(id)) this.#world.violate(`entry ${index} brings back ${name} (${id}), which was removed`)
    const ids = new Set(applied.members.map(({ id }) => id))
    for (const { id } of before.members) if (!ids.has(id)) this.#removed.add(id)
    this.#count(before, applied)
  }

  #count(before: Configuration, { confState, members }: Configuration): void {
    if (members.some(({ id }) => !before.members.some((member) => member.id === id)))
      this.#situations.met('member-joined')
    if (confState.votersOutgoing.length > 0) this.#situations.met('joint-configuration')
    const isLeft = before.confState.votersOutgoing.length > 0
    if (isLeft && confState.voters.length > before.confState.votersOutgoing.length) this.#situations.met('voters-added')
    if (isLeft && confState.voters.length < before.confState.votersOutgoing.length)
      this.#situations.met('voters-dropped')
  }

  onWithdrawn(index: LogIndex, term: Term): void {
    this.#situations.met('change-withdrawn')
    this.#withdrawn.add(`${index}/${term}`)
  }

  isRemoved(id: NodeId): boolean {
    return this.#removed.has(id)
  }

  /** The latest one in a log, up to an entry of it. */
  inForce(log: LogMirror, upTo: LogIndex = log.last.index): Configuration {
    let found = this.#seen[0]!
    for (const seen of this.#seen) {
      if (seen.index < found.index || seen.index > upTo) continue
      const isHeld = seen.index < log.base.index ? this.#committed.includes(seen) : log.termAt(seen.index) === seen.term
      if (isHeld) found = seen
    }
    return found
  }
}

/** How a joint configuration may have ended in the memory of a leader whose log on disk does not show it yet. */
interface Ending {
  /** It is committed: the new voters may decide alone. */
  readonly isSettled?: boolean
  /** The old ones may. */
  readonly isWithdrawn?: boolean
}

/** The voters of whom no majority meets the claim; undefined if there is a quorum. */
export function votersWithout(
  { confState }: ClusterConfiguration,
  claim: (id: NodeId) => boolean,
  { isSettled = false, isWithdrawn = false }: Ending = {},
): readonly NodeId[] | undefined {
  const { voters, votersOutgoing } = confState
  const lacksMajority = (group: readonly NodeId[]): boolean =>
    group.length > 0 && group.filter(claim).length * 2 <= group.length
  const isDecided = (isSettled && !lacksMajority(voters)) || (isWithdrawn && !lacksMajority(votersOutgoing))
  return isDecided ? undefined : [voters, votersOutgoing].find(lacksMajority)
}

const textOf = ({ confState, members }: ClusterConfiguration): string => {
  const names = (ids: readonly NodeId[]): string =>
    ids.map((id) => members.find((member) => member.id === id)?.name ?? id).join('+')
  const { voters, votersOutgoing, learners } = confState
  return `${names(voters)} before: ${names(votersOutgoing)} learners: ${names(learners)}`
}

// One node of the explored cluster, as a value: the production core and its disk. An input produces a new value. Equal
// values get equal names, so each transition of a node is computed once, however many cluster states share it.
import {
  beginConfiguration,
  ORIGIN,
  RaftNode,
  type LogEntry,
  type EntryId,
  type Message,
  type NodeId,
  type RaftConfig,
  type Ready,
  type Write,
} from '../../../src/raft/index.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import { Disk } from '../support/disk.ts'
import { cloneGraph, describeGraph } from './object-graph.ts'

export const IDS: readonly NodeId[] = ['n1', 'n2', 'n3']

export type Input =
  /** Advances time to the next event: forgetting the leader, starting an election, or a leader's heartbeat. */
  | { readonly kind: 'tick' }
  /**
   * Starts an election immediately, as in a transfer. This one step stands for many schedules of ticks and pre-votes.
   */
  | { readonly kind: 'campaign' }
  | { readonly kind: 'propose'; readonly text: string }
  /** The leader proposes the next step towards these voters: the joint or the final configuration. */
  | { readonly kind: 'change'; readonly voters: readonly NodeId[] }
  /** The leader withdraws a joint configuration. */
  | { readonly kind: 'withdraw' }
  | { readonly kind: 'persist' }
  /** The in-flight write either survives or is lost. The process restarts immediately from its disk. */
  | { readonly kind: 'crash'; readonly isWriteKept: boolean }
  | { readonly kind: 'deliver'; readonly message: Message }
  /** Starts a read at the given commit index. */
  | { readonly kind: 'read'; readonly floor: number }
  /** The state becomes durable up to the applied index, and the log is compacted to there. */
  | { readonly kind: 'compact' }
  /** Reports the leader's process as gone, whether or not it is. */
  | { readonly kind: 'gone' }

export interface Local {
  raft: RaftNode
  readonly disk: Disk
  write: Write | undefined
  readonly readFloors: number[]
  /** The node's term and applied index at process start. */
  start: EntryId
}

export interface Effect {
  readonly messages: readonly Message[]
  readonly committed: readonly LogEntry[]
}

export const CONF_STATE = Object.freeze({
  voters: IDS,
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
})

/**
 * Always chooses the longest timeout. A shorter one is equivalent to a schedule in which this node ticks earlier than
 * the others.
 */
const PRNG = { below: (limit: number) => limit - 1 } as unknown as Prng

export const ELECTION_TICKS = 2

/** Selects whether each append carries one entry or all, and whether applied entries stay in memory. */
export type Tuning = 'plain' | 'entry-alone' | 'short-memory'
const TUNINGS: readonly Tuning[] = ['plain', 'entry-alone', 'short-memory']

const configOf = (id: NodeId, tuning: Tuning): RaftConfig => ({
  id,
  boot: 1,
  prng: PRNG,
  electionTimeoutTicks: ELECTION_TICKS,
  heartbeatTicks: 1,
  slowWriteTicksMax: 2 * ELECTION_TICKS,
  appendBytesMax: tuning === 'entry-alone' ? 1 : 1_000,
  inflightMessagesMax: 4,
  inflightBytesMax: 4_000,
  memoryLogBytesMax: tuning === 'short-memory' ? 1 : 10_000,
  unappliedBytesMax: tuning === 'short-memory' ? 1 : 10_000,
  uncommittedBytesMax: 10_000,
})

const CONFIGS: ReadonlyMap<string, RaftConfig> = new Map(
  IDS.flatMap((id) => TUNINGS.map((tuning) => [`${id}/${tuning}`, configOf(id, tuning)])),
)
const SHARED: ReadonlySet<object> = new Set<object>([...CONFIGS.values(), CONF_STATE, PRNG])

/**
 * The core with its private fields exposed. Only unbounded counters are modified, so that equal states get equal names.
 */
interface OpenNode {
  readonly $core: {
    readonly config: RaftConfig
    lastWriteId: number
    write: { id: number; voteVersion: number; ticks: number } | undefined
    voteVersion: number
    durableVoteVersion: number
    electionTicks: number
    standing: string
    pendingSnapshot: object | undefined
    role: { readonly kind: string }
  }
}

const open = (raft: RaftNode): OpenNode['$core'] => {
  const core = (raft as unknown as OpenNode).$core
  if (core === undefined) throw new Error('the private fields are closed: run this in the project "exploration"')
  return core
}

/** Every node has a waiting client, so that commit notifications are sent immediately. */
function boot(config: RaftConfig, disk: Disk): RaftNode {
  const raft = new RaftNode(config, disk.recover())
  raft.reportCommitAwaited(true)
  return raft
}

export function newLocal(id: NodeId, tuning: Tuning): Local {
  const disk = new Disk(CONF_STATE)
  const config = CONFIGS.get(`${id}/${tuning}`)!
  return { raft: boot(config, disk), disk, write: undefined, readFloors: [], start: ORIGIN }
}

/** Connections close with the process, which drops leader messages that predate what this process started with. */
const isFromEarlierLife = ({ start }: Local, message: Message): boolean =>
  (message.type === 'append-entries' || message.type === 'heartbeat') &&
  message.term === start.term &&
  message.lastIndex < start.index

export const copyLocal = (local: Local): Local => cloneGraph(local, SHARED)
export const describeLocal = (local: Local): string => describeGraph(local, SHARED)
export const describeMessage = (message: Message): string => describeGraph(message, SHARED)

/** Returns false if the input is impossible or would change nothing. */
export function isPossible(local: Local, input: Input): boolean {
  const { raft } = local
  switch (input.kind) {
    case 'persist':
      return local.write !== undefined
    case 'propose':
    case 'change':
      return raft.isLeader
    case 'withdraw':
      return raft.isLeader && raft.confState.votersOutgoing.length > 0
    case 'campaign':
      return raft.role === 'follower' && raft.standing === 'full' && open(raft).pendingSnapshot === undefined
    case 'tick':
      return raft.isLeader || raft.standing === 'full'
    case 'crash':
      return !input.isWriteKept || local.write !== undefined
    case 'compact':
      return (
        raft.standing === 'full' && local.write?.snapshot === undefined && raft.appliedIndex > local.disk.base.index
      )
    case 'read':
      return raft.leaderId !== undefined
    case 'gone':
      return raft.role === 'follower' && raft.leaderId !== undefined
    case 'deliver':
      return raft.id === input.message.to && !isFromEarlierLife(local, input.message)
    default:
      return input satisfies never
  }
}

/**
 * Applies an input to `local`, performs the resulting work, and returns the effect. Throws if an invariant is violated.
 */
export function perform(local: Local, input: Input): Effect {
  act(local, input)
  const effect = pump(local)
  settleNumbers(local)
  return effect
}

function act(local: Local, input: Input): void {
  const { raft, disk } = local
  switch (input.kind) {
    case 'tick':
      return tick(raft)
    case 'campaign': {
      const from = raft.leaderId ?? IDS.find((id) => id !== raft.id)!
      raft.step({ type: 'timeout-now', from, to: raft.id, term: raft.term })
      return undefined
    }
    case 'propose':
      raft.propose(Buffer.from(input.text))
      return undefined
    case 'change': {
      const { voters, votersOutgoing } = raft.confState
      const next = { ...CONF_STATE, voters: input.voters, votersOutgoing: votersOutgoing.length === 0 ? voters : [] }
      raft.proposeConfiguration(beginConfiguration(next).finish(), raft.appliedIndex)
      return undefined
    }
    case 'withdraw': {
      const old = { ...CONF_STATE, voters: raft.confState.votersOutgoing }
      raft.proposeConfiguration(beginConfiguration(old).finish(), raft.appliedIndex)
      return undefined
    }
    case 'persist': {
      const write = local.write!
      local.write = undefined
      disk.append(write)
      return raft.persisted(write.id)
    }
    case 'crash': {
      if (input.isWriteKept) disk.append(local.write!)
      local.write = undefined
      local.readFloors.length = 0
      local.raft = boot(open(raft).config, disk)
      local.start = { term: local.raft.term, index: local.raft.appliedIndex }
      return undefined
    }
    case 'deliver': {
      const outcome = raft.step(input.message)
      const isContradiction = outcome.kind === 'dropped' && outcome.reason === 'contradiction'
      if (isContradiction) throw new Error(`${raft.id} takes its leader's log for another history than its own`)
      return undefined
    }
    case 'read': {
      local.readFloors.push(input.floor)
      raft.readIndex(local.readFloors.length)
      return undefined
    }
    case 'gone':
      raft.reportGone(raft.leaderId!)
      return undefined
    case 'compact': {
      const index = Math.min(raft.appliedIndex, disk.last.index)
      const term = disk.termAt(index)
      if (term === undefined) throw new Error(`${raft.id}: applied entry ${index} is not on its disk`)
      disk.state = { term, index, confState: disk.confStateAt(index) }
      disk.compactTo(index)
      return undefined
    }
    default:
      return input satisfies never
  }
}

function tick(raft: RaftNode): void {
  const isWaiting = !raft.isLeader && open(raft).electionTicks < ELECTION_TICKS
  if (!isWaiting) return raft.tick()
  // The timer does not advance while a vote is being persisted.
  for (let ticks = open(raft).electionTicks; ticks < ELECTION_TICKS; ticks++) raft.tick()
}

function pump(local: Local): Effect {
  const { raft } = local
  const messages: Message[] = []
  const committed: LogEntry[] = []
  for (let ready = raft.takeReady(); ready !== undefined; ready = raft.takeReady()) {
    messages.push(...ready.messages)
    committed.push(...ready.committed)
    if (ready.write !== undefined) local.write = ready.write
    const last = ready.committed.at(-1)
    if (last !== undefined) raft.applied(last.index)
    for (const { peer, first, last, bytesMax } of ready.loads) {
      raft.loaded(peer, local.disk.read(first, last, bytesMax))
    }
    for (const to of ready.snapshotsWanted) messages.push(...stream(local, to))
    checkReads(local, ready)
  }
  for (const message of messages) checkPromise(local, message)
  return { messages, committed }
}

/** A snapshot is modelled as a message, and its sender immediately assumes that it has arrived. */
function stream({ raft, disk }: Local, to: NodeId): readonly Message[] {
  const isThere = disk.state.index > 0
  raft.reportSnapshot(to, isThere ? 'installed' : 'failed')
  return isThere ? [{ type: 'install-snapshot', from: raft.id, to, term: raft.term, snapshot: disk.state }] : []
}

function checkReads({ raft, readFloors }: Local, ready: Ready): void {
  for (const { id, index } of ready.confirmedReads) {
    const floor = readFloors[id - 1]!
    if (index < floor) throw new Error(`stale read: ${raft.id} may read at ${index}, ${floor} was committed before`)
  }
}

/** Anything that a message reports as durable must be on disk when it is sent (§3.8). */
function checkPromise({ raft, disk }: Local, message: Message): void {
  const { term, votedFor } = disk.hardState
  const isVoteKept = (candidate: NodeId): boolean => term === message.term && votedFor === candidate
  if (message.type === 'request-vote' && !isVoteKept(raft.id)) {
    throw new Error(`${raft.id} asks for votes in term ${message.term}, and its own vote is not on its disk`)
  }
  if (message.type === 'request-vote-response' && message.isGranted && !isVoteKept(message.to)) {
    throw new Error(`${raft.id} grants ${message.to} a vote in term ${message.term} that is not on its disk`)
  }
  if (message.type !== 'append-entries-response' || message.result.kind !== 'accepted') return
  if (term < message.term) throw new Error(`${raft.id} acknowledges in term ${message.term}, its disk knows ${term}`)
  const { matchIndex } = message.result
  if (matchIndex > disk.last.index) {
    throw new Error(`${raft.id} acknowledges ${matchIndex}, its disk ends at ${disk.last.index}`)
  }
}

/** Resets counters that are compared only for equality, because they do not affect behaviour. */
function settleNumbers(local: Local): void {
  const core = open(local.raft)
  const number = core.write === undefined ? 0 : 1
  core.lastWriteId = number
  if (core.write !== undefined) {
    core.write.id = number
    core.write.ticks = 0
    local.write = { ...local.write!, id: number }
  }
  const versions = [core.durableVoteVersion, core.write?.voteVersion ?? core.durableVoteVersion, core.voteVersion]
  const ranks = [...new Set(versions)].sort((a, b) => a - b)
  const [durable, writing, current] = versions.map((version) => ranks.indexOf(version))
  core.durableVoteVersion = durable!
  core.voteVersion = current!
  if (core.write !== undefined) core.write.voteVersion = writing!
}

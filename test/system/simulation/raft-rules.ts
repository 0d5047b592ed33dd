// Checks each member against the messages that its current process has received. A leader needs a majority of votes,
// and must step down unless a majority responds (§6.2). A follower acknowledges and commits only entries that messages
// have shown to match the leader's log (§3.5). A read index includes all that was committed when it was requested
// (§6.4). The observer, in contrast, compares members with each other.
import { USUAL_BACKLOG_MS_MAX } from '../../../src/node/backlog-timer.ts'
import type { LogIndex, Message, NodeId, Term } from '../../../src/raft/index.ts'
import type { ReadIndexRequest, ReadIndexResponse } from '../../../src/raft/messages.ts'
import { votersWithout, type Configuration } from './configurations.ts'
import type { World } from './world.ts'

/** A leader without a quorum steps down within two election timeouts by its own count; late timers may stretch that. */
const CONTACT_TIMEOUTS = 3
/** Slow links and pauses may lengthen an election timeout up to this. */
const TIMEOUT_MS_MAX = 3_000

interface Life {
  readonly name: string
  readonly id: NodeId
  /** Of the latest leader whose appends have arrived. */
  term: Term
  /**
   * By term: how far the appends reach that have arrived. What a turn acknowledges leaves at its end, maybe in a later
   * term.
   */
  readonly proven: Map<Term, LogIndex>
  /** How far this life may have learned that entries are committed. */
  mayCommit: LogIndex
  /** Votes that arrived, for the latest term that any arrived for. */
  voteTerm: Term
  readonly voters: Set<NodeId>
  leadsTerm: Term
  /** When each peer was last heard as a follower of this leader: milliseconds that this process has run. */
  readonly heardMs: Map<NodeId, number>
  ledSinceMs: number
  /** The longest election timeout that it has had as the leader of this term. */
  timeoutMs: number
}

export class RaftRules {
  readonly #world: World
  readonly #timeoutMsOf: (node: number) => number
  readonly #configurationOf: (node: number) => Configuration
  readonly #lives: Life[]
  /** By follower, boot and read id: what was committed when the request was first sent. */
  readonly #readFloors = new Map<string, LogIndex>()

  /** `configurationOf`: the configuration that counts in a member's log. */
  constructor(
    world: World,
    members: readonly { name: string; id: NodeId }[],
    timeoutMsOf: (node: number) => number,
    configurationOf: (node: number) => Configuration,
  ) {
    this.#world = world
    this.#timeoutMsOf = timeoutMsOf
    this.#configurationOf = configurationOf
    this.#lives = members.map(newLife)
  }

  /** A member that was not there from the beginning. */
  add(member: { name: string; id: NodeId }): void {
    this.#lives.push(newLife(member))
  }

  onStarted(node: number): void {
    this.#lives[node] = newLife(this.#lives[node]!)
  }

  /** A message is about to be handled. */
  onDelivered(node: number, message: Message, ranMs: number): void {
    const life = this.#lives[node]!
    switch (message.type) {
      case 'append-entries':
        this.#proves(life, message.term, message.prev.index + message.entries.length)
        this.#commits(life, message.term, message.commitIndex)
        break
      case 'heartbeat':
        this.#commits(life, message.term, message.commitIndex)
        break
      case 'request-vote-response':
        if (message.term > life.voteTerm) {
          life.voteTerm = message.term
          life.voters.clear()
        }
        if (message.isGranted && message.term === life.voteTerm) life.voters.add(message.from)
        break
      case 'append-entries-response':
      case 'heartbeat-response':
      case 'request-snapshot':
        if (message.term === life.leadsTerm) life.heardMs.set(message.from, ranMs)
        break
      case 'install-snapshot':
      case 'read-index':
      case 'read-index-response':
      case 'request-pre-vote':
      case 'request-pre-vote-response':
      case 'request-vote':
      case 'timeout-now':
        break
    }
  }

  /** Part of a large message has arrived, which proves that its sender is alive. */
  onTraffic(node: number, from: NodeId, ranMs: number): void {
    this.#lives[node]!.heardMs.set(from, ranMs)
  }

  /** A state has come: what it covers is committed. */
  onReceived(node: number, index: LogIndex): void {
    const life = this.#lives[node]!
    life.proven.set(life.term, Math.max(life.proven.get(life.term) ?? 0, index))
    life.mayCommit = Math.max(life.mayCommit, index)
  }

  /**
   * `committedMax`: what is known to be committed anywhere; it agrees with every later leader (Leader Completeness).
   */
  onSend(node: number, message: Message, ranMs: number, committedMax: LogIndex): void {
    const life = this.#lives[node]!
    const { type, term } = message
    if (type === 'append-entries' || type === 'heartbeat') this.#checkLeader(node, term, ranMs, committedMax)
    if (type === 'read-index' || type === 'read-index-response') this.#checkReadIndex(life, message, committedMax)
    if (type !== 'append-entries-response' || message.result.kind !== 'accepted') return
    const { matchIndex } = message.result
    const proven = Math.max(life.proven.get(term) ?? 0, committedMax)
    if (matchIndex > proven)
      this.#world.violate(
        `${life.name} acknowledges ${matchIndex}, but only ${proven} was proved to it in term ${term}`,
      )
  }

  /** An index that is too low rarely causes a stale read, because the follower has usually applied more by then. */
  #checkReadIndex({ name }: Life, message: ReadIndexRequest | ReadIndexResponse, committedMax: LogIndex): void {
    const key = `${message.type === 'read-index' ? message.from : message.to}/${message.boot}/${message.id}`
    const floor = this.#readFloors.get(key) ?? committedMax
    if (message.type === 'read-index') this.#readFloors.set(key, floor)
    else if (message.index < floor)
      this.#world.violate(`${name} sends read index ${message.index}, but ${floor} was committed before the request`)
  }

  onApplied(node: number, index: LogIndex): void {
    const { mayCommit, leadsTerm, name, id } = this.#lives[node]!
    if (index <= mayCommit || leadsTerm > 0) return
    // A single voter needs nobody.
    if (votersWithout(this.#configurationOf(node), (voter) => voter === id) === undefined) return
    this.#world.violate(`${name} applies entry ${index}, but was told of commitment up to ${mayCommit} only`)
  }

  #proves(life: Life, term: Term, index: LogIndex): void {
    if (term < life.term) return
    life.term = term
    life.proven.set(term, Math.max(life.proven.get(term) ?? 0, index))
  }

  #commits(life: Life, term: Term, commitIndex: LogIndex): void {
    if (term !== life.term) return
    life.mayCommit = Math.max(life.mayCommit, Math.min(commitIndex, life.proven.get(term) ?? 0))
  }

  #checkLeader(node: number, term: Term, ranMs: number, committedMax: LogIndex): void {
    const life = this.#lives[node]!
    const { name, id } = life
    const isNew = life.leadsTerm !== term
    life.timeoutMs = Math.max(isNew ? 0 : life.timeoutMs, Math.min(this.#timeoutMsOf(node), TIMEOUT_MS_MAX))
    const sinceMs = ranMs - CONTACT_TIMEOUTS * life.timeoutMs
    if (!isNew && life.ledSinceMs >= sinceMs) return
    const configuration = this.#configurationOf(node)
    if (isNew) {
      const isGranted = (voter: NodeId): boolean => voter === id || (life.voteTerm === term && life.voters.has(voter))
      const voters = votersWithout(configuration, isGranted)
      if (voters !== undefined)
        this.#world.violate(
          `${name} leads in term ${term} with ${voters.filter(isGranted).length} of ${voters.length} votes`,
        )
      life.leadsTerm = term
      life.heardMs.clear()
      life.ledSinceMs = ranMs
      return
    }
    const isHeard = (voter: NodeId): boolean => voter === id || (life.heardMs.get(voter) ?? -Infinity) >= sinceMs
    const { index, isWithdrawn, confState } = configuration
    const voters = votersWithout(configuration, isHeard, { isSettled: index <= committedMax, isWithdrawn })
    if (voters === undefined) return
    // A leader that can still withdraw its own change needs only the old voters, for as long as it may wait for a new
    // voter with a slow disk (`PeerHealth.storeTimeoutMs`).
    const wasHeard = (voter: NodeId): boolean =>
      voter === id || (life.heardMs.get(voter) ?? life.ledSinceMs) >= sinceMs - USUAL_BACKLOG_MS_MAX
    const mayWithdraw = configuration.term === term && index > committedMax && confState.votersOutgoing.length > 0
    const isWaiting = mayWithdraw && votersWithout(configuration, wasHeard) === undefined
    if (isWaiting && votersWithout(configuration, isHeard, { isWithdrawn: true }) === undefined) return
    this.#world.violate(
      `${name} still leads in term ${term}, though only ${voters.filter(isHeard).length} of ${voters.length} were heard for ` +
        `${CONTACT_TIMEOUTS} election timeouts`,
    )
  }
}

const newLife = ({ name, id }: { readonly name: string; readonly id: NodeId }): Life => ({
  name,
  id,
  term: 0,
  proven: new Map(),
  mayCommit: 0,
  voteTerm: 0,
  voters: new Set(),
  leadsTerm: 0,
  heardMs: new Map(),
  ledSinceMs: 0,
  timeoutMs: 0,
})

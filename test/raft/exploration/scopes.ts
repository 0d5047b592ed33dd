// The initial states and bounds of the searches. A search from an empty cluster needs a dozen steps to elect a leader.
// Searches that start with a leader or with conflicting logs spend their states on replication, recovery and truncation
// instead.
import type { Message, NodeId } from '../../../src/raft/index.ts'
import type { InitialState, Budget, Scope, Step } from './explorer.ts'
import { IDS, perform, type Input, type Local } from './local.ts'

const NOTHING: Budget = {
  campaign: 0,
  tick: 0,
  propose: 0,
  crash: 0,
  read: 0,
  compact: 0,
  gone: 0,
  change: 0,
  withdraw: 0,
}

/** Runs a schedule on three nodes and records its steps. */
class Script implements InitialState {
  readonly steps: Step[] = []
  readonly sent: Message[] = []
  readonly #nodes: Local[]

  constructor(nodes: readonly Local[]) {
    this.#nodes = [...nodes]
  }

  input(node: number, input: Input): this {
    this.sent.push(...perform(this.#nodes[node]!, input).messages)
    this.steps.push({ node, input })
    return this
  }

  /** Delivers all messages between these nodes and completes their writes, until no work remains. */
  settle(nodes: readonly number[], isWanted: (message: Message) => boolean = () => true): this {
    const isAmong = (message: Message): boolean =>
      nodes.includes(IDS.indexOf(message.from)) && nodes.includes(IDS.indexOf(message.to)) && isWanted(message)
    for (let isBusy = true; isBusy;) {
      isBusy = false
      for (const node of nodes) {
        if (this.#nodes[node]!.write === undefined) continue
        this.input(node, { kind: 'persist' })
        isBusy = true
      }
      const at = this.sent.findIndex(isAmong)
      if (at < 0) continue
      const [message] = this.sent.splice(at, 1)
      this.input(IDS.indexOf(message!.to), { kind: 'deliver', message: message! })
      isBusy = true
    }
    return this
  }

  /** Elects a node with the votes of the given peers, which receive no other messages. */
  elect(node: number, ...voters: readonly number[]): this {
    this.input(node, { kind: 'campaign' })
    return this.settle([node, ...voters], ({ type }) => type.startsWith('request-vote'))
  }

  /** Drops all messages in flight. */
  quiet(): this {
    this.sent.length = 0
    return this
  }
}

const nothing = (nodes: readonly Local[]): InitialState => new Script(nodes)

/** One node leads, and the given nodes follow it. */
const leader =
  (...followers: readonly number[]) =>
  (nodes: readonly Local[]): Script =>
    new Script(nodes).input(0, { kind: 'campaign' }).settle([0, ...followers])

/** Two nodes have entries of different terms at the same index, as in the first steps of figure 8. */
const divergence = (nodes: readonly Local[]): Script =>
  leader(1, 2)(nodes).input(0, { kind: 'propose', text: 'old' }).settle([0]).quiet().elect(1, 0, 2).quiet()

/** The first node leads again, and an append with its old entry is in flight. */
const figure8 = (nodes: readonly Local[]): Script =>
  divergence(nodes)
    .settle([1])
    .quiet()
    .elect(0, 2)
    .settle([0, 2], (message) => message.type !== 'append-entries' || message.entries[0]?.index !== 2)

const isState = ({ type }: Message): boolean => type === 'install-snapshot'

/** A follower has installed a snapshot, and the same snapshot may arrive again. */
const installed = (nodes: readonly Local[]): Script => {
  const script = leader(1)(nodes)
  script.input(0, { kind: 'propose', text: 'a' }).settle([0, 1]).quiet().input(0, { kind: 'compact' })
  script.input(0, { kind: 'tick' }).settle([0, 2], () => !script.sent.some(isState))
  const state = script.sent.find(isState)
  script.settle([0, 2]).input(0, { kind: 'propose', text: 'b' }).settle([0, 1, 2]).quiet()
  script.sent.push(state!)
  return script
}

/** The joint step of a change from three voters to this one is complete. */
const joint =
  (voter: NodeId) =>
  (nodes: readonly Local[]): Script =>
    leader(
      1,
      2,
    )(nodes)
      .input(0, { kind: 'change', voters: [voter] })
      .settle([0, 1, 2])

/**
 * A change to a single voter was withdrawn, and the old voters committed it together with the withdrawal. That voter
 * knows of the commit but not of the withdrawal, and is the leader.
 */
const withdrawn = (nodes: readonly Local[]): Script =>
  leader(
    1,
    2,
  )(nodes)
    .input(0, { kind: 'change', voters: ['n2'] })
    .settle([0, 1], ({ type }) => type === 'append-entries')
    .input(0, { kind: 'withdraw' })
    .settle([0, 1], ({ type }) => type === 'append-entries-response' || type.startsWith('heartbeat'))
    .quiet()
    .elect(1, 2)
    .quiet()

/** One of three voters remains. The others hold the entries committed before their removal. */
const alone = (nodes: readonly Local[]): Script =>
  joint('n1')(nodes)
    .input(0, { kind: 'change', voters: ['n1'] })
    .settle([0, 1, 2])
    .quiet()

export const SCOPES: readonly Scope[] = [
  {
    name: 'elections from nothing, with pre-votes',
    budget: { ...NOTHING, tick: 4, crash: 1 },
    termMax: 2,
    tuning: 'plain',
    begin: nothing,
  },
  {
    name: 'two campaigns from nothing',
    budget: { ...NOTHING, campaign: 2, crash: 1, propose: 1 },
    termMax: 2,
    tuning: 'plain',
    begin: nothing,
  },
  {
    name: 'a leader, a rival and two proposals',
    budget: { ...NOTHING, campaign: 1, propose: 2, crash: 1 },
    termMax: 3,
    tuning: 'plain',
    begin: leader(1),
  },
  {
    name: 'a leader that is taken for gone',
    budget: { ...NOTHING, gone: 2, tick: 3, propose: 1, crash: 1 },
    termMax: 3,
    tuning: 'plain',
    begin: leader(1, 2),
  },
  {
    name: 'a leader, a rival and a read',
    budget: { ...NOTHING, campaign: 1, propose: 1, read: 1, tick: 1 },
    termMax: 3,
    tuning: 'plain',
    begin: leader(1, 2),
  },
  {
    name: 'logs that disagree',
    budget: { ...NOTHING, campaign: 1, crash: 1, propose: 1 },
    termMax: 4,
    tuning: 'plain',
    begin: divergence,
  },
  {
    name: 'an old entry copied anew (figure 8)',
    budget: { ...NOTHING, campaign: 1 },
    termMax: 4,
    tuning: 'entry-alone',
    begin: figure8,
  },
  {
    name: 'from three voters to one, and a rival',
    budget: { ...NOTHING, change: 1, campaign: 2, crash: 1 },
    termMax: 3,
    tuning: 'plain',
    voters: ['n1'],
    begin: joint('n1'),
  },
  {
    name: 'a leader that removes itself, and a rival',
    budget: { ...NOTHING, change: 1, campaign: 1, propose: 1, crash: 1 },
    termMax: 3,
    tuning: 'plain',
    voters: ['n2'],
    begin: joint('n2'),
  },
  {
    name: 'from one voter to three, and a rival',
    budget: { ...NOTHING, change: 2, campaign: 2, crash: 1 },
    termMax: 3,
    tuning: 'plain',
    voters: IDS,
    begin: alone,
  },
  {
    name: 'a withdrawal that the next leader has not seen',
    budget: { ...NOTHING, withdraw: 1, change: 1, campaign: 2, crash: 1 },
    termMax: 3,
    tuning: 'plain',
    voters: ['n2'],
    begin: withdrawn,
  },
  {
    name: 'a change that is withdrawn at any moment, with crashes',
    budget: { ...NOTHING, withdraw: 2, change: 2, campaign: 1, crash: 1 },
    termMax: 2,
    tuning: 'plain',
    voters: ['n1', 'n2'],
    begin: leader(1, 2),
  },
  {
    name: 'snapshots to a follower that lags or disagrees',
    budget: { ...NOTHING, campaign: 1, crash: 1, propose: 1, compact: 1, tick: 1 },
    termMax: 3,
    tuning: 'short-memory',
    begin: divergence,
  },
  {
    name: 'the same snapshot again and again',
    budget: { ...NOTHING, campaign: 1, crash: 1, propose: 2, compact: 1, tick: 2 },
    termMax: 3,
    tuning: 'short-memory',
    begin: installed,
  },
]

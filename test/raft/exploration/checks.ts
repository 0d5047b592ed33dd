// The invariants of every explored state: durability, and the properties of thesis figure 3.2 that a single state can
// show. The core asserts Leader Append-Only itself on each input, and messages are checked when they are sent.
import type { LogEntry, Message, NodeId, Term } from '../../../src/raft/index.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import type { Committed } from './explorer.ts'
import { CONF_STATE, type Local } from './local.ts'

export interface ClusterState {
  readonly nodes: readonly Local[]
  readonly committed: readonly Committed[]
  /** All messages ever sent in terms after `termFrom`. */
  readonly messages: readonly Message[]
  readonly termFrom: Term
}

export function checkCluster(state: ClusterState): void {
  electionSafety(state.messages)
  electedByMajority(state)
  logMatching(state.nodes)
  leaderCompleteness(state.nodes, state.committed)
  durability(state.nodes, state.committed)
}

/**
 * Every leader has a majority of votes in its term, according to the latest configuration in the log it campaigned
 * with.
 */
function electedByMajority({ nodes, messages, termFrom }: ClusterState): void {
  for (const { raft, disk } of nodes) {
    if (!raft.isLeader || raft.term <= termFrom) continue
    const voters = new Set([raft.id])
    for (const message of messages) {
      const isVote = message.type === 'request-vote-response' && message.isGranted && message.to === raft.id
      if (isVote && message.term === raft.term) voters.add(message.from)
    }
    let lastIndex = raft.lastIndex
    while ((raft.termAt(lastIndex) ?? disk.termAt(lastIndex)) === raft.term) lastIndex--
    if (hasQuorum(disk.confStateAt(lastIndex), (id) => voters.has(id))) continue
    throw new Error(`${raft.id} leads term ${raft.term} with the votes of ${[...voters].join()} only`)
  }
}

/** The state contains all messages ever sent, and therefore every leader and every vote. */
function electionSafety(messages: readonly Message[]): void {
  const leaders = new Map<number, NodeId>()
  const votes = new Map<string, NodeId>()
  for (const message of messages) {
    if (message.type === 'append-entries' || message.type === 'heartbeat') {
      const known = leaders.get(message.term) ?? message.from
      if (known !== message.from) throw new Error(`two leaders in term ${message.term}: ${known} and ${message.from}`)
      leaders.set(message.term, known)
    } else if (message.type === 'request-vote-response' && message.isGranted) {
      const voter = `${message.from}/${message.term}`
      const known = votes.get(voter) ?? message.to
      if (known !== message.to)
        throw new Error(`${message.from} voted for ${known} and ${message.to} in term ${message.term}`)
      votes.set(voter, known)
    }
  }
}

/** Two logs on disk are identical from their highest common entry downwards. */
function logMatching(nodes: readonly Local[]): void {
  for (const [at, { disk: a }] of nodes.entries()) {
    for (const { disk: b } of nodes.slice(at + 1)) {
      let mustAgree = false
      for (let index = Math.min(a.last.index, b.last.index); index > Math.max(a.base.index, b.base.index); index--) {
        const left = a.entries[index - a.base.index - 1]!
        const right = b.entries[index - b.base.index - 1]!
        if (left.term === right.term) mustAgree = true
        if (mustAgree && !isSame(left, right)) {
          throw new Error(`two logs agree above entry ${index}, but not in it: terms ${left.term} and ${right.term}`)
        }
      }
    }
  }
}

const isSame = (a: LogEntry, b: LogEntry): boolean => a.term === b.term && Buffer.compare(a.data, b.data) === 0

/** A leader has every entry that was committed in an earlier term. */
function leaderCompleteness(nodes: readonly Local[], committed: readonly Committed[]): void {
  for (const { raft, disk } of nodes) {
    if (!raft.isLeader) continue
    for (const { index, term, by } of committed) {
      if (by >= raft.term || index <= disk.base.index) continue
      // Entries evicted from memory are on disk.
      if ((raft.termAt(index) ?? disk.termAt(index)) !== term)
        throw new Error(`the leader ${raft.id} of term ${raft.term} lacks entry ${index}`)
    }
  }
}

/**
 * Committed entries are always durable on a majority. During a joint change, one majority may be enough: the new voters
 * once the final configuration is in the leader's log, or the old voters once a withdrawal is.
 */
function durability(nodes: readonly Local[], committed: readonly Committed[]): void {
  const { voters, votersOutgoing } = committed.at(-1)?.confState ?? CONF_STATE
  for (const { index, term } of committed) {
    const holders = nodes.filter(({ disk }) => disk.base.index >= index || disk.termAt(index) === term)
    const countOf = (group: readonly NodeId[]): number => holders.filter(({ raft }) => group.includes(raft.id)).length
    const count = countOf(voters)
    if (count * 2 > voters.length || countOf(votersOutgoing) * 2 > votersOutgoing.length) continue
    throw new Error(`committed entry ${index} of term ${term} is on the disks of ${count} of ${voters.length} voters`)
  }
}

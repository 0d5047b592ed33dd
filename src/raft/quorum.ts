// Computes quorums. A quorum is a majority of the voters or, during a joint change, a majority of each of the two voter
// lists (§4.3). `quorumIndex` and `hasQuorum` run for each acknowledgement, so they allocate nothing.
import type { ConfState, LogIndex, NodeId } from './types.ts'

export type VoteResult = 'won' | 'lost' | 'pending'

export const majority = (count: number): number => Math.floor(count / 2) + 1

export const isSameVoters = (a: readonly NodeId[], b: readonly NodeId[]): boolean =>
  a.length === b.length && a.every((id) => b.includes(id))

export function isVoter(conf: ConfState, id: NodeId): boolean {
  return conf.voters.includes(id) || conf.votersOutgoing.includes(id)
}

export function isLearner(conf: ConfState, id: NodeId): boolean {
  return !isVoter(conf, id) && conf.learners.includes(id)
}

export function isMember(conf: ConfState, id: NodeId): boolean {
  return isVoter(conf, id) || conf.learners.includes(id)
}

/** Returns the incoming and outgoing voters, sorted and without duplicates. */
export function voterIds(conf: ConfState): readonly NodeId[] {
  return [...new Set([...conf.voters, ...conf.votersOutgoing])].sort()
}

/** Returns all voters and learners, sorted and without duplicates. */
export function memberIds(conf: ConfState): readonly NodeId[] {
  return [...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext])].sort()
}

/** Whether a quorum satisfies `predicate`. A configuration without voters has no quorum. */
export function hasQuorum(conf: ConfState, predicate: (id: NodeId) => boolean): boolean {
  return (
    holdsMajority(conf.voters, predicate) &&
    (conf.votersOutgoing.length === 0 || holdsMajority(conf.votersOutgoing, predicate))
  )
}

function holdsMajority(voters: readonly NodeId[], predicate: (id: NodeId) => boolean): boolean {
  let count = 0
  for (const id of voters) if (predicate(id)) count++
  return count >= majority(voters.length)
}

/** The highest index that a quorum has reached. Also used for read rounds. */
export function quorumIndex(conf: ConfState, indexOf: (id: NodeId) => LogIndex): LogIndex {
  const incoming = majorityIndex(conf.voters, indexOf)
  return conf.votersOutgoing.length === 0 ? incoming : Math.min(incoming, majorityIndex(conf.votersOutgoing, indexOf))
}

export const isQuorum = (conf: ConfState, ids: readonly NodeId[]): boolean =>
  quorumIndex(conf, (id) => (ids.includes(id) ? 1 : 0)) === 1

function majorityIndex(voters: readonly NodeId[], indexOf: (id: NodeId) => LogIndex): LogIndex {
  const needed = majority(voters.length)
  let best = 0
  for (const candidate of voters) {
    const index = indexOf(candidate)
    if (index <= best) continue
    let count = 0
    for (const id of voters) if (indexOf(id) >= index) count++
    if (count >= needed) best = index
  }
  return best
}

/**
 * An election is won when a quorum has granted its vote, and lost when that is no longer possible. Only voters count.
 */
export function voteResult(conf: ConfState, votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  const incoming = majorityVote(conf.voters, votes)
  if (conf.votersOutgoing.length === 0) return incoming
  const outgoing = majorityVote(conf.votersOutgoing, votes)
  if (incoming === 'lost' || outgoing === 'lost') return 'lost'
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

function majorityVote(voters: readonly NodeId[], votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  let granted = 0
  let open = 0
  for (const id of voters) {
    const vote = votes.get(id)
    if (vote === undefined) open++
    else if (vote) granted++
  }
  const needed = majority(voters.length)
  if (granted >= needed) return 'won'
  return granted + open >= needed ? 'pending' : 'lost'
}

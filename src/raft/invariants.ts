// Invariants that are checked after every input, including in production. They cover the order of the log indices, and
// the parts of Raft's five safety properties (thesis figure 3.2) that a single node can observe. A violation indicates
// a bug or memory corruption, and stops the node. Each check costs one comparison, or one per peer. Checks that walk
// the log are in the tests.
import { AssertionError } from '../lib/assert.ts'
import type { Core } from './core.ts'
import type { LeaderRole, RoleState } from './roles.ts'
import type { LogIndex, NodeId, Standing, Term } from './types.ts'

/** `assert` would allocate a closure for each message. Negated comparisons also fail for NaN. */
function fail(message: string): never {
  throw new AssertionError(message)
}

/** Compares the core with its state at the previous check. */
export class Invariants {
  #role: RoleState
  #term: Term
  #votedFor: NodeId | undefined
  #commitIndex: LogIndex
  #appliedIndex: LogIndex
  #lastIndex: LogIndex
  #standing: Standing

  constructor(core: Core) {
    this.#role = core.role
    this.#term = core.term
    this.#votedFor = core.votedFor
    this.#commitIndex = core.log.commitIndex
    this.#appliedIndex = core.log.appliedIndex
    this.#lastIndex = core.log.lastIndex
    this.#standing = core.standing
  }

  check(core: Core): void {
    this.#checkHistory(core)
    checkIndices(core)
    if (core.role.kind === 'leader') checkLeader(core, core.role)
    this.#role = core.role
    this.#term = core.term
    this.#votedFor = core.votedFor
    this.#commitIndex = core.log.commitIndex
    this.#appliedIndex = core.log.appliedIndex
    this.#lastIndex = core.log.lastIndex
    this.#standing = core.standing
  }

  #checkHistory(core: Core): void {
    const { log } = core
    if (!(core.term >= this.#term)) fail(`the term fell from ${this.#term} to ${core.term}`)
    if (core.term === this.#term && this.#votedFor !== undefined) {
      if (core.votedFor !== this.#votedFor)
        fail(`the vote of term ${core.term} went from ${this.#votedFor} to ${core.votedFor}`)
    }
    if (!(log.commitIndex >= this.#commitIndex))
      fail(`the commit index fell from ${this.#commitIndex} to ${log.commitIndex}`)
    if (this.#standing !== 'stateless') {
      if (!(log.appliedIndex >= this.#appliedIndex))
        fail(`the applied index fell from ${this.#appliedIndex} to ${log.appliedIndex}`)
    }
    if (core.role.kind === 'leader' && this.#role === core.role) {
      if (!(log.lastIndex >= this.#lastIndex)) fail(`a leader's log shrank from ${this.#lastIndex} to ${log.lastIndex}`)
    }
  }
}

function checkIndices(core: Core): void {
  const { log } = core
  if (!(log.commitIndex <= log.lastIndex))
    fail(`commit index ${log.commitIndex} is beyond the log's end ${log.lastIndex}`)
  if (!(log.persistedIndex <= log.lastIndex))
    fail(`persisted ${log.persistedIndex} is beyond the log's end ${log.lastIndex}`)
  if (!(log.configurations.latestIndex <= log.lastIndex))
    fail(`the configuration of entry ${log.configurations.latestIndex} counts, but the log ends at ${log.lastIndex}`)
  if (!(log.last.term <= core.term)) fail(`the log's term ${log.last.term} is beyond the term ${core.term}`)
  if (!(log.appliedIndex <= log.emittedIndex)) fail(`applied ${log.appliedIndex} is beyond emitted ${log.emittedIndex}`)
  if (core.standing === 'stateless') return
  if (!(log.base.index <= log.appliedIndex))
    fail(`memory begins at ${log.base.index}, beyond applied ${log.appliedIndex}`)
  if (!(log.emittedIndex <= log.commitIndex)) fail(`emitted ${log.emittedIndex} is beyond commit ${log.commitIndex}`)
  if (!(log.emittedIndex <= log.persistedIndex))
    fail(`emitted ${log.emittedIndex} is beyond persisted ${log.persistedIndex}`)
}

function checkLeader(core: Core, leader: LeaderRole): void {
  const { log } = core
  if (core.votedFor !== core.id) fail(`the leader of term ${core.term} voted for ${core.votedFor}`)
  if (core.standing !== 'full') fail(`a leader's standing is ${core.standing}`)
  if (core.pendingSnapshot !== undefined) fail('a leader has a snapshot to install')
  if (!(log.termAt(log.lastIndex) === core.term && leader.termStartIndex <= log.lastIndex))
    fail(`a leader of term ${core.term} ends its log with term ${log.last.term}`)
  for (const [peer, progress] of leader.peers) {
    if (!(progress.matchIndex < progress.nextIndex && progress.nextIndex <= log.lastIndex + 1))
      fail(`${peer}: match ${progress.matchIndex}, next ${progress.nextIndex}, but the log ends at ${log.lastIndex}`)
    if (!(progress.ackedRound <= leader.reads.number))
      fail(`${peer} acknowledged round ${progress.ackedRound} before it began`)
  }
}

// Bugs in the consensus core: elections, replication, reads and snapshots.
import type { Bug, Patch } from '../bug.ts'

const core = (file: string, find: string, replace: string): Patch => ({ file: `src/raft/${file}`, find, replace })

const GOLDEN = 'test/raft/golden.test.ts'
const RANDOM = 'test/raft/random.slow.test.ts'
const ELECTION = 'test/raft/election.test.ts'
const FAILOVER = 'test/raft/failover.slow.test.ts'
const REPLICATION = 'test/raft/replication.test.ts'
const READS = 'test/raft/reads.test.ts'
const EXPLORATION = 'test/raft/exploration/exploration.test.ts'

const ELECTIONS: readonly Bug[] = [
  {
    id: 'E1a',
    what: 'a vote is granted before it is durable',
    patches: [core('election.ts', '!role.isGrantPending || !core.isVoteDurable ||', '!role.isGrantPending ||')],
    suites: [EXPLORATION, RANDOM],
  },
  {
    id: 'E1b',
    what: 'a candidate requests votes before its own is durable',
    patches: [core('election.ts', 'role.isRequested || !core.isVoteDurable) return', 'role.isRequested) return')],
    suites: [EXPLORATION, RANDOM],
  },
  {
    id: 'E3a',
    what: 'term and index of the last entry are compared separately',
    patches: [
      core(
        'log.ts',
        'last.term > own.term || (last.term === own.term && last.index >= own.index)',
        'last.term >= own.term && last.index >= own.index',
      ),
    ],
    suites: [ELECTION],
  },
  {
    id: 'E3b',
    what: 'only a longer log is up to date, whatever its last term',
    patches: [
      core(
        'log.ts',
        'last.term > own.term || (last.term === own.term && last.index >= own.index)',
        'last.index >= own.index',
      ),
    ],
    suites: [ELECTION, RANDOM],
  },
  {
    id: 'E3c',
    what: 'an equal log is not up to date',
    patches: [core('log.ts', '&& last.index >= own.index)', '&& last.index > own.index)')],
    suites: [GOLDEN],
  },
  {
    id: 'E5a',
    what: 'a vote that arrives twice counts twice',
    patches: [
      core(
        'election.ts',
        `dropped('unexpected')
  if (!votes.has(message.from)) votes.set(message.from, message.isGranted)
  countVotes(core, votes)`,
        `dropped('unexpected')
  for (const id of otherVoters(core))
    if (votes.has(message.from) && !votes.has(id)) {
      votes.set(id, message.isGranted)
      break
    }
  votes.set(message.from, message.isGranted)
  countVotes(core, votes)`,
      ),
    ],
    suites: [ELECTION],
  },
  {
    id: 'E5b',
    what: 'votes of an earlier term count',
    patches: [
      core(
        'terms.ts',
        "    case 'install-snapshot':\n      // A snapshot",
        "    case 'request-vote-response':\n    case 'install-snapshot':\n      // A snapshot",
      ),
    ],
    suites: [EXPLORATION],
    narrowedTo: 'two campaigns from nothing',
  },
  {
    id: 'E6',
    what: 'half of the voters are a quorum',
    patches: [core('quorum.ts', 'Math.floor(count / 2) + 1', 'Math.ceil(count / 2)')],
    suites: ['test/raft/quorum.test.ts'],
  },
  {
    id: 'E7',
    what: 'a leader does not step down on a higher term in a response',
    patches: [
      core(
        'terms.ts',
        "    case 'heartbeat-response':\n    case 'request-vote-response':\n    case 'install-snapshot':\n    case 'request-snapshot':",
        "    case 'heartbeat-response':\n      return dropped('stale-term')\n    case 'request-vote-response':\n    case 'install-snapshot':\n    case 'request-snapshot':",
      ),
    ],
    suites: [ELECTION],
  },
  {
    id: 'E10a',
    what: 'the stickiness to the leader ends when any other member is gone',
    patches: [
      core('fast-election.ts', "role.kind !== 'follower' || role.leaderId !== peer ||", "role.kind !== 'follower' ||"),
    ],
    suites: [FAILOVER],
  },
  {
    id: 'E10b',
    what: 'stickiness is not restored when a leader that was reported gone is heard again',
    patches: [
      core('following.ts', '  core.role.fastElection = undefined\n', ''),
      core(
        'terms.ts',
        'core.role.leaderId === message.from) core.role.fastElection = undefined',
        'core.role.leaderId === message.from) {}',
      ),
    ],
    suites: [FAILOVER],
  },
  {
    id: 'E11',
    what: 'a leader that gets no responses keeps leading',
    patches: [
      core(
        'election.ts',
        'if (!hasLeadershipQuorum(core, leader, isHeard)) return becomeFollower(core, core.term, undefined)',
        '',
      ),
    ],
    suites: [GOLDEN],
  },
  {
    id: 'E17',
    what: 'two candidates get the vote of one term',
    patches: [
      core('election.ts', '(core.votedFor === candidate || isFree)', '(core.votedFor === candidate || isFree || true)'),
    ],
    suites: [ELECTION],
  },
]

const LOG: readonly Bug[] = [
  {
    id: 'L1',
    what: 'entries of earlier terms are committed by counting copies (figure 8)',
    patches: [core('acknowledgements.ts', ' || core.log.termAt(index) !== core.term) return', ') return')],
    suites: [EXPLORATION],
    narrowedTo: 'figure 8',
  },
  {
    id: 'L2',
    what: 'a late, short append truncates a longer log that agrees',
    patches: [
      core(
        'log.ts',
        'reconcile(entries: readonly LogEntry[]): void {\n',
        'reconcile(entries: readonly LogEntry[]): void {\n    const first = entries[0]\n    if (first !== undefined && first.index <= this.lastIndex) this.#truncateFrom(first.index)\n',
      ),
    ],
    suites: [REPLICATION, RANDOM],
  },
  {
    id: 'L5',
    what: 'a prev entry below the in-memory log is treated as a conflict',
    patches: [
      core(
        'log.ts',
        'return index < this.#base.index ? term > this.#base.term : term !== this.termAt(index)',
        'return term !== this.termAt(index)',
      ),
    ],
    suites: [REPLICATION],
  },
  {
    id: 'L6',
    what: 'an acknowledgement covers the whole log instead of what the append proved',
    patches: [
      core(
        'following.ts',
        'return acknowledge(core, role, prev.index + entries.length, message)',
        'return acknowledge(core, role, log.lastIndex, message)',
      ),
    ],
    suites: [REPLICATION],
  },
  {
    id: 'L7',
    what: 'the hint in a rejection counts as a match',
    patches: [
      core(
        'acknowledgements.ts',
        '    progress.recordRejection(result.index, core.log',
        '    if (result.hint.index <= core.log.lastIndex) progress.recordAccept(result.hint.index)\n    maybeCommit(core, leader)\n    progress.recordRejection(result.index, core.log',
      ),
    ],
    suites: [RANDOM],
  },
  {
    id: 'L8a',
    what: 'an append commits beyond the entries that it proved to match',
    patches: [
      core(
        'following.ts',
        'core.log.commitTo(Math.min(message.commitIndex, matchIndex))',
        'core.log.commitTo(Math.min(message.commitIndex, core.log.lastIndex))',
      ),
    ],
    suites: [REPLICATION],
  },
  {
    id: 'L8b',
    what: 'a heartbeat commits what the follower was never seen to hold',
    patches: [
      core(
        'following.ts',
        'core.log.commitTo(Math.min(message.commitIndex, known))',
        'core.log.commitTo(Math.min(message.commitIndex, core.log.lastIndex))',
      ),
      core('replication.ts', 'const commitIndex = committedAt(core, progress)\n', 'const { commitIndex } = core.log\n'),
    ],
    suites: [REPLICATION, RANDOM],
  },
  {
    id: 'L17',
    what: 'a write that was superseded while it was in flight makes the new entries count as durable',
    patches: [
      core(
        'log.ts',
        'this.#persistedIndex = Math.min(this.#persistedIndex, index - 1)\n    this.#writingIndex = Math.min(this.#writingIndex, index - 1)',
        'this.#persistedIndex = Math.min(this.#persistedIndex, index - 1)',
      ),
    ],
    suites: [EXPLORATION],
  },
  {
    id: 'L18',
    what: 'installing a snapshot moves the commit index back',
    patches: [
      core('log.ts', 'this.#commitIndex = Math.max(this.#commitIndex, state.index)', 'this.#commitIndex = state.index'),
    ],
    suites: [REPLICATION],
  },
  {
    id: 'L21',
    what: 'a leader counts its own entries before they are durable',
    patches: [
      core('acknowledgements.ts', 'id === core.id ? core.log.persistedIndex', 'id === core.id ? core.log.lastIndex'),
    ],
    suites: [RANDOM],
  },
  {
    id: 'M10',
    what: 'learners count towards the quorum of a commit',
    patches: [
      core(
        'quorum.ts',
        'const incoming = majorityIndex(conf.voters, indexOf)',
        'const incoming = majorityIndex([...conf.voters, ...conf.learners], indexOf)',
      ),
    ],
    suites: ['test/raft/quorum.test.ts', RANDOM],
    beyondSimulation: 'its clusters have no learners',
  },
  {
    id: 'M4',
    what: 'the configuration in a snapshot is ignored',
    patches: [core('log.ts', '    this.configurations.restore(state.index, state.confState, isHeld)\n', '')],
    suites: [REPLICATION],
    beyondSimulation: 'the configuration of its clusters never changes',
  },
]

const READ: readonly Bug[] = [
  {
    id: 'R1',
    what: 'a new leader serves reads before it has committed in its term',
    patches: [
      core(
        'reads.ts',
        '!leader.reads.isWaiting || core.log.commitIndex < leader.termStartIndex',
        '!leader.reads.isWaiting',
      ),
    ],
    suites: [READS, RANDOM],
  },
  {
    id: 'R2',
    what: 'a leader serves reads without confirming its leadership',
    patches: [
      core('reads.ts', "role.reads.add({ kind: 'local', id })", 'core.out.confirmRead(id, core.log.commitIndex)'),
    ],
    suites: [READS, RANDOM],
  },
  {
    id: 'R2b',
    what: "a follower's request confirms its read although the two nodes are no quorum",
    patches: [core('reads.ts', '!isQuorum(core.confState, [core.id, follower])', 'false')],
    suites: ['test/raft/paper/reads.test.ts'],
  },
  {
    id: 'R3',
    what: 'acknowledgements of earlier rounds confirm later reads',
    patches: [core('leader-reads.ts', '    this.number++\n', '    this.number = 1\n')],
    suites: [READS, RANDOM],
  },
  {
    id: 'R4',
    what: 'a read index response from an earlier term is accepted',
    patches: [
      core(
        'terms.ts',
        "    case 'install-snapshot':\n      // A snapshot",
        "    case 'read-index-response':\n    case 'install-snapshot':\n      // A snapshot",
      ),
      core(
        'reads.ts',
        "core.role.kind !== 'follower' || core.role.leaderId !== message.from) return dropped",
        "core.role.kind === 'leader') return dropped",
      ),
      core('reads.ts', 'if (!role.reads.has(id)) return', 'if (id < 0) return'),
    ],
    suites: [READS],
  },
]

const SNAPSHOTS: readonly Bug[] = [
  {
    id: 'S1b',
    what: "the term of a snapshot's last entry is forgotten",
    patches: [
      core(
        'log.ts',
        'this.#base = { term: state.term, index: state.index }',
        'this.#base = { term: 0, index: state.index }',
      ),
    ],
    suites: [REPLICATION],
  },
  {
    id: 'S3',
    what: 'a snapshot older than the commit index is installed',
    patches: [core('following.ts', 'snapshot.index <= log.commitIndex || isHeld', 'isHeld')],
    suites: [EXPLORATION],
    narrowedTo: 'the same snapshot again and again',
  },
  {
    id: 'S4',
    what: "the suffix of the log is kept though its entry at the snapshot's index conflicts",
    patches: [
      core(
        'log.ts',
        'isHeld = this.termAt(state.index) === state.term',
        'isHeld = this.termAt(state.index) !== undefined',
      ),
    ],
    suites: [REPLICATION, RANDOM],
  },
  {
    id: 'S7',
    what: 'entries covered by a snapshot are applied again',
    patches: [core('log.ts', '    this.#emittedIndex = state.index\n', '')],
    suites: [REPLICATION, RANDOM],
  },
]

export const RAFT_BUGS: readonly Bug[] = [...ELECTIONS, ...LOG, ...READ, ...SNAPSHOTS]

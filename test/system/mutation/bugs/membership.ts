// Membership bugs in the consensus core: which configuration is in effect, which changes are safe, and who may lead.
import type { Bug, Patch } from '../bug.ts'

const core = (file: string, find: string, replace: string): Patch => ({ file: `src/raft/${file}`, find, replace })

const MEMBERSHIP = 'test/raft/membership.test.ts'
const WITHDRAWAL = 'test/raft/withdrawal.test.ts'
const GOLDEN = 'test/raft/golden.test.ts'
const RANDOM = 'test/raft/random.slow.test.ts'
const EXPLORATION = 'test/raft/exploration/exploration.test.ts'

const WHAT_COUNTS: readonly Bug[] = [
  {
    id: 'M3a',
    what: 'a configuration takes effect only when its entry is applied',
    patches: [
      core(
        'core.ts',
        'return this.log.configurations.latest',
        'return this.log.configurations.at(this.log.appliedIndex)',
      ),
    ],
    suites: [MEMBERSHIP, RANDOM, EXPLORATION],
  },
  {
    id: 'M3b',
    what: 'a configuration stays in effect after its entry is overwritten',
    patches: [core('log.ts', '    this.configurations.truncateFrom(index)\n', '')],
    suites: [MEMBERSHIP, RANDOM],
  },
  {
    id: 'M4b',
    what: 'a snapshot also replaces the configurations of later entries',
    patches: [
      core('configurations.ts', 'keepsLater ? this.#history.filter((entry) => entry.index > index) : []', '[]'),
    ],
    suites: [MEMBERSHIP, RANDOM],
  },
  {
    id: 'M10b',
    what: 'votes of learners count',
    patches: [
      core(
        'quorum.ts',
        'const incoming = majorityVote(conf.voters, votes)',
        'const incoming = majorityVote([...conf.voters, ...conf.learners], votes)',
      ),
    ],
    suites: [MEMBERSHIP, RANDOM, 'test/raft/quorum.test.ts'],
  },
]

const CHANGES: readonly Bug[] = [
  {
    id: 'M1',
    what: 'a leader changes the members before it has committed in its term',
    patches: [
      core(
        'reconfiguration.ts',
        "  if (log.commitIndex < leader.termStartIndex) return rejected('no-commit-in-term')\n",
        '',
      ),
    ],
    suites: [MEMBERSHIP, WITHDRAWAL, EXPLORATION],
  },
  {
    id: 'M2',
    what: 'a second change begins while the first one is not committed',
    patches: [
      core('reconfiguration.ts', "  if (latestIndex > log.commitIndex) return rejected('change-in-flight')\n", ''),
    ],
    suites: [MEMBERSHIP, RANDOM, GOLDEN],
  },
  {
    id: 'M15',
    what: 'several voters change in a single step',
    patches: [
      core(
        'reconfiguration.ts',
        '  if (to.voters.length === 0) return false\n',
        '  if (to.voters.length > 0) return true\n',
      ),
    ],
    suites: [MEMBERSHIP, RANDOM, GOLDEN],
  },
  {
    id: 'M16',
    what: 'a change made from an outdated configuration undoes the one in between',
    patches: [core('reconfiguration.ts', "  if (latestIndex > basedOn) return rejected('outdated')\n", '')],
    suites: [MEMBERSHIP],
  },
  {
    id: 'M17',
    what: 'reads wait for voters that have left',
    patches: [core('reconfiguration.ts', '  confirmRounds(core, leader)\n', '')],
    suites: [MEMBERSHIP, GOLDEN],
  },
]

const WITHDRAWALS: readonly Bug[] = [
  {
    id: 'M28',
    what: 'a later leader withdraws a change that an earlier leader may have completed',
    patches: [core('withdrawal.ts', ' && log.commitIndex >= leader.termStartIndex', '')],
    suites: [WITHDRAWAL],
  },
  {
    id: 'M29',
    what: 'a withdrawal restores a different set of voters',
    patches: [core('withdrawal.ts', 'isSameVoters(from.votersOutgoing, to.voters)', 'to.voters.length > 0')],
    suites: [WITHDRAWAL],
  },
  {
    id: 'M30',
    what: 'the quorum check deposes a leader that could withdraw the change',
    patches: [core('withdrawal.ts', '  return mayWithdraw(core, leader) && ', '  return false && ')],
    suites: [WITHDRAWAL],
  },
  {
    id: 'M31',
    what: 'a leader that may withdraw a change stays in office without any quorum',
    patches: [
      core(
        'withdrawal.ts',
        'return mayWithdraw(core, leader) && hasQuorum({ ...confState, voters: confState.votersOutgoing }, isHeard)',
        'return mayWithdraw(core, leader)',
      ),
    ],
    suites: [WITHDRAWAL],
  },
]

const LEADING: readonly Bug[] = [
  {
    id: 'M5a',
    what: 'a leader counts itself after its removal',
    patches: [
      core(
        'acknowledgements.ts',
        'const index = quorumIndex(core.confState, (id: NodeId) =>',
        'const voters = [...new Set([...core.confState.voters, core.id])]\n  const index = quorumIndex({ ...core.confState, voters }, (id: NodeId) =>',
      ),
    ],
    suites: [MEMBERSHIP, RANDOM, GOLDEN],
  },
  {
    id: 'M5b',
    what: 'a leader keeps leading after its removal',
    patches: [core('acknowledgements.ts', '  resignIfLeft(core, leader)\n', '')],
    suites: [MEMBERSHIP, GOLDEN],
  },
  {
    id: 'M6',
    what: 'removed members and learners campaign',
    patches: [
      core(
        'election.ts',
        '  if (!core.log.configurations.mayCampaign(core.id, core.log.commitIndex)) return false\n',
        '',
      ),
    ],
    suites: [MEMBERSHIP],
  },
  {
    id: 'M6b',
    what: 'a learner never campaigns, although its newer log blocks every voter',
    patches: [core('election.ts', '  if (isBlockingLearner(core, message)) preCampaign(core, undefined)\n', '')],
    suites: [MEMBERSHIP],
  },
  {
    id: 'M6c',
    what: 'an amnesiac learner campaigns if it blocks a candidate',
    patches: [core('election.ts', ' || !isFitToLead(core)) return false', ') return false')],
    suites: [MEMBERSHIP],
  },
  {
    id: 'M13',
    what: 'only voters of the latest configuration campaign, and the only one has lost its entry',
    patches: [
      core(
        'configurations.ts',
        '      if (index <= commitIndex) return false\n',
        '      if (index >= 0) return false\n',
      ),
    ],
    suites: [MEMBERSHIP, RANDOM, GOLDEN],
  },
  {
    id: 'M18',
    what: 'a leader transfers leadership to a voter without a state',
    patches: [core('transfer.ts', ' && !peer.isStateless', '')],
    suites: [MEMBERSHIP],
  },
  {
    id: 'M19',
    what: 'a learner follows a silent leader forever, and its reads hang',
    patches: [core('election.ts', '  else if (isTimedOut) forgetLeader(core)\n', '')],
    suites: [MEMBERSHIP],
  },
]

export const MEMBERSHIP_BUGS: readonly Bug[] = [...WHAT_COUNTS, ...CHANGES, ...WITHDRAWALS, ...LEADING]

// Bugs in the handling of a leader with a divergent history.
import type { Bug, Patch } from '../bug.ts'

const core = (file: string, find: string, replace: string): Patch => ({ file: `src/raft/${file}`, find, replace })

const DIVERGENCE = 'test/raft/divergence.test.ts'
const IN_A_CLUSTER = 'test/node/divergence.slow.test.ts'
const NO_OLD_COPIES = 'none of its members starts from an old copy of its disk'

export const DIVERGENCE_BUGS: readonly Bug[] = [
  {
    id: 'L22',
    what: 'a member follows a leader whose log conflicts with its committed entries',
    patches: [
      core('following.ts', '  let check = checkLeader(core, message, prev)\n', '  let check = ACCEPTED\n'),
      core('following.ts', 'const check = checkLeader(core, message)\n', 'const check = ACCEPTED\n'),
    ],
    suites: [DIVERGENCE, IN_A_CLUSTER],
    beyondSimulation: NO_OLD_COPIES,
  },
  {
    id: 'L23',
    what: 'two histories with the same terms are treated as identical',
    patches: [core('core.ts', 'this.isHistoryCompared = this.log.commitIndex === 0', 'this.isHistoryCompared = true')],
    suites: [DIVERGENCE, IN_A_CLUSTER],
    beyondSimulation: NO_OLD_COPIES,
  },
  {
    id: 'R7',
    what: 'a follower serves reads before its log is known to match the log of the leader',
    patches: [core('reads.ts', 'matchedIndex >= log.commitIndex', 'matchedIndex >= 0 || log.commitIndex === 0')],
    suites: [DIVERGENCE],
    beyondSimulation: NO_OLD_COPIES,
  },
]

// Bugs that appear only while a disk, a link or apply is slow.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

const SLOW_SEEDS = 'test/system/simulation/slow/seeds.test.ts'
const HEALTH = 'test/node/health.slow.test.ts'
const CORE = 'test/raft/slowness.slow.test.ts'

export const SLOWNESS_BUGS: readonly Bug[] = [
  {
    id: 'E20',
    what: 'an election times out while its votes are being persisted, and the next term discards them',
    patches: [
      src(
        'raft/election.ts',
        "  return !isVoteDurable || (role.kind === 'candidate' && !role.isRequested)",
        '  return false',
      ),
      src('raft/transitions.ts', "  return role.kind === 'pre-candidate' ? role.electionVotes : undefined", ''),
    ],
    suites: [CORE, SLOW_SEEDS],
  },
  {
    id: 'E21',
    what: 'heartbeats wait behind large appends, and their sender counts as silent',
    patches: [
      src('transport/raft-sender.ts', "boolean => type === 'append-entries'", 'boolean => !type'),
      src('raft/traffic.ts', '  const { role } = core\n', '  const { role } = core\n  if (role) return\n'),
      src('node/driver/election-timeout.ts', 'const ROUND_TRIPS = 6', 'const ROUND_TRIPS = 0'),
    ],
    suites: [CORE, SLOW_SEEDS],
  },
  {
    id: 'A30',
    what: 'cluster time continues while commit or apply is stuck, so renewed leases expire',
    patches: [src('node/time/cluster-clock.ts', 'Math.min(nowMs, this.#countsUntilMs)', 'nowMs')],
    suites: [SLOW_SEEDS],
  },
  {
    id: 'N7',
    what: 'a node whose disk hangs stays ready',
    patches: [src('node/health/health-monitor.ts', '    this.#stall = stall\n', '')],
    suites: [SLOW_SEEDS],
  },
  {
    id: 'N8',
    what: 'a leader whose state database hangs remains the leader',
    patches: [src('node/cluster/leader-fitness.ts', "    if (health.isStateStalled) return 'stalled-state'\n", '')],
    suites: [HEALTH],
    narrowedTo: 'leaves a stalled follower',
  },
  {
    id: 'N9',
    what: 'leadership moves from node to node while all of them hang',
    patches: [src('node/health/health-monitor.ts', ' && isProgressing(this.#meter.sample())', '')],
    suites: [HEALTH],
    narrowedTo: 'stays if all nodes hang',
  },
  {
    id: 'N10',
    what: 'the election timeout ignores the pauses of a throttled leader',
    patches: [src('node/driver/election-timeout.ts', 'PAUSE_WEIGHT = 3', 'PAUSE_WEIGHT = 0')],
    suites: ['test/node/election-timeout.slow.test.ts'],
  },
  {
    id: 'N11',
    what: 'a voter that is behind counts toward the failure tolerance',
    patches: [src('node/cluster/cluster-view.ts', ' && !member.behind', '')],
    suites: [SLOW_SEEDS],
    narrowedTo: 'members that fall behind',
  },
  {
    id: 'N12',
    what: 'a transfer blocks writes while its target works off a backlog',
    patches: [src('node/cluster/control-plane.ts', 'await this.#fitness.awaitTarget(target, isWanted)', 'undefined')],
    suites: [SLOW_SEEDS],
    narrowedTo: 'members that fall behind',
  },
  {
    id: 'W10',
    what: 'a follower that is behind keeps its streams, so their mirrors stay current',
    patches: [src('node/health/health-monitor.ts', 'isLagging(facts)', 'false')],
    suites: [SLOW_SEEDS],
    narrowedTo: 'members that fall behind',
  },
  {
    id: 'W11',
    what: 'no node accepts a watch while all of them are behind',
    patches: [src('node/watches/watch-hub.ts', 'this.#port.isLeader && !isStale', 'false')],
    suites: ['test/node/revocation.slow.test.ts'],
    narrowedTo: 'too far behind for a read',
    beyondSimulation: 'the simulated clients ask for late changes instead, which older clients cannot',
  },
  {
    id: 'N13',
    what: 'a leader hands over to a zone that cannot reach another one',
    patches: [src('node/cluster/leader-fitness.ts', '!probe.couldLead.includes(other)', 'false')],
    suites: [SLOW_SEEDS],
    narrowedTo: 'returns to its zone',
  },
  {
    id: 'N14',
    what: 'a leader hands over to a zone that keeps failing',
    patches: [src('node/cluster/leadership-policy.ts', 'const FIT_MS = 30_000', 'const FIT_MS = 1_000')],
    suites: [SLOW_SEEDS],
    narrowedTo: 'returns to its zone',
  },
]

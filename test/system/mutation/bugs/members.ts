// Node-level bugs in membership changes: admission, dialling, detecting removal, and planning a change.
import type { Bug, Patch } from '../bug.ts'

const node = (file: string, find: string, replace: string): Patch => ({ file: `src/node/${file}`, find, replace })

/** Simulated clusters under faults. About half of the seeds change the membership. */
const SIMULATION = ['test/system/simulation/seeds.test.ts']

const BAD_MOMENTS = ['test/node/member-change-failures.slow.test.ts']

export const MEMBER_BUGS: readonly Bug[] = [
  {
    id: 'M20',
    what: 'only known members are admitted, so a lagging voter withholds a needed vote',
    patches: [
      node(
        'cluster/peer-handlers.ts',
        "if (!upgrade.admits(peer)) return 'cluster-version'",
        "if (!upgrade.admits(peer)) return 'cluster-version'\n      if (roster.find(peer.id) === undefined) return 'not-a-member'",
      ),
    ],
    suites: SIMULATION,
  },
  {
    id: 'M21',
    what: 'an admitted peer that is not a known member is not dialled back, so it never gets a response',
    patches: [
      node(
        'members/roster.ts',
        'if (known?.member.peer !== address) this.#onChange()',
        'if (known !== undefined && known.member.peer !== address) this.#onChange()',
      ),
    ],
    suites: SIMULATION,
  },
  {
    id: 'M22',
    what: 'a member that is absent from a configuration assumes that it was removed',
    patches: [
      node(
        'cluster/cluster-services.ts',
        'if (roster.isRemoved(roster.self.id)) this.#removed()',
        'if (!configuration.members.some(({ id }) => id === roster.self.id)) this.#removed()',
      ),
    ],
    suites: SIMULATION,
  },
  {
    id: 'M24',
    what: 'a change is executed although no majority of the remaining voters responds',
    patches: [
      node(
        'members/plan-change.ts',
        'if (group.length === 0 || group.length - silent.length >= majority(group.length)) continue',
        'continue',
      ),
    ],
    suites: ['test/node/plan-change.test.ts'],
  },
  {
    id: 'M25',
    what: 'a configuration is derived from the applied one while a later one is in the log',
    patches: [
      node('members/membership-manager.ts', ' && raft.configurationIndex <= appliedIndex()', ''),
      node(
        'members/membership-manager.ts',
        'raft.proposeConfiguration(encodeConfiguration(next), appliedIndex())',
        'raft.proposeConfiguration(encodeConfiguration(next), raft.configurationIndex)',
      ),
    ],
    suites: SIMULATION,
  },
  {
    id: 'M26',
    what: 'a forwarded change that got no response is reported as rejected',
    patches: [node('cluster/control-plane.ts', "kind === 'members' ? { outcome: 'unknown' } : {}", '{}')],
    suites: ['test/node/leader-requests.test.ts'],
  },
  {
    id: 'M27',
    what: 'a member that was considered lost and then returned is replaced when it restarts',
    patches: [node('members/membership-manager.ts', 'if (back.length > 0) return', 'if (back.length > 99) return')],
    suites: ['test/node/member-changes.test.ts'],
  },
  {
    id: 'M32',
    what: 'a change relies on responses from before it was requested',
    patches: [
      node(
        'members/membership-manager.ts',
        'const liveness = this.#probe.facts()\n      if (liveness === undefined) return false',
        'const liveness = this.#health',
      ),
    ],
    suites: BAD_MOMENTS,
  },
  {
    id: 'M33',
    what: 'a change that the new voters do not store is never withdrawn',
    patches: [node('members/pending-change.ts', 'WITHDRAW_AFTER_TIMEOUTS * health.storeTimeoutMs(id)', 'Infinity')],
    suites: BAD_MOMENTS,
  },
  {
    id: 'M34',
    what: 'a withdrawn change is reported as successful',
    patches: [
      node(
        'members/membership-manager.ts',
        'task.failure ?? this.#responseFor(configuration)',
        'this.#responseFor(configuration)',
      ),
    ],
    suites: BAD_MOMENTS,
  },
  {
    id: 'M35',
    what: 'a promoted member still counts as a standby, and cannot be demoted again',
    patches: [
      node('members/changes.ts', 'membership.standbys.filter((id) => !add.includes(id))', 'membership.standbys'),
    ],
    suites: BAD_MOMENTS,
  },
  {
    id: 'M36',
    what: 'the hello has the start number that the process began with',
    patches: [
      {
        file: 'src/server/start-node.ts',
        find: 'get start() {\n    return starts.own\n  },',
        replace: 'start: starts.own,',
      },
    ],
    suites: ['test/transport/renewed-start.test.ts'],
    beyondSimulation: 'its nodes do not use the real handshake',
  },
]

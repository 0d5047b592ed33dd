// Upgrade bugs, which write data at the wrong cluster version or leave a cluster at an old one.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

const UPGRADES = { suites: ['test/system/simulation/seeds.test.ts'], narrowedTo: 'upgrades from' }

export const VERSION_BUGS: readonly Bug[] = [
  {
    id: 'V1',
    what: 'the cluster version is raised although a connected member runs the older release',
    patches: [
      src('node/cluster/upgrade.ts', 'hello === undefined || hello.clusterVersionMax < to', 'hello === undefined'),
    ],
    suites: ['test/node/upgrade.isolated.test.ts'],
  },
  {
    id: 'V2',
    what: 'operations within a transaction do not wait for the cluster version that they need',
    patches: [
      src(
        'api/operations/table.ts',
        "if (command.op !== 'txn') return since\n",
        "if (command.op !== 'nothing') return since\n",
      ),
    ],
    suites: ['test/node/upgrade.isolated.test.ts'],
  },
  {
    id: 'V3',
    what: 'a member is admitted although it does not support the cluster version',
    patches: [
      src(
        'node/cluster/upgrade.ts',
        'peer.clusterVersionMax >= Math.max(CLUSTER_VERSION_MIN, this.version, this.#proposed)',
        'peer.clusterVersionMax >= 1',
      ),
    ],
    suites: ['test/node/upgrade.isolated.test.ts'],
  },
  {
    id: 'V4',
    what: 'a version raise that was lost with its term is never proposed again',
    patches: [
      src('node/cluster/upgrade.ts', 'raft.isLeader && raft.term === this.#proposal.term ?', 'raft.isLeader ?'),
    ],
    suites: ['test/node/upgrade.isolated.test.ts'],
  },
  {
    id: 'V5',
    what: 'an upgraded follower forwards writes below the minimum cluster version',
    patches: [
      src(
        'node/cluster/upgrade.ts',
        'this.version < CLUSTER_VERSION_MIN || this.#parts.roster.configuration.membership === undefined',
        'this.#parts.roster.configuration.membership === undefined',
      ),
    ],
    suites: ['test/node/upgrade.isolated.test.ts'],
  },
  {
    id: 'V6',
    what: 'an upgraded leader proposes the writes of a member of release 0.13.0 below the minimum cluster version',
    patches: [
      src(
        'node/cluster/upgrade.ts',
        'Math.max(CLUSTER_VERSION_MIN, versionNeededBy(command))',
        'versionNeededBy(command)',
      ),
    ],
    ...UPGRADES,
  },
  {
    id: 'V7',
    what: 'a leader of release 0.13.0 is asked to raise the version only together with the members that are down',
    patches: [src('node/cluster/control-plane.ts', '(CLUSTER_VERSION_MIN, absent)', '(CLUSTER_VERSION_MIN, [])')],
    ...UPGRADES,
  },
  {
    id: 'V8',
    what: 'a cluster stays at its old version while half of its members, including learners, are down',
    patches: [src('node/cluster/control-plane.ts', 'running.length > absent.length && ', '')],
    suites: ['test/node/leader-requests.test.ts'],
  },
]

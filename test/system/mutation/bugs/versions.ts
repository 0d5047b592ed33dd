// Upgrade bugs, which write data before the older release can read it.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

export const VERSION_BUGS: readonly Bug[] = [
  {
    id: 'V1',
    what: 'the cluster version is raised although a connected member runs the older release',
    patches: [src('node/cluster/upgrade.ts', 'hello === undefined || supportOf(hello) < to', 'hello === undefined')],
    suites: ['test/node/upgrade.test.ts'],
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
    suites: ['test/node/upgrade.test.ts'],
  },
  {
    id: 'V3',
    what: 'a member of the older release is admitted after the raise',
    patches: [
      src(
        'node/cluster/upgrade.ts',
        'supportOf(peer) >= Math.max(this.version, this.#proposed, needed)',
        'supportOf(peer) >= 1',
      ),
    ],
    suites: ['test/node/upgrade.test.ts'],
  },
  {
    id: 'V4',
    what: 'a version raise that was lost with its term is never proposed again',
    patches: [
      src('node/cluster/upgrade.ts', 'raft.isLeader && raft.term === this.#proposal.term ?', 'raft.isLeader ?'),
    ],
    suites: ['test/node/upgrade.test.ts'],
  },
]

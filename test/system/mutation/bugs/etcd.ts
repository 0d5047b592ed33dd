// Former bugs in the etcd API. The simulation with etcd clients must detect each one.
import type { Bug, Patch } from '../bug.ts'

const etcd = (file: string, find: string, replace: string): Patch => ({
  file: `src/server/etcd/${file}`,
  find,
  replace,
})

const SIMULATION = {
  suites: ['test/system/simulation/etcd/seeds.test.ts'],
  beyondSimulation: 'only seeds with --etcd have etcd clients; they are its suite',
}

export const ETCD_BUGS: readonly Bug[] = [
  {
    id: 'X1',
    what: 'a read-only transaction reports the latest revision instead of the one that it read',
    patches: [etcd('txn.ts', 'context.store.header(revision), succeeded', 'context.store.header(), succeeded')],
    ...SIMULATION,
  },
  {
    id: 'X2a',
    what: 'a read-only transaction is serializable if its first read is',
    patches: [etcd('txn.ts', 'reads.every((read) => read.serializable)', 'reads[0]!.serializable')],
    ...SIMULATION,
  },
  {
    id: 'X2b',
    what: 'an empty range reports the local revision without a read index',
    patches: [
      etcd(
        'range.ts',
        'if (request.count_only || isEmptyRange(keys)) {',
        'if (isEmptyRange(keys)) return { header: context.store.header(), count: 0 }\nif (request.count_only) {',
      ),
    ],
    ...SIMULATION,
  },
  {
    id: 'X4a',
    what: 'a progress response names the revision of its request, although later events were sent',
    patches: [
      etcd(
        'watch-stream.ts',
        'watches.reduce((latest, { position }) => Math.max(latest, position), this.#awaited)',
        // Only events that were sent are ignored, not watches that start in the future.
        'watches.some(({ position }) => position > this.#store.header().revision) ? Infinity : this.#awaited',
      ),
    ],
    ...SIMULATION,
  },
  {
    id: 'X4b',
    what: 'previous values beyond the limit of native watches are dropped silently',
    patches: [
      etcd('watch.ts', 'previousBytesMax: PREVIOUS_BYTES_MAX,', ''),
      etcd('watch.ts', 'isPreviousOmitted === true', 'false'),
    ],
    ...SIMULATION,
  },
  {
    id: 'X5',
    what: 'watches are confirmed as they become ready, not in request order',
    patches: [
      etcd(
        'watch-stream.ts',
        'this.#isConfirming = true',
        'this.#isConfirming = true\nthis.#unconfirmed.sort((a, b) => Number(b.isReady) - Number(a.isReady))',
      ),
    ],
    ...SIMULATION,
  },
]

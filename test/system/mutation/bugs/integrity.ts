// Bugs in comparing and repairing states. A simulated member has an incorrect state only if another bug causes it.
import type { Bug, Patch } from '../bug.ts'

const src = (file: string, find: string, replace: string): Patch => ({ file: `src/${file}`, find, replace })

const beyondSimulation = 'its members hold no wrong state'

const onDisk = (suite: string, narrowedTo: string) => ({
  suites: [suite],
  narrowedTo,
  beyondSimulation: 'nothing deletes the files of its members',
})
const KEPT = 'test/storage/state-db/distrust.test.ts'
const RESTORED = 'test/restore/distrusted-state.test.ts'
const REOPENED = 'test/server/reopening.test.ts'

export const INTEGRITY_BUGS: readonly Bug[] = [
  {
    id: 'S8a',
    what: 'the leader assumes that its own state is correct',
    patches: [
      src(
        'node/integrity/verdict.ts',
        'isMajority(idsOf(group.filter(({ isIndependent }) => isIndependent)))',
        'group.includes(reports[0]!)',
      ),
    ],
    suites: ['test/node/verdict.test.ts', 'test/node/integrity.slow.test.ts'],
    beyondSimulation,
  },
  {
    id: 'S8b',
    what: 'a state installed from a snapshot counts as independent confirmation of its sender',
    patches: [src('node/integrity/verdict.ts', 'group.filter(({ isIndependent }) => isIndependent)', 'group.slice()')],
    suites: ['test/node/verdict.test.ts'],
    beyondSimulation,
  },
  {
    id: 'S8c',
    what: 'a distrusted state is used again after a restart',
    patches: [src('storage/state-db/disk/pointer-file.ts', 'distrust?.state === state', 'distrust?.state === 0')],
    suites: ['test/node/integrity.slow.test.ts', 'test/storage/state-db/distrust.test.ts'],
    beyondSimulation,
  },
  {
    id: 'S8d',
    what: 'the last member with a state distrusts it on request',
    patches: [src('node/integrity/repair.ts', 'await transferLeadership(undefined)', 'await Promise.resolve()')],
    suites: ['test/node/integrity.slow.test.ts'],
    beyondSimulation,
  },
  {
    id: 'S8e',
    what: 'a distrusted member takes over as the leader, so the last state is distrusted too',
    patches: [src('node/driver/node-driver.ts', ' || this.#deps.states.isDistrusted', '')],
    suites: ['test/node/integrity.slow.test.ts'],
    narrowedTo: 'all members at once',
    beyondSimulation,
  },
  {
    id: 'S10a',
    what: 'a second fault during the wait for a snapshot deletes the last copy',
    patches: [src('storage/state-db/opening.ts', 'given.isWaiting !== true', 'given.state > 0')],
    ...onDisk(KEPT, 'during the wait'),
  },
  {
    id: 'S10b',
    what: 'any offer of a snapshot deletes the last copy',
    patches: [
      src('storage/state-db/state-storage.ts', 'Math.min(keptBytes, FREE_BYTES_MIN.whileReceiving)', 'Infinity'),
    ],
    ...onDisk(KEPT, '500 MiB'),
  },
  {
    id: 'S10c',
    what: 'recover offers a state that the majority or an operator rejected',
    patches: [src('restore/survivors.ts', "distrust?.kind === 'verdict'", "distrust?.reason === ''")],
    ...onDisk(RESTORED, 'never offers'),
  },
  {
    id: 'S10d',
    what: 'a distrusted state is restored without the flag',
    patches: [src('restore/from-directory.ts', 'acceptsDistrusted = false', 'acceptsDistrusted = true')],
    ...onDisk(RESTORED, 'only with the flag'),
  },
  {
    id: 'S10e',
    what: 'a distrusted state is not checked against its digest',
    patches: [
      src(
        'storage/state-db/verify.ts',
        'await checkState({ ...options, engine, limiter, where }, meta)',
        'void checkState',
      ),
    ],
    ...onDisk('test/storage/state-db/verify.test.ts', 'a lost record'),
  },
  {
    id: 'S10f',
    what: 'a distrusted state is not checked against the log',
    patches: [
      src('restore/distrusted-state.ts', 'log !== undefined && hasEntry(log.recovered.tail, { index, term })', 'true'),
    ],
    ...onDisk(RESTORED, 'another term'),
  },
  {
    id: 'S10g',
    what: 'an outvoted state inherits the reason of a later fault',
    patches: [src('restore/distrusted-state.ts', "distrust.earlier === 'none'", 'distrust.atMs > 0')],
    ...onDisk(RESTORED, 'earlier occurrence'),
  },
  {
    id: 'S10h',
    what: 'a node reopens a directory with another log',
    patches: [src('server/reopening.ts', 'isDeepStrictEqual(found, before)', 'isDeepStrictEqual(found, found)')],
    ...onDisk(REOPENED, 'older copy'),
  },
  {
    id: 'S10i',
    what: 'a node that reopens its state initializes an empty directory',
    patches: [src('server/reopening.ts', 'pending.set(dataDir, { ...run, attempt })', 'pending.delete(dataDir)')],
    ...onDisk(REOPENED, 'is gone'),
  },
]

// How the tests run, in three parts that follow each other: units, together with the exploration of the core with its private fields
// opened; the zoo, which hunts its bugs in processes of its own; whole clusters. The first has a worker for each core: left to itself,
// vitest keeps one core back, which is half of a small machine. Of the clusters, two files run side by side: they mostly wait, for
// elections and time-outs, and more of them would make each other's elections late.
// `npm test` has the mode `quick`. `rest` is what it leaves out, and any other mode has all.
// QUORATE_ZOO=id plants that bug into the sources first (test/system/mutation), and QUORATE_RESULTS=file notes what became of each test.
import { availableParallelism } from 'node:os'
import { argv, env as given } from 'node:process'
import { defineConfig } from 'vitest/config'
import { Results } from './scripts/ci/test-results.ts'
import { LongFirst } from './test/support/long-first.ts'
import { openPrivates } from './test/support/open-privates.ts'
import { injectBug } from './test/system/mutation/inject.ts'

const CORES = availableParallelism()
const RESULTS = given['QUORATE_RESULTS']

/**
 * Units whose files have a process each: they start others, use the whole machine, or replace what all files share. The others share their
 * processes, which spares loading the sources again. A hunt runs one file alone.
 */
const APART =
  given['QUORATE_ZOO'] === undefined
    ? [
        ...['backup/schedule', 'cli', 'server/embed', 'server/etcd', 'system/simulation', 'system/crash-sweep', 'testing'].map(
          (folder) => `test/${folder}/**/*.test.ts`,
        ),
        // They replace or look at what is once in each process.
        'test/server/http/over-tls.test.ts',
        'test/server/observability/metrics.test.ts',
        'test/storage/state-db/unmapped-files.test.ts',
        // It waits for calls that come every five seconds.
        'test/server/restore/returning-members.test.ts',
      ]
    : []

/** What a cluster has to survive before anybody commits. */
const QUICK_CLUSTERS = ['test/system/cluster/failover.test.ts', 'test/system/cluster/faults.test.ts']
/** Too slow for `npm test`. */
const SLOW_UNITS = [
  'test/backup/schedule/restore.test.ts',
  'test/cli/dev-process.test.ts',
  'test/cli/locked-command.test.ts',
  'test/server/restore/returning-members.test.ts',
  'test/system/simulation/determinism.test.ts',
]
/** Each mode has some of their cases (test/support/cases.ts). */
const SHARED_UNITS = ['test/system/simulation/seeds.test.ts', 'test/system/simulation/etcd/seeds.test.ts', 'test/system/crash-sweep/sweep.test.ts']

export default defineConfig(({ mode }) => {
  // A file that is named on the command line runs, whatever the mode.
  const isNamed = argv.some((word, at) => /^(\.\/)?test\/./.test(word) && !argv[at - 1]!.startsWith('--'))
  const [isQuick, isRest] = [mode === 'quick' && !isNamed, mode === 'rest' && !isNamed]
  const units = {
    plugins: [injectBug(), openPrivates('/src/node/')],
    test: {
      name: 'unit',
      include: ['test/**/*.test.ts'],
      exclude: ['test/system/cluster/**', 'test/raft/exploration/**', 'test/system/mutation/detection.test.ts', ...APART],
      setupFiles: ['test/support/fast-check.setup.ts'],
      isolate: false,
      maxWorkers: CORES,
      testTimeout: 60_000,
      hookTimeout: 60_000,
    },
  }
  const apart = {
    plugins: [injectBug()],
    test: {
      name: 'apart',
      include: isRest ? [...SLOW_UNITS, ...SHARED_UNITS] : APART,
      exclude: isQuick ? SLOW_UNITS : [],
      maxWorkers: CORES,
      testTimeout: 60_000,
      hookTimeout: 60_000,
      setupFiles: ['test/support/fast-check.setup.ts'],
      env: { QUORATE_TESTS: mode },
    },
  }
  const exploration = {
    plugins: [injectBug(), openPrivates('/src/raft/', '/test/raft/support/')],
    test: {
      name: 'exploration',
      include: ['test/raft/exploration/**/*.test.ts'],
      maxWorkers: CORES,
      testTimeout: 120_000,
    },
  }
  const hunts = {
    test: {
      name: 'zoo',
      include: ['test/system/mutation/detection.test.ts'],
      maxConcurrency: CORES,
      sequence: { groupOrder: 1 },
    },
  }
  const clusters = {
    test: {
      name: 'cluster',
      include: isQuick ? QUICK_CLUSTERS : ['test/system/cluster/**/*.test.ts'],
      exclude: isRest ? QUICK_CLUSTERS : [],
      maxWorkers: 2,
      // What is compiled need not be transformed.
      server: { deps: { external: [/\/dist\/.*\.js$/] } },
      sequence: { groupOrder: 2 },
      testTimeout: 240_000,
      hookTimeout: 120_000,
    },
  }
  return {
    test: {
      reporters: RESULTS === undefined ? ['default'] : ['default', new Results(RESULTS)],
      sequence: { sequencer: LongFirst },
      projects: [
        ...(isRest ? [] : [units, exploration]),
        ...(APART.length === 0 ? [] : [apart]),
        ...(isQuick ? [] : [hunts]),
        clusters,
      ],
    },
  }
})

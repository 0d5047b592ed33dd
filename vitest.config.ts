// Runs the tests in consecutive groups: unit tests and simulations, mutation tests, and real clusters. Unit tests use
// every core, because vitest's default of one fewer would halve a small machine. Cluster tests mostly wait, but only two
// files run at a time, so that they do not delay each other's elections.
//
// The mode `quick` is `npm test`, `rest` is its complement, `core` is `npm run test:core`, and any other mode runs
// everything. QUORATE_MUTATION=id injects that bug into the sources, and QUORATE_RESULTS=file records the result of
// each test.
import { globSync } from 'tinyglobby'
import { availableParallelism } from 'node:os'
import { argv, env as given } from 'node:process'
import { defineConfig } from 'vitest/config'
import { Results } from './scripts/ci/test-results.ts'
import { WAIT_MS } from './test/support/deadline.ts'
import { LongFirst } from './test/support/long-first.ts'
import { openPrivates } from './test/support/open-privates.ts'
import { injectBug } from './test/system/mutation/inject.ts'

const CORES = availableParallelism()
/** Timeouts only detect hangs, so they are generous enough for a slow, busy machine. */
const COMMON = {
  testTimeout: 240_000,
  hookTimeout: 120_000,
  expect: { poll: { timeout: WAIT_MS } },
  // Transformed modules are kept in node_modules for later runs, such as those of the mutations.
  experimental: { fsModuleCache: true },
}
/** .ci/run gives these projects only the CPU time that the cluster tests leave idle. */
const LOW_PRIORITY = { ...COMMON, testTimeout: 1_200_000, hookTimeout: 1_200_000 }
const find = (patterns: string[], ignore: string[] = []): string[] =>
  globSync(patterns, { cwd: import.meta.dirname, ignore })
const SETUP = [
  'test/support/after-file.setup.ts',
  'test/support/fast-check.setup.ts',
  'test/support/strict-budget.setup.ts',
]
const RESULTS = given['QUORATE_RESULTS']
const RESULTS_LABEL = given['QUORATE_RESULTS_LABEL']

const under = (...directories: string[]): string[] => directories.map((directory) => `test/${directory}/**/*.test.ts`)
/** Tags precede `.test.ts`, as in `misuse.isolated.quick.test.ts`. */
const tagged = (tag: 'quick' | 'slow' | 'isolated'): string => `test/**/*.${tag}.{*.,}test.ts`

/** `npm test` runs the core, and the code that runs only after a fault or under overload. Tags mark the exceptions. */
const QUICK = find(
  [
    ...under('api', 'conventions', 'kv', 'lib', 'node', 'raft', 'stores', 'storage/wal', 'transport'),
    ...under('server/budget', 'server/config', 'scripts/docs'),
    'test/storage/*.test.ts',
    'test/storage/state-db/{opening,distrust,distrust-codec,verify}.test.ts',
    'test/server/{reopening,restart-policy}.test.ts',
    'test/system/mutation/patches.test.ts',
    tagged('quick'),
  ],
  [...under('raft/exploration'), tagged('slow')],
)
/** `quick` and `rest` each run some of the cases in these files (test/support/cases.ts). */
const SPLIT = find(['test/system/simulation/{,etcd/}seeds.test.ts'])

/** A mutation run executes a single file, in the project `unit`. */
const unlessMutated = (patterns: string[]): string[] => (given['QUORATE_MUTATION'] === undefined ? patterns : [])
/** The core runs on simulated time or waits without a deadline, so the machine's load cannot affect its tests. */
const CORE = unlessMutated(under('api', 'kv', 'lib', 'node', 'raft', 'storage'))
const SIMULATED = unlessMutated(
  under('system/crash-sweep', 'system/linearizability', 'system/recovery', 'system/restore', 'system/simulation'),
)
/**
 * Unit test files that get their own process, because they replace globals or modules. The others share processes,
 * which avoids reloading the sources.
 */
const ISOLATED = unlessMutated([
  ...under('backup/schedule', 'server/embed', 'stores/scripted', 'testing'),
  tagged('isolated'),
])
const ISOLATED_CORE = find(CORE, find(CORE, ISOLATED))
/** Other projects run these. */
const SEPARATE = ['test/system/cluster/**', 'test/raft/exploration/**', 'test/system/mutation/detection.test.ts']

/** These start a dozen processes each, so they run after the other cluster tests, and each campaign runs alone. */
const STORES = 'test/system/cluster/store*.test.ts'
const CAMPAIGNS = 'test/system/cluster/store*-campaign.test.ts'

/** `npm run test:core` adds the other tests of the replicated store, and those that it needs on real processes. */
const STORE_TESTS = find([
  ...CORE,
  ...SIMULATED,
  'test/system/cluster/{durability,exactly-once,upgrade-from-later}.test.ts',
])

function isSelected(file: string, mode: string): boolean {
  if (SPLIT.includes(file)) return true
  if (QUICK.includes(file)) return mode !== 'rest'
  return mode === 'core' ? STORE_TESTS.includes(file) : mode !== 'quick'
}

export default defineConfig(({ mode }) => {
  // A file that is named on the command line runs in every mode.
  const isNamed = argv.some((word, at) => /^(\.\/)?test\/./.test(word) && !argv[at - 1]!.startsWith('--'))
  const select = (include: string[], exclude: string[] = []) => ({
    include: find(include, exclude).filter((file) => isNamed || isSelected(file, mode)),
  })
  const shared = (name: string, files: { include: string[] }, options: typeof COMMON) => ({
    plugins: [injectBug(), openPrivates('/src/node/')],
    test: { name, ...files, setupFiles: SETUP, isolate: false, maxWorkers: CORES, ...options },
  })
  const isolated = (name: string, files: { include: string[] }, options: typeof COMMON) => ({
    plugins: [injectBug(), openPrivates('/src/testing/cluster.ts')],
    test: { name, ...files, maxWorkers: CORES, ...options, setupFiles: SETUP, env: { QUORATE_TESTS: mode } },
  })
  const exploration = {
    plugins: [injectBug(), openPrivates('/src/raft/', '/test/raft/support/')],
    test: {
      name: 'exploration',
      ...select(under('raft/exploration')),
      maxWorkers: CORES,
      ...LOW_PRIORITY,
    },
  }
  const mutations = {
    test: {
      name: 'mutation',
      ...select(['test/system/mutation/detection.test.ts']),
      maxConcurrency: CORES,
      sequence: { groupOrder: 1 },
      ...LOW_PRIORITY,
    },
  }
  const withProcesses = (name: string, groupOrder: number, maxWorkers: number, files: { include: string[] }) => ({
    test: {
      name,
      ...files,
      maxWorkers,
      // Built files need no transformation.
      server: { deps: { external: [/\/dist\/.*\.js$/] } },
      sequence: { groupOrder },
      env: { QUORATE_TESTS: mode },
      ...COMMON,
    },
  })
  const clusters = [
    withProcesses('cluster', 2, 2, select(under('system/cluster'), [STORES])),
    withProcesses('stores', 3, 2, select([STORES], [CAMPAIGNS])),
    withProcesses('campaigns', 4, 1, select([CAMPAIGNS])),
  ]
  return {
    test: {
      reporters: RESULTS === undefined ? ['default'] : ['default', new Results(RESULTS, RESULTS_LABEL)],
      sequence: { sequencer: LongFirst },
      coverage: { include: ['src/{raft,kv,node,storage}/**/*.ts'], reporter: ['text', 'html'], reportOnFailure: true },
      projects: [
        shared('unit', select(['test/**/*.test.ts'], [...SEPARATE, ...ISOLATED, ...SIMULATED, ...CORE]), COMMON),
        shared('core', select(CORE, [...SEPARATE, ...ISOLATED]), LOW_PRIORITY),
        exploration,
        isolated('isolated', select(ISOLATED, [...SIMULATED, ...CORE]), COMMON),
        isolated('simulation', select([...SIMULATED, ...ISOLATED_CORE]), LOW_PRIORITY),
        mutations,
        ...clusters,
      ].filter((project) => project.test.include.length > 0),
    },
  }
})

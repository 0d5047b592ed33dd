// Decides which test files run in each mode of vitest. test/README.md explains the scheme.
import { fileURLToPath } from 'node:url'
import { globSync } from 'tinyglobby'
import { rotating, runsAllCases } from './cases.ts'

export const find = (patterns: readonly string[], ignore: readonly string[] = []): string[] =>
  globSync(patterns, { cwd: fileURLToPath(new URL('../..', import.meta.url)), ignore }).sort()

export const under = (...directories: string[]): string[] =>
  directories.map((directory) => `test/${directory}/**/*.test.ts`)

/** Tags precede `.test.ts`, as in `NAME.isolated.quick.test.ts`. */
export const tagged = (tag: 'quick' | 'slow' | 'weekly' | 'isolated'): string => `test/**/*.${tag}.{*.,}test.ts`

/** `npm test` runs the core, and the code that runs only after a fault or under overload. Tags mark the exceptions. */
const QUICK = find(
  [
    ...under('api', 'conventions', 'kv', 'lib', 'node', 'raft', 'stores', 'storage/wal', 'transport'),
    ...under('server/budget', 'server/callers', 'server/config', 'scripts/docs', 'scripts/mutate'),
    'test/storage/*.test.ts',
    'test/storage/state-db/distrust-codec.test.ts',
    'test/server/restart-policy.test.ts',
    'test/system/mutation/patches.test.ts',
    tagged('quick'),
  ],
  [...under('raft/exploration'), tagged('slow'), tagged('weekly')],
)

/** The cluster tests that every commit must pass. The others rotate. */
export const ESSENTIAL_CLUSTER_TESTS = [
  ['durability', 'power-failures', 'exactly-once'],
  ['accounts', 'store-security'],
  ['upgrade*', 'store-upgrade'],
  ['docs', 'examples', 'install', 'generated-clients/typescript'],
].flatMap((names) => names.map((name) => `test/system/cluster/${name}.test.ts`))

/** Returns the files of a mode. Weekly files belong to none, and run only if the command line asks for them. */
export function filesOf(mode: string): readonly string[] {
  const all = find(['test/**/*.test.ts'], [tagged('weekly')])
  if (runsAllCases(mode)) return all
  if (mode === 'quick') return QUICK
  const others = find(under('system/cluster'), [...ESSENTIAL_CLUSTER_TESTS, tagged('quick'), tagged('weekly')])
  return [...all.filter((file) => !QUICK.includes(file) && !others.includes(file)), ...rotating(others, 0, mode)]
}

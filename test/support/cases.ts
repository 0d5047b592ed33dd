// Selects the cases of a long suite. `npm run test:all` runs all of them.
import { env } from 'node:process'

/** QUORATE_SHARD=2/3 selects the second third of the cases. .ci/run chooses the shard by the commit hash. */
export function shardOf<T>(cases: readonly T[], shard = env['QUORATE_SHARD'] ?? '1/1'): T[] {
  const [part = 0, parts = 0] = shard.split('/').map(Number)
  if (!(part >= 1 && part <= parts)) throw new Error(`QUORATE_SHARD must be a fraction such as 2/3, not ${shard}`)
  return cases.filter((_, at) => at % parts === part - 1)
}

/** `npm test` runs the quick cases, and .ci/run then runs the remaining ones. */
export function isWanted(isQuick: boolean, mode = env['QUORATE_TESTS']): boolean {
  if (mode === 'quick') return isQuick
  return mode !== 'rest' || !isQuick
}

// Selects the cases of a long suite by vitest's mode: `quick` for `npm test`, and `share-1` to `share-4` for what
// .ci/run adds to that. Any other mode runs all cases.
import { env } from 'node:process'

const SHARES = 4

/** False in `npm test` and in an ordinary run of .ci/run. */
export const runsAllCases = (mode = env['TEST_MODE'] ?? ''): boolean => !/^(?:quick|share-\d+)$/.test(mode)

/** `npm test` runs the first `quick` cases. Each of the others belongs to one share. */
export function rotating<T>(cases: readonly T[], quick = 0, mode = env['TEST_MODE'] ?? ''): readonly T[] {
  if (runsAllCases(mode)) return cases
  if (mode === 'quick') return cases.slice(0, Math.max(1, quick))
  const share = Number(mode.slice('share-'.length))
  if (share < 1 || share > SHARES) throw new Error(`the mode must be from share-1 to share-${SHARES}, not ${mode}`)
  return cases.slice(quick).filter((_, at) => at % SHARES === share - 1)
}

// Selects the cases of a long suite by vitest's mode: `quick` for `npm test`, and `share-1` to `share-4` for what
// .ci/run adds to that. Any other mode runs all cases.
import { env } from 'node:process'

const SHARES = 4

/** False in `npm test` and in an ordinary run of .ci/run. */
export const runsAllCases = (mode = env['TEST_MODE'] ?? ''): boolean => !/^(?:quick|share-\d+)$/.test(mode)

/** Every share runs the first `fixed` cases, and each other case belongs to one. `npm test -- FILE` runs the first. */
export function rotating<T>(cases: readonly T[], fixed = 0, mode = env['TEST_MODE'] ?? ''): readonly T[] {
  if (runsAllCases(mode)) return cases
  if (mode === 'quick') return cases.slice(0, 1)
  const share = Number(mode.slice('share-'.length))
  if (share < 1 || share > SHARES) throw new Error(`the mode must be from share-1 to share-${SHARES}, not ${mode}`)
  return cases.filter((_, at) => at < fixed || (at - fixed) % SHARES === share - 1)
}

// Counts the keys of a range, for views and for apply. A count holds the names of only one step at a time.
//
// Both functions stop scanning once they have found `keysMax` keys. A result of `keysMax` or more is therefore a lower
// bound, and a smaller one is exact.
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { CountedRange } from '../../../kv/types.ts'
import type { CountScan } from './key-counts.ts'
import type { OpenViews } from './open-views.ts'

/**
 * Scans the first keys of `rest`. Returns the number that exist, and the last key scanned unless there was none. Until
 * then, each step continues where the previous one ended.
 */
export type CountStep = (rest: KeyRange) => Promise<{ readonly found: number; readonly last: KeyString | undefined }>

/**
 * Scans only the parts of the range that have no cached count, and caches theirs. `step` must read the committed state
 * as of the time of this call.
 */
export async function cachedCount(
  { counts, shadowed }: OpenViews,
  { range, keysMax }: CountedRange,
  step: CountStep,
): Promise<number> {
  const { known, gaps } = counts.of(range)
  const countScan = counts.countScan()
  const checkedStep: CountStep = async (rest) => {
    const result = await step(rest)
    // The step may have missed recreated keys, so its result must not be cached.
    if (shadowed.isFull) countScan.end()
    return result
  }
  try {
    let count = known
    for (const gap of gaps)
      count += await scannedCount({ range: gap, keysMax: keysMax - count }, checkedStep, countScan)
    return count
  } finally {
    countScan.end()
  }
}

/** Scans the whole range, and reports its progress to `countScan`. */
export async function scannedCount(
  { range, keysMax }: CountedRange,
  step: CountStep,
  countScan?: CountScan,
): Promise<number> {
  let { from } = range
  let count = 0
  countScan?.begin(from)
  while (count < keysMax) {
    const { found, last } = await step({ from, to: range.to })
    if (last === undefined) {
      countScan?.finish(range.to)
      break
    }
    countScan?.pass(last, found)
    from = `${last}\0`
    count += found
  }
  return count
}

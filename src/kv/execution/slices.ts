// Commands that read or change tens of thousands of keys run in slices, so that the node can respond to its peers in
// between. Their changes become visible only at the end of the entry. If the node crashes between slices, it applies
// the entry again from the beginning.
import type { StepRequest } from '../types.ts'

/** A resumable command. It yields the prefetch or pause that it needs next, and returns its result. */
export type Steps<T> = Generator<StepRequest, T, void>

/** A slice takes 10 to 20 ms, which is less than any sensible heartbeat interval. */
export const KEYS_PER_SLICE = 1_000
/** A transaction keeps this many bytes of the names in its ranges. Like the size of a slice, it affects no result. */
export const KEPT_NAME_BYTES_MAX = 4 * 1_048_576

/** Runs all steps without pausing. Use it only for small commands whose reads have been prefetched. */
export function runToCompletion<T>(steps: Generator<unknown, T, void>): T {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

// Notices that a node that has been fast is suddenly silent, about as early as the other nodes do. The next attempt is
// then already waiting at a follower when the election ends. timing.ts decides whether and when this applies.
//
// A request that is not prompt may be slow for a good reason: it reads a large range, or waits for its turn. It counts
// as silent only if its node also fails to pass a health check in time. Concurrent requests share that check.
import type { Attempt } from './attempt.ts'
import type { CallContext } from './call-context.ts'
import type { ClientRequest } from './requests.ts'
import { graceMs, SURVEY_MS } from './timing.ts'

/** Calls `onSilent` at most once, if the attempt has been silent for `waitMs` and `survey` has returned false. */
export function whenSilent(
  { clock, endpoints }: CallContext,
  attempt: Attempt,
  { isPrompt = false }: ClientRequest<unknown>,
  waitMs: number,
  survey: () => boolean,
  onSilent: () => void,
): { cancel(): void } {
  const { endpoint, heardAtMs: startedMs } = attempt
  let timer: { cancel(): void }
  const ifSilentAfter = (delayMs: number, next: () => void): void => {
    const setAtMs = clock.now()
    timer = clock.after(delayMs, () => {
      if (!isPrompt && endpoint.checkedAtMs > startedMs) return
      // A busy process may not have read the response yet.
      const isLate = graceMs(clock.now() - setAtMs - delayMs) > 0
      if (isLate || attempt.heardAtMs > setAtMs) ifSilentAfter(waitMs, next)
      else next()
    })
  }
  const leave = (): void => (survey() ? ifSilentAfter(SURVEY_MS, leave) : onSilent())
  const check = (): void => {
    endpoints.onCheckDue?.(endpoint)
    ifSilentAfter(waitMs / 2, leave)
  }
  ifSilentAfter(waitMs, isPrompt ? leave : check)
  return { cancel: () => timer.cancel() }
}

// A write that cannot be retried has no hedge. But while it waits for a connection, it can still go to any node. It is
// withdrawn if a new call would now avoid its node. The transport then confirms that nothing was sent, as for any other
// cancellation, so a write that may have been sent is never sent again.
//
// The writes that have been sent reveal nothing about a silent node until they time out. Those that wait therefore ask
// for a health check after one interval without a response from the node, and suspect the node after another.
// A handshake with a distant node is silent too, and would take as long elsewhere, so it gets at least `handshakeMs`.
import type { Attempt } from './attempt.ts'
import type { CallContext } from './call-context.ts'

/** Calls `onAvoided` after each interval at whose end the attempt has no connection, and another endpoint is better. */
export function whileUnsent(
  { clock, endpoints }: CallContext,
  attempt: Attempt,
  { intervalMs, handshakeMs }: { readonly intervalMs: number; readonly handshakeMs: number },
  onAvoided: () => void,
): { cancel(): void } {
  const { endpoint } = attempt
  let notedAtMs = endpoint.notedAtMs
  let silentIntervals = 0
  const inspect = (): void => {
    timer = clock.after(intervalMs, inspect)
    // This is also assumed until the transport has loaded, so the inspections continue.
    if (attempt.hasConnected) return
    silentIntervals = endpoint.notedAtMs === notedAtMs ? silentIntervals + 1 : 0
    notedAtMs = endpoint.notedAtMs
    if (silentIntervals === 1) endpoints.onCheckDue?.(endpoint)
    if (silentIntervals >= 2 && (attempt.isQueued || attempt.ageMs >= handshakeMs)) endpoints.suspect(endpoint)
    if (endpoints.hasBetterThan(endpoint)) onAvoided()
  }
  let timer = clock.after(intervalMs, inspect)
  return { cancel: () => timer.cancel() }
}

// Waits until the other members have applied a permission change, because they authorize stale reads from their local
// state.
import { sleep } from '../../lib/timers.ts'
import type { LogIndex, NodeId } from '../../raft/index.ts'
import { parseStateDigests } from '../integrity/state-digests.ts'
import type { Clock, PeerTransport } from '../ports.ts'

/**
 * A member that does not confirm within this time is assumed to be partitioned. It stops serving stale reads after a
 * few seconds.
 */
const TIMEOUT_MS = 2_000
const RETRY_MS = 10

/** Resolves when every connected member has applied `index`, or after the timeout. Never rejects. */
export async function awaitPropagation(
  index: LogIndex,
  others: readonly NodeId[],
  { clock, transport }: { readonly clock: Clock; readonly transport: Pick<PeerTransport, 'control' | 'hello'> },
): Promise<void> {
  const untilMs = clock.now() + TIMEOUT_MS
  const follow = async (member: NodeId): Promise<void> => {
    for (let leftMs = TIMEOUT_MS; leftMs > 0; leftMs = untilMs - clock.now()) {
      if (transport.hello(member) === undefined) return
      const sums = parseStateDigests(await transport.control(member, 'state-sums', {}, leftMs).catch(() => undefined))
      if (sums === undefined || sums.isWaiting || sums.configuration[0] >= index) return
      await sleep(clock, RETRY_MS)
    }
  }
  await Promise.all(others.map(follow))
}

// Guesses which lock the holder of another one is waiting for. The state knows only the `owner` of each queue entry,
// which names a process, and one process can have many unrelated callers.
//
// A process is reported only if it looks like a single job that is stuck: it holds a few locks, and after taking them
// it joined one more queue, in which it has waited for a long time. A busy client has further waiters or newer locks.
import type { LiveQueueEntry } from '../../kv/types.ts'

const LONG_WAIT_MS = 10_000
const HELD_MAX = 3

/** The TypeScript client appends a random id to each owner. */
const processOf = ({ owner, lease }: LiveQueueEntry): string =>
  `${lease.account} ${owner.replace(/\/[0-9a-f]{16}$/, '')}`

/** Returns the awaited queue entries by the tokens of the holders. Elections are left out, because they last. */
export function possibleChains(
  queues: readonly (readonly LiveQueueEntry[])[],
  waitedMs: (entry: LiveQueueEntry) => number,
): ReadonlyMap<number, LiveQueueEntry> {
  const locks = queues.filter(([holder]) => holder!.kind === 'lock')
  /** Null for a process with several waiters. */
  const waits = new Map<string, LiveQueueEntry | null>()
  for (const waiter of locks.flatMap((queue) => queue.slice(1)))
    waits.set(processOf(waiter), waits.has(processOf(waiter)) ? null : waiter)
  for (const [client, waiter] of waits)
    if (waiter === null || waiter.owner === '' || waitedMs(waiter) < LONG_WAIT_MS) waits.delete(client)
  const held = new Map([...waits.keys()].map((client) => [client, [] as number[]]))
  if (held.size > 0) for (const [holder] of locks) held.get(processOf(holder!))?.push(holder!.token)
  return new Map(
    [...held].flatMap(([client, tokens]) => {
      const waiter = waits.get(client)!
      const isStuck = tokens.length <= HELD_MAX && tokens.every((token) => token < waiter.token)
      return isStuck ? tokens.map((token) => [token, waiter] as const) : []
    }),
  )
}

// The queue that implements semaphores and read-write locks. Each client creates a leased key under a common prefix,
// and the keys are ordered by creation revision. A client watches the prefix and uses the keys ahead of its own to
// decide when it may proceed.
import type { ClientCore } from '../core.ts'
import { follow } from '../watches/change-feed.ts'
import type { Lease } from './lease.ts'
import { grant } from './lease-renewal.ts'
import { waitInQueue, type WaiterEntry } from './waiter.ts'
import { hasCode, retryTransient, type Supervisor } from '../connection/supervisor.ts'
import { putCommand } from '../options/commands.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { CallOptions, RecoveryOptions } from '../options/options.ts'

export interface LineOptions extends RecoveryOptions {
  /**
   * TTL in milliseconds. The permit or queue position is lost if the client cannot renew it within this time. Default:
   * 15,000.
   */
  readonly ttlMs?: number | undefined
  /**
   * If set, the call rejects if it cannot join the queue within this time. To limit the whole wait, pass
   * a `signal` such as `AbortSignal.timeout(10_000)`.
   */
  readonly timeoutMs?: number | undefined
}

/** An acquired permit or lock. The client keeps it alive until `release` is called. */
export class Hold {
  readonly #lease: Lease

  constructor(lease: Lease) {
    this.#lease = lease
  }

  /**
   * This signal is aborted after `release`, or when the permit or lock may have been lost. It is aborted before another
   * client can take over. Stop the protected work when this happens.
   */
  get signal(): AbortSignal {
    return this.#lease.signal
  }

  /** Releases the permit or lock. Succeeds if it was already lost, but can reject during an outage. */
  async release(options: CallOptions = {}): Promise<void> {
    await this.#lease.revoke(options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}

/** Decides whether a client may proceed, given the keys ahead of its own in queue order. */
export type MayProceed = (before: readonly string[]) => boolean

/**
 * Matches a waiter's key after the prefix. Applications may store other keys under the same prefix, such as the jobs
 * that a semaphore named `jobs` protects.
 */
const WAITER_KEY = /^(?:permit|read|write)\/[0-9a-f]{16}$/

interface KeyQueue {
  readonly prefix: string
  readonly kind: string
  readonly mayProceed: MayProceed
}

/** Creates a key under `prefix` and waits until `mayProceed` returns true. */
export async function acquireHold(core: ClientCore, queue: KeyQueue, options: LineOptions): Promise<Hold> {
  checkOptions(options, ALLOWED.line)
  const keyOf = ({ id }: WaiterEntry): string => `${queue.prefix}${queue.kind}/${id}`
  const join = async ({ timeoutMs, signal }: Supervisor, entry: WaiterEntry): Promise<undefined> => {
    const put = putCommand(keyOf(entry), '', { lease: entry.id })
    await grant(core, entry, { timeoutMs, signal })
    // The write needs no session, because a retry does not change the key's position and the key cannot outlive the
    // lease. If the lease has already expired, `awaitTurn` finds no key.
    await core.write(put, { name: 'put', isRepeatable: true, timeoutMs, signal }).catch((error: unknown) => {
      if (!hasCode(error, 'LEASE_NOT_FOUND')) throw error
    })
  }
  const awaitTurn = async (supervisor: Supervisor, entry: WaiterEntry): Promise<true | undefined> =>
    (await watchQueue(core, supervisor, queue, keyOf(entry))) || undefined
  const protocol = {
    name: 'acquire',
    subject: `the wait under ${JSON.stringify(queue.prefix)}`,
    join,
    awaitTurn,
    endsIfRemoved: true,
  }
  const { lease } = await waitInQueue(core, protocol, { ...options, limitsJoin: options.timeoutMs !== undefined })
  return new Hold(lease)
}

/** Resolves with true when the client may proceed, or with false if its key does not exist. */
async function watchQueue(core: ClientCore, supervisor: Supervisor, queue: KeyQueue, key: string): Promise<boolean> {
  const { prefix, mayProceed } = queue
  /** Maps each waiter's key to its creation revision. */
  const waiters = new Map<string, number>()
  await follow(
    core,
    supervisor,
    { prefix, policy: retryTransient },
    {
      restart: () => waiters.clear(),
      apply: (event, isComplete) => {
        if (event.kind === 'delete') waiters.delete(event.keyText)
        else if (event.kind === 'put' && WAITER_KEY.test(event.keyText.slice(prefix.length)))
          waiters.set(event.keyText, event.entry.createRevision)
        // The revision that deletes the predecessor's key may delete this client's key, too.
        if (!isComplete) return false
        const mine = waiters.get(key)
        if (mine === undefined) return true
        const before = [...waiters].filter(([, revision]) => revision < mine).sort(([, a], [, b]) => a - b)
        return mayProceed(before.map(([other]) => other))
      },
    },
  )
  return waiters.has(key)
}

// The queue that implements semaphores and read-write locks. Each client creates a leased key under a common prefix,
// and the keys are ordered by creation revision. A client watches the prefix and uses the keys ahead of its own to
// decide when it may proceed.
import { ClientError } from '../values/client-error.ts'
import { putCommand } from '../values/commands.ts'
import type { ClientCore } from '../core.ts'
import { grantLease } from '../features/lease.ts'
import type { Lease } from '../features/lease.ts'
import { LOCK_TTL_MS_DEFAULT } from '../features/lock.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { CallOptions } from '../values/options.ts'
import { Watcher } from '../features/watch.ts'

export interface LineOptions extends CallOptions {
  /**
   * TTL in milliseconds. The permit or queue position is lost if the client cannot renew it within this time. Default:
   * 15,000.
   */
  readonly ttlMs?: number | undefined
  /**
   * Timeout for each request. To limit the wait in the queue, pass a `signal` such as `AbortSignal.timeout(10_000)`.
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

  /** Releases the permit or lock. Succeeds even if it was already lost. */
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

/** Creates a key under `prefix` and waits until `mayProceed` returns true. */
export async function waitInQueue(
  core: ClientCore,
  waiter: { readonly prefix: string; readonly kind: string; readonly mayProceed: MayProceed },
  options: LineOptions,
): Promise<Hold> {
  checkOptions(options, ALLOWED.line)
  const { ttlMs = LOCK_TTL_MS_DEFAULT, timeoutMs, signal } = options
  const lease = await grantLease(core, { ttlMs, timeoutMs, signal })
  try {
    const key = `${waiter.prefix}${waiter.kind}/${lease.id}`
    // The write needs no session, because a retry does not change the key's position and the key cannot outlive the
    // lease.
    await core.write(putCommand(key, '', { lease: lease.id }), { name: 'put', isRepeatable: true, timeoutMs, signal })
    await waitForTurn(core, { ...waiter, key, lease }, options)
    return new Hold(lease)
  } catch (error) {
    // The caller gets no Hold to release, so clean up here. If revoking fails, the lease expires.
    await lease.revoke({ timeoutMs }).catch(() => lease.abandon('the client left the queue'))
    throw error
  }
}

interface Waiter {
  readonly prefix: string
  readonly key: string
  readonly mayProceed: MayProceed
}

async function waitForTurn(core: ClientCore, waiter: Waiter & { lease: Lease }, options: LineOptions): Promise<void> {
  const { lease } = waiter
  const controller = new AbortController()
  const { abortListeners } = core.context
  const stop = (): void => controller.abort()
  const unlisten = [lease.signal, options.signal].map((signal) => signal && abortListeners.add(signal, stop))
  if (options.signal?.aborted === true || lease.signal.aborted) stop()
  try {
    while (!(await watchQueue(core, waiter, { timeoutMs: options.timeoutMs, signal: controller.signal })));
  } catch (error) {
    if (!lease.signal.aborted || options.signal?.aborted === true) throw error
    throw lostPosition(lease.signal.reason)
  } finally {
    for (const end of unlisten) end?.()
  }
}

/**
 * Resolves with true when the client may proceed, or with false if the watch was compacted and the queue must be listed
 * again.
 */
async function watchQueue(
  core: ClientCore,
  { prefix, key, mayProceed }: Waiter,
  options: CallOptions,
): Promise<boolean> {
  /** Maps each waiter's key to its creation revision. */
  const queue = new Map<string, number>()
  let isComplete = false
  try {
    const watcher = new Watcher(core, { prefix, initial: true, ...options })
    for await (const event of watcher.untilClosed) {
      if (event.kind === 'sync') isComplete = true
      else {
        const name = String(event.key)
        if (event.kind === 'delete') queue.delete(name)
        else if (WAITER_KEY.test(name.slice(prefix.length))) queue.set(name, event.entry.createRevision)
      }
      // The revision that deletes the predecessor's key may delete this client's key, too.
      if (!isComplete || (watcher.revision ?? 0) < event.revision) continue
      const mine = queue.get(key)
      // The key was deleted, although the lease may still exist.
      if (mine === undefined) throw lostPosition(undefined)
      const before = [...queue].filter(([, revision]) => revision < mine).sort(([, a], [, b]) => a - b)
      if (mayProceed(before.map(([other]) => other))) return true
    }
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'COMPACTED') throw error
  }
  return false
}

const lostPosition = (cause: unknown): ClientError =>
  new ClientError(
    'LEASE_NOT_FOUND',
    'the queue position was lost while waiting, because its lease expired or its key was deleted',
    {
      outcome: 'not-applied',
      retryable: true,
      cause,
    },
  )

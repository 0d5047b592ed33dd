// The queue behind semaphores and read-write locks: one key with a lease for each client, below a common prefix, ordered by creation revision.
// Every client watches the prefix, and decides from the keys before its own whether it may proceed.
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
  /** Time to live: the place is lost if the client cannot keep it alive for this long. Milliseconds. Default 15,000. */
  readonly ttlMs?: number | undefined
  /** Time limit of each single request. Only `signal` limits the wait in the queue, for example `AbortSignal.timeout(10_000)`. */
  readonly timeoutMs?: number | undefined
}

/** An acquired permit or lock. The client keeps it alive until `release`. */
export class Hold {
  readonly #lease: Lease

  constructor(lease: Lease) {
    this.#lease = lease
  }

  /** Fires when the hold may be lost, before another client can take its place, and after `release`. Stop the protected work then. */
  get signal(): AbortSignal {
    return this.#lease.signal
  }

  /** Releases it. Succeeds also if it is already lost. */
  async release(options: CallOptions = {}): Promise<void> {
    await this.#lease.revoke(options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release()
  }
}

/** Decides whether a client may proceed. `before`: the keys before its own, the earliest first. */
export type Turn = (before: readonly string[]) => boolean

/** What follows the prefix in the key of a place. Programs may keep other keys there: the jobs that a semaphore `jobs` is for. */
const PLACE = /^(?:permit|read|write)\/[0-9a-f]{16}$/

/** Creates a key below `prefix` and waits until `isTurn` holds. */
export async function standInLine(
  core: ClientCore,
  place: { readonly prefix: string; readonly kind: string; readonly isTurn: Turn },
  options: LineOptions,
): Promise<Hold> {
  checkOptions(options, ALLOWED.line)
  const { ttlMs = LOCK_TTL_MS_DEFAULT, timeoutMs, signal } = options
  const lease = await grantLease(core, { ttlMs, timeoutMs, signal })
  try {
    const key = `${place.prefix}${place.kind}/${lease.id}`
    // A retry keeps the key's position and cannot outlive the lease, so the write needs no session.
    await core.write(putCommand(key, '', { lease: lease.id }), { name: 'put', isRepeatable: true, timeoutMs, signal })
    await waitForTurn(core, { ...place, key, lease }, options)
    return new Hold(lease)
  } catch (error) {
    // The caller gets no Hold to release. If the revocation fails, the lease expires.
    await lease.revoke({ timeoutMs }).catch(() => lease.abandon('its queue was left'))
    throw error
  }
}

interface Place {
  readonly prefix: string
  readonly key: string
  readonly isTurn: Turn
}

async function waitForTurn(core: ClientCore, place: Place & { lease: Lease }, options: LineOptions): Promise<void> {
  const { lease } = place
  const controller = new AbortController()
  const { abortListeners } = core.context
  const stop = (): void => controller.abort()
  const unlisten = [lease.signal, options.signal].map((signal) => signal && abortListeners.add(signal, stop))
  if (options.signal?.aborted === true || lease.signal.aborted) stop()
  try {
    while (!(await watchLine(core, place, { timeoutMs: options.timeoutMs, signal: controller.signal })));
  } catch (error) {
    if (!lease.signal.aborted || options.signal?.aborted === true) throw error
    throw lostPlace(lease.signal.reason)
  } finally {
    for (const end of unlisten) end?.()
  }
}

/** Resolves with true at the turn, and with false if the line must be read again: its next changes have been compacted. */
async function watchLine(core: ClientCore, { prefix, key, isTurn }: Place, options: CallOptions): Promise<boolean> {
  /** From the key of each place to its creation revision. */
  const line = new Map<string, number>()
  let isComplete = false
  try {
    const watcher = new Watcher(core, { prefix, initial: true, ...options })
    for await (const event of watcher.untilClosed) {
      if (event.kind === 'sync') isComplete = true
      else {
        const name = String(event.key)
        if (event.kind === 'delete') line.delete(name)
        else if (PLACE.test(name.slice(prefix.length))) line.set(name, event.entry.createRevision)
      }
      // The revision that deletes the predecessor's key may delete this client's key, too.
      if (!isComplete || (watcher.revision ?? 0) < event.revision) continue
      const mine = line.get(key)
      // The lease may live on: somebody has deleted the key.
      if (mine === undefined) throw lostPlace(undefined)
      const before = [...line].filter(([, revision]) => revision < mine).sort(([, a], [, b]) => a - b)
      if (isTurn(before.map(([other]) => other))) return true
    }
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'COMPACTED') throw error
  }
  return false
}

const lostPlace = (cause: unknown): ClientError =>
  new ClientError('LEASE_NOT_FOUND', 'the place in the queue was lost while waiting', {
    outcome: 'not-applied',
    retryable: true,
    cause,
  })

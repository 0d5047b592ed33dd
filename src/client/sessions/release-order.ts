// Keeps an unlock or a revocation behind the client's earlier writes under that fence or lease. A node cannot order
// them, because those writes may still be queued in the client, or on their way to another node.
import type { ClientCommand, LeaseId } from '../../api/commands.ts'
import type { CallHost, WriteCallOptions } from '../connection/call-host.ts'
import { ClientError } from '../errors/client-error.ts'
import { waitFor } from './write-order.ts'

/** A fencing token or a lease. */
type Protection = number | LeaseId

interface ReleaseHost extends CallHost {
  finishBeforeClosing(work: Promise<unknown>): void
}

export class ReleaseOrder {
  readonly #host: ReleaseHost
  /** No set is empty. */
  readonly #pending = new Map<Protection, Set<Promise<unknown>>>()
  readonly #tokens = new WeakMap<object, number>()

  constructor(host: ReleaseHost) {
    this.#host = host
  }

  /** Records that a lease holds a lock, so that writes with this fencing token depend on it. */
  setToken(lease: object, token: number): void {
    this.#tokens.set(lease, token)
  }

  /** Tracks a write until it settles, and returns it. */
  track<T>(write: Promise<T>, protections: readonly (Protection | undefined)[]): Promise<T> {
    for (const protection of new Set(protections)) {
      if (protection === undefined) continue
      const writes = this.#pending.get(protection) ?? new Set()
      this.#pending.set(protection, writes.add(write))
      const forget = (): void => {
        writes.delete(write)
        if (writes.size === 0) this.#pending.delete(protection)
      }
      write.then(forget, forget)
    }
    return write
  }

  /** Resolves when the writes that the command must not overtake have settled. Undefined if there are none. */
  before(command: ClientCommand): Promise<unknown> | undefined {
    if (command.op !== 'unlock' && command.op !== 'lease-revoke') return undefined
    return this.#settled([command.op === 'unlock' ? command.token : command.lease])
  }

  /** Resolves when the writes that depend on the lease or its lock have settled. Undefined if there are none. */
  under(lease: { readonly id: LeaseId }): Promise<unknown> | undefined {
    return this.#settled([lease.id, this.#tokens.get(lease)])
  }

  /** Calls `release` after `writes`. It does so even if the caller has timed out, or others would wait for the TTL. */
  async after<T>(writes: Promise<unknown>, options: WriteCallOptions, release: () => Promise<T>): Promise<T> {
    const { context } = this.#host
    const deadline = context.timing.deadline(options.timeoutMs)
    // The release itself reports an abort.
    const released = waitFor(context, writes, undefined, options.signal).then(release)
    this.#host.finishBeforeClosing(released)
    if (await waitFor(context, Promise.allSettled([released]), deadline, undefined)) return released
    const message = `${options.name} did not finish within ${deadline.timeoutMs} ms, including its wait for earlier writes; it continues in the background`
    throw new ClientError('TIMEOUT', message, { outcome: 'unknown', retryable: true })
  }

  #settled(protections: readonly (Protection | undefined)[]): Promise<unknown> | undefined {
    const writes = protections.flatMap((one) => (one === undefined ? [] : [...(this.#pending.get(one) ?? [])]))
    return writes.length === 0 ? undefined : Promise.allSettled(writes)
  }
}

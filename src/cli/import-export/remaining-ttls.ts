// Finds the remaining TTL of an exported entry that has a lease, but was read without its TTL.
import { ClientError, type CallOptions, type Client, type Entry } from '../../client/index.ts'
import { equalBytes } from '../../lib/bytes.ts'

/** The results for this many leases are kept, because thousands of keys may share one. */
const LEASES_MAX = 10_000

export class RemainingTtls {
  readonly #client: Client
  readonly #options: CallOptions
  readonly #byLease = new Map<string, Promise<number | undefined>>()

  constructor(client: Client, options: CallOptions) {
    this.#client = client
    this.#options = options
  }

  /** Undefined if the lease no longer exists. The key is read first, because the client batches such reads. */
  async of({ key, value, lease }: Entry): Promise<number | undefined> {
    const current = await this.#client.get(key, this.#options)
    if (current !== undefined && current.lease === lease) return current.ttlMs
    // A put that only restarts the TTL may give the key a new lease.
    const isRestarted = current?.ttlMs !== undefined && equalBytes(current.value, value)
    return isRestarted ? current.ttlMs : await this.#ofLease(lease!)
  }

  #ofLease(lease: string): Promise<number | undefined> {
    if (this.#byLease.size > LEASES_MAX) this.#byLease.clear()
    const remainingMs = this.#byLease.get(lease) ?? this.#lookUp(lease)
    this.#byLease.set(lease, remainingMs)
    return remainingMs
  }

  async #lookUp(lease: string): Promise<number | undefined> {
    try {
      return (await this.#client.leaseInfo(lease, this.#options)).remainingMs
    } catch (error) {
      if (error instanceof ClientError && error.code === 'LEASE_NOT_FOUND') return undefined
      throw error
    }
  }
}

// The part of ClientCore that lower layers depend on: call defaults, and registration of everything that `close` must
// cancel.
import type { Prng } from '../../lib/prng.ts'
import type { CallOptions } from '../options/options.ts'
import type { StoreIdentity } from '../../api/store-identity.ts'
import type { Call } from './call.ts'
import type { CallContext } from './call-context.ts'

export interface CallHost {
  readonly context: CallContext
  /** The source of IDs, if a generator was injected. */
  readonly idPrng: Prng | undefined
  /** Runs a request that does not count towards `inflightMax`. */
  track<T>(call: Call<T>): Promise<T>
  /** Called when a call finishes. Starts the next queued call. */
  ended(): void
  /** Registers a resource to be closed with the client. Returns a function that unregisters it. */
  register(resource: Closable): () => void
}

/** A watch, lease or observer that is closed together with the client. */
export interface Closable {
  close(): void
}

/**
 * The last phase of a shutdown rejects a `new` write. A `continuation` belongs to work that was admitted earlier, such
 * as a renewal, a release or the commit of a running transaction.
 */
export type WriteKind = 'new' | 'continuation'

export interface WriteCallOptions extends CallOptions {
  /** The method name used in error messages, such as `put`. */
  readonly name: string
  /** The note to record in the history. */
  readonly note?: string | undefined
  /** The command is idempotent and needs no session. It is sent by `UpkeepWriter`. */
  readonly isRepeatable?: boolean
  /** Default: `new`. */
  readonly admitAs?: WriteKind | undefined
  /** In any other store, the command fails with PRECONDITION_FAILED. */
  readonly onlyIn?: StoreIdentity | undefined
}

/** The options of an idempotent write for a lease, a lock or a waiter. A shutdown lets it pass. */
export const UPKEEP = { isRepeatable: true, admitAs: 'continuation' } as const

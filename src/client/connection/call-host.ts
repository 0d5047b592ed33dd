// The part of ClientCore that lower layers depend on: call defaults, and registration of everything that `close` must
// cancel.
import type { Prng } from '../../lib/prng.ts'
import type { CallOptions } from '../options/options.ts'
import type { StoreIdentity } from '../../api/store-identity.ts'
import type { Call } from './call.ts'
import type { CallContext } from './call-context.ts'

export interface CallHost {
  readonly context: CallContext
  readonly prng: Prng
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

export interface WriteCallOptions extends CallOptions {
  /** The method name used in error messages, such as `put`. */
  readonly name: string
  /** The note to record in the history. */
  readonly note?: string | undefined
  /** The command is idempotent and needs no session. */
  readonly isRepeatable?: boolean
  /** In any other store, the command fails with PRECONDITION_FAILED. */
  readonly onlyIn?: StoreIdentity | undefined
  /** Bypasses the call queue and uses separate connections. Used for keep-alives. */
  readonly isUrgent?: boolean
}

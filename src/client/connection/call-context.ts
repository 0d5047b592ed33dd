// The state that all calls and long-lived objects of a client share.
import type { Prng } from '../../lib/prng.ts'
import type { AbortListeners } from './abort-listeners.ts'
import type { Endpoints } from './endpoints.ts'
import type { ServingStore } from './serving-store.ts'
import type { RespondingStore } from './store-tracking.ts'
import type { Timing } from './timing.ts'
import type { ClientClock, Transport } from './transport.ts'

export interface CallContext {
  readonly transport: Transport
  readonly clock: ClientClock
  readonly timing: Timing
  readonly prng: Prng
  readonly endpoints: Endpoints
  readonly readFrom: 'leader' | 'any' | 'first'
  readonly abortListeners: AbortListeners
  /** The host name and process ID, used as the default lock owner. */
  readonly processName: string
  readonly store: RespondingStore
  readonly servingStore: ServingStore
}

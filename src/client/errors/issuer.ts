// Records which store issued a lock, a leadership, a lease or the status of a purge.
import type { StoreIdentity } from '../../api/store-identity.ts'
import { ClientError } from './client-error.ts'

/** Marks such an object. The symbol is registered, so that other copies of the client know it too. */
const ISSUER = Symbol.for('quorate.issuingStore')

export const setIssuer = <T extends object>(object: T, store: StoreIdentity | undefined): T =>
  Object.defineProperty(object, ISSUER, { value: store })

/** Returns undefined for a lease ID or a plain `{ name, token }`. */
export const issuerOf = (object: unknown): StoreIdentity | undefined =>
  (object as { readonly [ISSUER]?: StoreIdentity } | undefined)?.[ISSUER]

/** Under this symbol, a lock returns its signal to a write, and learns that it is used as a fence. */
export const FENCE_SIGNAL = Symbol.for('quorate.fenceSignal')

type SignalledFence = Partial<Record<typeof FENCE_SIGNAL | 'signal', AbortSignal>>

/** Unlike `Lock.signal`, this does not tell a lock that the application is watching it. */
export const fenceSignalOf = (fence: unknown): AbortSignal | undefined =>
  (fence as SignalledFence | undefined)?.[FENCE_SIGNAL] ?? (fence as SignalledFence | undefined)?.signal

/** The codes are those that the store would return. */
export const wrongIssuerError = (what: 'fence' | 'lease', issuer: StoreIdentity, own: StoreIdentity): ClientError =>
  new ClientError(
    what === 'fence' ? 'PRECONDITION_FAILED' : 'LEASE_NOT_FOUND',
    issuer.name === own.name
      ? `the ${what} belongs to another store named ${own.name}: of another cluster, or from before it was restored or created again`
      : `the ${what} belongs to the store ${issuer.name} and is not valid in the store ${own.name}`,
    { outcome: 'not-applied', retryable: false, details: what === 'fence' ? { reason: 'fenced' } : {} },
  )

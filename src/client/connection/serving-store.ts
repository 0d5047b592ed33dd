// Decides what a response from another store means. An address may have passed to another cluster, and a client cannot
// tell that from a restore. It therefore follows any store that serves it, with a warning, and avoids one that rejects
// its token.
//
// If some endpoints reject the token and the rest are down, either the client's cluster is restarting or a restore has
// revoked the token. Only time tells them apart, so calls report an outage at first, and later the rejection.
import { formatStoreIdentity, isOtherStore, type StoreIdentity } from '../../api/store-identity.ts'
import { ClientError } from '../errors/client-error.ts'
import { warn } from '../errors/warning.ts'
import type { Endpoint } from './endpoints.ts'
import { header, ResponseError, type AttemptFailure } from './responses.ts'
import { storeIdentityOf, type ResponseHeaders } from './store-tracking.ts'
import type { ClientClock } from './transport.ts'

export type ResponseHead = ResponseHeaders & { readonly status: number }

export interface RequestFacts {
  readonly endpoint: Endpoint
  /** The application does not see the response. */
  readonly isProbe: boolean
  /** The application has chosen the endpoint. */
  readonly isPinned: boolean
  /** The endpoint had already rejected the token when the request was sent. */
  readonly isLastResort: boolean
  /** Another store would respond without checking the token. */
  readonly skipsTokenCheck: boolean
}

/** A node can send these before it has accepted the token. */
const isInconclusive = (status: number): boolean => status >= 500 || [400, 403, 408, 413, 429].includes(status)

/** Calls report the rejection once every response has rejected the token for this long. */
const REJECTED_MS = 30_000
const RECENT_MS = 15_000

/** The client's own store may still return and accept the token, so long-lived objects treat this as an outage. */
export const isRejectedByOtherStore = (error: unknown): boolean =>
  error instanceof ClientError && error.code === 'UNAUTHENTICATED' && error.details['reason'] === 'other-store'

export interface TokenRejection {
  readonly endpoint: Endpoint
  readonly failure: AttemptFailure
}

/** The last store that has served one of the client's requests. */
export class ServingStore {
  readonly #clock: ClientClock
  #identity: StoreIdentity | undefined
  #header: string | undefined
  /** The rejections since the last response that may have come from the client's own store. */
  #rejected: { firstAtMs: number; lastAtMs: number; endpoint: Endpoint; message: string } | undefined

  constructor(identity: StoreIdentity | undefined, clock: ClientClock) {
    this.#clock = clock
    this.#identity = identity
    this.#header = identity && formatStoreIdentity(identity)
  }

  /** Returns what a request that has failed since `startedMs` should report instead of an outage, if anything. */
  lastingRejection(startedMs: number): TokenRejection | undefined {
    if (this.#rejected === undefined) return undefined
    const { firstAtMs, lastAtMs, endpoint } = this.#rejected
    // A request may spend its whole timeout on silent endpoints, so a rejection shortly before it counts too.
    if (lastAtMs < startedMs - RECENT_MS || lastAtMs - firstAtMs < REJECTED_MS) return undefined
    const message = `${this.#rejected.message}, and no endpoint has accepted it for ${REJECTED_MS / 1_000} s. Either the other endpoints are down, or the store was restored and needs a new token`
    const facts = { outcome: 'not-applied', retryable: false, status: 401, details: { reason: 'other-store' } } as const
    return { endpoint, failure: { kind: 'UNAUTHENTICATED', code: 'UNAUTHENTICATED', message, ...facts } }
  }

  /** Returns whether the client should adopt the response's store. Throws if the request must go elsewhere. */
  check(response: ResponseHead, request: RequestFacts, all: readonly Endpoint[]): boolean {
    const { endpoint, isProbe, skipsTokenCheck } = request
    const text = header(response, 'quorate-store')
    if (text === undefined || text === this.#header) {
      endpoint.rejectsToken = false
      // A proxy's error page has no such header, and is no sign of the store.
      if (text !== undefined) this.#rejected = undefined
      return true
    }
    const seen = storeIdentityOf(response)!
    const isOther = isOtherStore(seen, this.#identity)
    if (!isOther) this.#rejected = undefined
    if (seen.id === undefined && !isOther) return true
    if (response.status === 401) {
      endpoint.rejectsToken = true
      this.#avoid(request, text, all)
      return false
    }
    if (skipsTokenCheck || isInconclusive(response.status)) {
      // A write with an inconclusive response may have been applied.
      if (skipsTokenCheck && isOther && endpoint.rejectsToken) this.#avoid(request, text, all)
      return !(skipsTokenCheck && isOther)
    }
    endpoint.rejectsToken = false
    this.#rejected = undefined
    if (isProbe) return false
    if (isOther)
      warn(
        `the client has moved to another store, from "${this.#header}" to "${text}" at ${endpoint.url}. ` +
          'Unless the store was restored or created again, the endpoints lead to different clusters; correct them',
      )
    this.#identity = seen
    this.#header = text
    return true
  }

  /** Throws as long as another endpoint may accept the token. A client waits only for a store that has served it. */
  #avoid({ endpoint, isPinned, isLastResort }: RequestFacts, store: string, all: readonly Endpoint[]): void {
    const message = `the store "${store}" at ${endpoint.url} rejects the client's token`
    const nowMs = this.#clock.now()
    this.#rejected = { firstAtMs: this.#rejected?.firstAtMs ?? nowMs, lastAtMs: nowMs, endpoint, message }
    if (isPinned || all.every(({ rejectsToken }) => rejectsToken)) return
    if (isLastResort && this.#identity?.id === undefined) return
    // Its node may have the same name as the leader of the client's own cluster.
    if (!endpoint.isProvisional) endpoint.name = undefined
    throw new ResponseError({
      kind: 'NOT_READY',
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
      retryable: true,
      message,
    })
  }
}

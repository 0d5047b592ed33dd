// Keeps a client with the first store that serves it, and with the stores that are restored from the same original.
//
// Each request names the store in `Quorate-Store`, so any other store rejects it before executing it. The rejection
// names that store. If it is a successor, the request is sent again with its ID. Otherwise the endpoint is unavailable.
//
// A successor may have revoked the token. If some endpoints reject the token and the rest are down, the store that
// accepts it may still return, so calls report an outage at first, and later the rejection.
import {
  formatStoreIdentity,
  isOtherStore,
  isSameLineage,
  isSameStore,
  type StoreIdentity,
} from '../../api/store-identity.ts'
import { MAIN_STORE } from '../../api/stores.ts'
import { ClientError } from '../errors/client-error.ts'
import type { Endpoint } from './endpoints.ts'
import { header, ResponseError, type AttemptFailure } from './responses.ts'
import { storeIdentityOf, type ExpectedStore, type ResponseHeaders } from './store-tracking.ts'
import { TransportError, type ClientClock, type TransportRequest } from './transport.ts'

export type ResponseHead = ResponseHeaders & { readonly status: number }

export interface RequestFacts {
  readonly endpoint: Endpoint
  /** The application does not see the response. */
  readonly isProbe: boolean
  /** The application has chosen the endpoint, in order to inspect its node. That node may belong to any cluster. */
  readonly isPinned: boolean
  /** The endpoint had already rejected the token when the request was sent. */
  readonly isLastResort: boolean
  /** The request is anonymous, or names the store of a fence. Another store would not check its token. */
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

const OTHER_CLUSTER = { reason: 'other-cluster' } as const

export const isOtherCluster = (error: unknown): boolean =>
  error instanceof ClientError && error.details['reason'] === OTHER_CLUSTER.reason

export interface TokenRejection {
  readonly endpoint: Endpoint
  readonly failure: AttemptFailure
}

/** The last store that has served one of the client's requests. */
export class ServingStore {
  readonly #clock: ClientClock
  /** Set for an additional store. Its successor is whichever store `main` lists under its name. */
  readonly #expected: ExpectedStore | undefined
  #identity: StoreIdentity | undefined
  #header: string | undefined
  /** Describes the last endpoint that led to another cluster, unless the client's own has responded since. */
  #foreign: string | undefined
  /** The rejections since the last response that may have come from the client's own store. */
  #rejected: { firstAtMs: number; lastAtMs: number; endpoint: Endpoint; message: string } | undefined

  constructor(expected: ExpectedStore | undefined, clock: ClientClock) {
    this.#clock = clock
    this.#expected = expected?.identity.name === MAIN_STORE ? undefined : expected
    this.#identity = expected?.identity
    this.#header = expected && formatStoreIdentity(expected.identity)
  }

  /** Sends a request that only the client's store executes. `successor` is set when it is sent again. */
  async send<T extends ResponseHead & { close?(): void }>(
    request: TransportRequest,
    facts: RequestFacts,
    transmit: (request: TransportRequest) => Promise<T>,
    successor?: StoreIdentity,
  ): Promise<T> {
    const store = successor ?? this.#identity
    if (store?.id === undefined || facts.isPinned || facts.skipsTokenCheck) return transmit(request)
    const headers = { ...request.headers, 'quorate-store': formatStoreIdentity(store) }
    const response = await transmit({ ...request, headers })
    const seen = response.status === 412 ? storeIdentityOf(response) : undefined
    if (seen === undefined || !isOtherStore(seen, store)) return response
    response.close?.()
    if (this.#isForeign(seen)) throw this.#rejectForeign(facts.endpoint, seen, 'not-applied')
    if (successor === undefined && !request.cancellation.isCancelled) return this.send(request, facts, transmit, seen)
    throw new TransportError('not-sent', `the store at ${facts.endpoint.url} has changed`)
  }

  /** Adds the likely cause to a failure at another endpoint, such as a refused connection. */
  explain(failure: AttemptFailure): AttemptFailure {
    if (this.#foreign === undefined || failure.details !== undefined) return failure
    return { ...failure, message: `${failure.message}, and ${this.#foreign}`, details: OTHER_CLUSTER }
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
      if (text !== undefined) this.#rejected = this.#foreign = undefined
      return true
    }
    const seen = storeIdentityOf(response)!
    if (this.#isForeign(seen)) {
      if (request.isPinned) return false
      // The request may have been sent before the store was known, or a proxy may have removed its header.
      throw this.#rejectForeign(
        endpoint,
        seen,
        response.status >= 400 && response.status < 500 ? 'not-applied' : 'unknown',
      )
    }
    this.#foreign = undefined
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
    // Discovery supplies the ID if the client's only responses came from a cluster that had not chosen it yet.
    if (isProbe && this.#identity?.id !== undefined) return false
    this.#identity = seen
    this.#header = text
    return true
  }

  #isForeign(seen: StoreIdentity): boolean {
    if (!isOtherStore(seen, this.#identity)) return false
    return !(this.#expected ? isSameStore(seen, this.#expected.identity) : isSameLineage(seen, this.#identity!))
  }

  #rejectForeign(endpoint: Endpoint, seen: StoreIdentity, outcome: AttemptFailure['outcome']): ResponseError {
    // If `main` lists that store now, a retry succeeds.
    this.#expected?.locate().catch(() => {})
    this.#foreign =
      `${endpoint.url} belongs to another cluster: its store is "${formatStoreIdentity(seen)}", not "${this.#header}". ` +
      'Correct the endpoints, or restart the application if its cluster was wiped or replaced'
    return unavailable(endpoint, { message: this.#foreign, outcome, details: OTHER_CLUSTER })
  }

  /** Throws as long as another endpoint may accept the token. A client waits only for a store that has served it. */
  #avoid({ endpoint, isPinned, isLastResort }: RequestFacts, store: string, all: readonly Endpoint[]): void {
    const message = `the store "${store}" at ${endpoint.url} rejects the client's token`
    const nowMs = this.#clock.now()
    this.#rejected = { firstAtMs: this.#rejected?.firstAtMs ?? nowMs, lastAtMs: nowMs, endpoint, message }
    if (isPinned || all.every(({ rejectsToken }) => rejectsToken)) return
    if (isLastResort && this.#identity?.id === undefined) return
    throw unavailable(endpoint, { message, outcome: 'not-applied' })
  }
}

function unavailable(
  endpoint: Endpoint,
  facts: Pick<AttemptFailure, 'message' | 'outcome' | 'details'>,
): ResponseError {
  // Its node may have the same name as the leader of the client's own cluster.
  if (!endpoint.isProvisional) endpoint.name = undefined
  return new ResponseError({ kind: 'NOT_READY', code: 'UNAVAILABLE', retryable: true, ...facts })
}

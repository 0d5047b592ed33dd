// Decides what a response from another store means. An address may have passed to another cluster, and a client cannot
// tell that from a restore. It therefore follows any store that serves it, with a warning, and avoids one that rejects
// its token.
import { formatStoreIdentity, isOtherStore, type StoreIdentity } from '../../api/store-identity.ts'
import { warn } from '../errors/warning.ts'
import type { Endpoint } from './endpoints.ts'
import { header, ResponseError } from './responses.ts'
import { storeIdentityOf, type ResponseHeaders } from './store-tracking.ts'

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

/** The last store that has served one of the client's requests. */
export class ServingStore {
  #identity: StoreIdentity | undefined
  #header: string | undefined

  constructor(identity: StoreIdentity | undefined) {
    this.#identity = identity
    this.#header = identity && formatStoreIdentity(identity)
  }

  /** Returns whether the client should adopt the response's store. Throws if the request must go elsewhere. */
  check(response: ResponseHead, request: RequestFacts, all: readonly Endpoint[]): boolean {
    const { endpoint, isProbe, skipsTokenCheck } = request
    const text = header(response, 'quorate-store')
    if (text === undefined || text === this.#header) {
      endpoint.rejectsToken = false
      return true
    }
    const seen = storeIdentityOf(response)!
    const isOther = isOtherStore(seen, this.#identity)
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
    if (isPinned || all.every(({ rejectsToken }) => rejectsToken)) return
    if (isLastResort && this.#identity?.id === undefined) return
    // Its node may have the same name as the leader of the client's own cluster.
    if (!endpoint.isProvisional) endpoint.name = undefined
    const message = `the store "${store}" at ${endpoint.url} rejects the client's token`
    throw new ResponseError({
      kind: 'NOT_READY',
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
      retryable: true,
      message,
    })
  }
}

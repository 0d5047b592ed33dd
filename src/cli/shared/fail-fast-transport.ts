// A transport that fails immediately if no endpoint accepts connections. Applications retry until their timeout,
// because the nodes may be restarting. For an interactive command, the more likely cause is that no node is running.
import { ResponseError } from '../../client/connection/responses.ts'
import { WrongStoreError } from '../../client/connection/store-tracking.ts'
import {
  TransportError,
  type Transport,
  type TransportRequest,
  type TransportResponse,
  type TransportStream,
} from '../../client/connection/transport.ts'
import { tlsAdvice } from '../../client/connection/tls-advice.ts'

export class FailFastTransport implements Transport {
  readonly #transport: Required<Transport>
  /** The origins that have not yet refused a connection. Several endpoints may share an origin. */
  readonly #origins: Set<string>
  /** Once any endpoint has accepted a connection, later refusals indicate a restart and are retried. */
  #isAnyEndpointUp = false

  constructor(endpoints: readonly string[], transport: Required<Transport>) {
    this.#origins = new Set(endpoints.map((endpoint) => new URL(endpoint).origin))
    this.#transport = transport
  }

  send(request: TransportRequest): Promise<TransportResponse> {
    return this.#observe(request, this.#transport.send(request))
  }

  stream(request: TransportRequest): Promise<TransportStream> {
    return this.#observe(request, this.#transport.stream(request))
  }

  close(): Promise<void> {
    return this.#transport.close()
  }

  async #observe<T>({ endpoint }: TransportRequest, response: Promise<T>): Promise<T> {
    try {
      const value = await response
      this.#isAnyEndpointUp = true
      return value
    } catch (error) {
      if (!isConnectFailure(error)) this.#isAnyEndpointUp = true
      else if (!this.#isAnyEndpointUp) this.#markUnreachable(endpoint, error)
      throw error
    }
  }

  /** Once all endpoints have refused, throws an error that the client does not retry. */
  #markUnreachable(endpoint: string, error: TransportError): void {
    this.#origins.delete(endpoint)
    if (this.#origins.size > 0) return
    throw new ResponseError({
      kind: 'unknown-code',
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
      retryable: true,
      message: error.message,
      cause: error,
    })
  }
}

/**
 * Whether the port is closed, the host is unknown, the certificate is untrusted, or another store responds. A host
 * with several addresses fails with an AggregateError.
 */
const isConnectFailure = (error: unknown): error is TransportError =>
  error instanceof TransportError && error.kind === 'not-sent' && causesOf(error.cause).every(isPermanentCause)

const causesOf = (cause: unknown): readonly unknown[] => (cause instanceof AggregateError ? cause.errors : [cause])

function isPermanentCause(cause: unknown): boolean {
  const { code } = (cause ?? {}) as { readonly code?: unknown }
  return (
    cause instanceof WrongStoreError ||
    code === 'ECONNREFUSED' ||
    code === 'ENOTFOUND' ||
    tlsAdvice(cause) !== undefined
  )
}

// The default transport. It loads undici only once a client exists, because undici takes longer to load than the rest
// of the client.
import { messageOf } from '../../lib/errors.ts'
import type { TlsClientOptions } from '../options/options.ts'
import type { ExpectedStore } from './store-tracking.ts'
import { ClientTls } from './tls.ts'
import {
  TransportError,
  type Transport,
  type TransportRequest,
  type TransportResponse,
  type TransportStream,
} from './transport.ts'
import type { UndiciTransport } from './undici-transport.ts'

const importTransport = () => import('./undici-transport.ts')

export class LazyTransport implements Transport {
  readonly #tls: ClientTls
  readonly #store: ExpectedStore | undefined
  readonly #preloading: Promise<unknown>
  #loading: Promise<UndiciTransport> | undefined
  #loaded: UndiciTransport | undefined

  /** Throws a ClientError if the TLS options are invalid. */
  constructor(tls: TlsClientOptions = {}, store?: ExpectedStore) {
    this.#store = store
    this.#tls = new ClientTls(tls)
    // A deployment may replace the package before the first request. That request reports any failure.
    this.#preloading = importTransport().catch(() => {})
  }

  send(request: TransportRequest): Promise<TransportResponse> {
    return this.#loaded?.send(request) ?? this.#first(request, (transport) => transport.send(request))
  }

  stream(request: TransportRequest): Promise<TransportStream> {
    return this.#loaded?.stream(request) ?? this.#first(request, (transport) => transport.stream(request))
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#preloading, this.#loading])
    await this.#loaded?.close()
  }

  async #first<T>(request: TransportRequest, send: (transport: UndiciTransport) => Promise<T>): Promise<T> {
    const { cancellation } = request
    const cancelled = new Promise<undefined>((resolve) => (cancellation.onCancel = () => resolve(undefined)))
    const transport = cancellation.isCancelled ? undefined : await Promise.race([this.#load(), cancelled])
    if (transport === undefined) throw new TransportError('not-sent', 'the request was cancelled before it was sent')
    cancellation.onCancel = undefined
    return send(transport)
  }

  /** A failed import is not remembered, because the package may be back for the next attempt. */
  #load(): Promise<UndiciTransport> {
    this.#loading ??= importTransport().then(
      (module) => (this.#loaded = new module.UndiciTransport(this.#tls, this.#store)),
      (error: unknown) => {
        this.#loading = undefined
        const advice = 'if the package was replaced while this process was running, restart the process'
        throw new TransportError('not-sent', `cannot load a part of the client (${advice}): ${messageOf(error)}`, error)
      },
    )
    return this.#loading
  }
}

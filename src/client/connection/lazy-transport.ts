// The default transport. It loads undici on the first request, because undici takes longer to load than the rest of the
// client.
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

export class LazyTransport implements Transport {
  readonly #tls: ClientTls
  readonly #store: ExpectedStore | undefined
  #loading: Promise<UndiciTransport> | undefined
  #loaded: UndiciTransport | undefined

  /** Throws a ClientError if the TLS options are invalid. */
  constructor(tls: TlsClientOptions = {}, store?: ExpectedStore) {
    this.#store = store
    this.#tls = new ClientTls(tls)
  }

  send(request: TransportRequest): Promise<TransportResponse> {
    return this.#loaded?.send(request) ?? this.#first(request, (transport) => transport.send(request))
  }

  stream(request: TransportRequest): Promise<TransportStream> {
    return this.#loaded?.stream(request) ?? this.#first(request, (transport) => transport.stream(request))
  }

  async close(): Promise<void> {
    await (await this.#loading)?.close()
  }

  async #first<T>(request: TransportRequest, send: (transport: UndiciTransport) => Promise<T>): Promise<T> {
    const { cancellation } = request
    const cancelled = new Promise<undefined>((resolve) => (cancellation.onCancel = () => resolve(undefined)))
    const transport = cancellation.isCancelled ? undefined : await Promise.race([this.#load(), cancelled])
    if (transport === undefined) throw new TransportError('not-sent', 'the request was cancelled before it was sent')
    cancellation.onCancel = undefined
    return send(transport)
  }

  #load(): Promise<UndiciTransport> {
    this.#loading ??= import('./undici-transport.ts').then(
      (module) => (this.#loaded = new module.UndiciTransport(this.#tls, this.#store)),
    )
    return this.#loading
  }
}

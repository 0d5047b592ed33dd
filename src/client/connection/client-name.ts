// Adds the client's name to requests, so that nodes can list it among their callers.
import { CLIENT_HEADER } from '../../api/headers.ts'
import type { ClientOptions } from '../options/options.ts'
import type { Transport, TransportRequest } from './transport.ts'

const HEADER = CLIENT_HEADER.toLowerCase()

export function withName(transport: Transport, { name = '' }: ClientOptions): Transport {
  if (name === '') return transport
  // The buffer replaces lone surrogates, for which the encoding would throw.
  const value = encodeURIComponent(Buffer.from(name).toString())
  const named = (request: TransportRequest): TransportRequest =>
    request.isAnonymous === true ? request : { ...request, headers: { ...request.headers, [HEADER]: value } }
  return {
    send: (request) => transport.send(named(request)),
    ...(transport.stream && { stream: (request: TransportRequest) => transport.stream!(named(request)) }),
    close: () => transport.close(),
  }
}

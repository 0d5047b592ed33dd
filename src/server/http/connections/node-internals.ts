// Every private field of Node.js that the server uses. None has a public equivalent.
// test/server/http/node-internals.quick.test.ts fails if one disappears or changes its meaning.
import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { SecureContext, Server as TlsServer, TLSSocket } from 'node:tls'

/** By default, Node drops the pending responses when a client half-closes its connection. */
export function respondAfterHalfClose(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true })
}

/** At a half-close, Node marks the latest response as the last one. This reverts that, so that an error can follow. */
export function stayOpenAfter(response: ServerResponse, socket: Socket): void {
  let wasLast: unknown
  socket.prependOnceListener('end', () => (wasLast = Reflect.get(response, '_last')))
  socket.once('end', () => Reflect.set(response, '_last', wasLast))
}

/** Node's server stops reading while too many responses are queued. */
export const isPausedByNode = (socket: Socket): boolean => Reflect.get(socket, '_paused') === true

export const tcpSocketOf = (socket: TLSSocket): Socket | undefined => Reflect.get(socket, '_parent')

/** A TLS server does not pass the option `allowPartialTrustChain` to its secure context. */
export function allowPartialTrustChain(server: TlsServer): void {
  const { context } = Reflect.get(server, '_sharedCreds') as SecureContext
  ;(context as { setAllowPartialTrustChain(): void }).setAllowPartialTrustChain()
}

/** True while the `exit` listeners run. One that is added then is never called. */
export const isProcessExiting = (): boolean => Reflect.get(process, '_exiting') === true

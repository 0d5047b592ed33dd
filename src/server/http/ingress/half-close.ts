// Finds out whether a client that has stopped sending is still there. A closed connection looks like a half-closed one
// until the server writes to it, and a large request could run for minutes before that. The server therefore sends
// `100 Continue`, which a waiting client skips. If the client has gone, its host resets the connection.
//
// The probe is not possible over HTTP/1.0 or after the headers are sent. The request then runs until its next output.
import type { Socket } from 'node:net'
import { responseOf } from '../connections/tracked-response.ts'

const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'
const CHECK_MS = 500
/** A response that starts within this many checks needs no interim response. */
const QUIET_CHECKS = 4

const monitored = new WeakSet<object>()

/** May be called for every request of a connection. */
export function monitorHalfClose(socket: Socket): void {
  if (monitored.has(socket)) return
  monitored.add(socket)
  if (socket.readableEnded) probe(socket)
  else socket.once('end', () => probe(socket))
}

/** A paused socket reports no disconnect either. This probes it until the current HTTP/1.1 response starts. */
export function monitorPaused(socket: Socket, response: { readonly headersSent: boolean }): void {
  if (monitored.has(response)) return
  monitored.add(response)
  const timer = setInterval(() => {
    if (response.headersSent || !socket.writable) clearInterval(timer)
    else if (socket.writableLength === 0) socket.write(CONTINUE)
  }, QUIET_CHECKS * CHECK_MS).unref()
}

/** `req` is absent on the fast path, which serves only HTTP/1.1. */
interface ProbedResponse {
  readonly headersSent: boolean
  readonly req?: { readonly httpVersionMinor: number }
}

/** Probes a half-closed socket for as long as it has a response in progress. */
export function probe(socket: Socket, current = (): ProbedResponse | undefined => responseOf(socket)): void {
  let pending: ProbedResponse | undefined
  let checks = 0
  const check = (): void => {
    const response = current()
    if (response === undefined || !socket.writable) return clearInterval(timer)
    checks = response === pending ? checks + 1 : 1
    pending = response
    if (socket.writableLength > 0) return
    // The socket no longer reads, so only a further write reports the reset. Over TLS, an empty write does not.
    if (checks >= QUIET_CHECKS && !response.headersSent && response.req?.httpVersionMinor !== 0) socket.write(CONTINUE)
    else socket.write('')
  }
  const timer = setInterval(check, CHECK_MS).unref()
  socket.once('close', () => clearInterval(timer))
}

// Encrypts peer connections with TLS, using a pre-shared key that both ends derive from the peer secret. No
// certificates are involved. The peer protocol's own handshake runs inside the TLS connection.
import { constants, hkdfSync } from 'node:crypto'
import type { Socket } from 'node:net'
import {
  connect,
  createServer,
  type ConnectionOptions,
  type SecureContextOptions,
  type TlsOptions,
  type TLSSocket,
} from 'node:tls'
import { AssertionError } from '../lib/assert.ts'
import { containEvents } from '../lib/contain.ts'
import type { Clock, Timer } from '../node/ports.ts'

const PROTOCOL: SecureContextOptions = {
  /**
   * TLS 1.2 is required, because with TLS 1.3 the caller would accept a trusted certificate instead of the pre-shared
   * key.
   */
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
  /** Both suites require the key and provide forward secrecy. The second is for Node.js builds that lack the first. */
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305:ECDHE-PSK-AES128-CBC-SHA256',
  // Trust no certificate authority. This also avoids loading the bundled ones.
  ca: [],
}

/** The first byte of a TLS connection. A plaintext connection starts with the protocol magic instead. */
const TLS_HANDSHAKE = 0x16
/** A TLS handshake has two round trips. This bounds the time that an unauthenticated peer can take for them. */
const TLS_TIMEOUTS_MAX = 3
const KEY_BYTES = 32
const IDENTITY_BYTES = 8

/**
 * A pre-shared key. `identity` tells the callee which of its secrets the caller uses, and reveals nothing about the
 * key.
 */
interface Key {
  readonly identity: string
  readonly psk: Buffer
}

/**
 * Derives the pre-shared key from a secret. The derivation must never change, because members of different releases
 * must get the same key.
 */
function keyOf(secret: string): Key {
  const bytes = Buffer.from(hkdfSync('sha256', secret, '', 'quorate peer encryption', KEY_BYTES + IDENTITY_BYTES))
  return { psk: bytes.subarray(0, KEY_BYTES), identity: bytes.subarray(KEY_BYTES).toString('hex') }
}

export interface EncryptionFailure {
  readonly reason: string
  /** True if the callee does not know the caller's secret. */
  readonly isOtherSecret: boolean
}

const failureOf = (error: NodeJS.ErrnoException): EncryptionFailure => ({
  // OpenSSL's `message` contains source locations, whereas `reason` is readable.
  reason: (error as { reason?: string }).reason ?? error.message,
  isOtherSecret: error.code?.includes('PSK_IDENTITY') === true,
})

export const callerOptions = (secret: string): ConnectionOptions => ({
  ...PROTOCOL,
  pskCallback: () => keyOf(secret),
  // There is no certificate to check.
  checkServerIdentity: () => undefined,
})

/** Calls `onTimeout` after a period of `timeoutMs` in which nothing arrived, or after `TLS_TIMEOUTS_MAX` periods. */
export function watchTlsHandshake(socket: Socket, clock: Clock, timeoutMs: number, onTimeout: () => void): Timer {
  const watch = (period: number, bytesRead: number): Timer =>
    clock.after(timeoutMs, () => {
      if (period === TLS_TIMEOUTS_MAX || socket.bytesRead === bytesRead) onTimeout()
      else timer = watch(period + 1, socket.bytesRead)
    })
  let timer = watch(1, socket.bytesRead)
  return { cancel: () => timer.cancel() }
}

/** Starts TLS as the caller. Calls back once, unless the socket is destroyed first. */
export function encryptOutbound(
  socket: Socket,
  secret: string,
  events: { onSecure(socket: TLSSocket): void; onFailed(failure: EncryptionFailure): void },
): void {
  const encrypted = connect({ socket, ...callerOptions(secret) })
  const fail = (error: NodeJS.ErrnoException): void => events.onFailed(failureOf(error))
  encrypted.once('error', fail)
  encrypted.once('secureConnect', () => {
    encrypted.off('error', fail)
    events.onSecure(encrypted)
  })
}

export interface AcceptOptions {
  /** All secrets that callers may use. */
  readonly secrets: readonly string[]
  readonly clock: Clock
  readonly timeoutMs: number
  /** Called when the socket is ready for use. The callback must start reading from it. */
  onReady(socket: Socket, isEncrypted: boolean): void
  /** Called instead of `onReady`, after the socket has been closed. */
  onFailed(failure: EncryptionFailure): void
}

/** Accepts a socket as the callee. The caller's first byte shows whether it uses TLS. */
export function acceptSocket(socket: Socket, options: AcceptOptions): void {
  const { clock, timeoutMs } = options
  let isFinished = false
  const end = (report: () => void): void => {
    if (isFinished) return
    isFinished = true
    timer.cancel()
    report()
  }
  const fail = (failure: EncryptionFailure): void =>
    end(() => {
      socket.destroy()
      options.onFailed(failure)
    })
  const timer = watchTlsHandshake(socket, clock, timeoutMs, () =>
    fail({ reason: `no handshake within ${timeoutMs} ms`, isOtherSecret: false }),
  )
  const onFault = (error: unknown): void => {
    if (error instanceof AssertionError) throw error
    fail({ reason: `internal error: ${String(error)}`, isOtherSecret: false })
    socket.destroy()
  }
  containEvents(socket, onFault)
  socket.on('error', (error) => fail(failureOf(error)))
  socket.on('close', () => fail({ reason: 'the peer closed the connection', isOtherSecret: false }))
  socket.once('data', (piece: Buffer) => {
    socket.pause()
    socket.unshift(piece)
    if (piece[0] === TLS_HANDSHAKE) {
      // The socket stays paused, because the TLS server reads from it.
      const server = createServer(calleeOptions(options))
      containEvents(server, onFault)
      server.once('secureConnection', (encrypted) => end(() => options.onReady(encrypted, true)))
      server.once('tlsClientError', (error) => fail(failureOf(error)))
      server.emit('connection', socket)
    } else {
      end(() => options.onReady(socket, false))
      socket.resume()
    }
  })
}

function calleeOptions({ secrets, timeoutMs }: AcceptOptions): TlsOptions {
  const keys = new Map(secrets.map(keyOf).map(({ identity, psk }) => [identity, psk]))
  return {
    ...PROTOCOL,
    handshakeTimeout: TLS_TIMEOUTS_MAX * timeoutMs,
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
    pskCallback: (_socket, identity) => keys.get(identity) ?? null,
  }
}

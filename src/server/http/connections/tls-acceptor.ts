// Serves https and plain HTTP on one port: the first byte of a connection tells them apart. Also says which requests need https or a client
// certificate. TLS itself demands none, so that health checks work without one.
import type { Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import type { SecureContextOptions, TLSSocket } from 'node:tls'
import type { FastifyBaseLogger, FastifyReply, FastifyRequest } from 'fastify'
import { QuorateError } from '../../../api/errors.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { certificateProblem } from './client-certificate.ts'
import type { ClientConnectionsOptions } from './connections.ts'
import { containServer } from './faults.ts'
import { peekBytes } from './protocol-detection.ts'

export interface HttpsOptions {
  /** `require`: plain HTTP gets an answer that says to use https. */
  readonly mode: 'accept' | 'require'
  /** Requests over https need a certificate from the `ca` of the credentials. */
  readonly needsClientCertificate: boolean
  readonly credentials: SecureContextOptions
}

/** The first byte of a TLS connection: a handshake record. No method of HTTP begins with it. */
const HANDSHAKE = 0x16

/** Answered in any case: orchestrators and load balancers ask them, often without TLS. */
const PROBES = new Set(['/livez', '/readyz', '/health'])
const PROBE = /^\S+ \/(?:livez|readyz|health)\b/
const PROBE_BYTES = 16
const OPEN_TO_ALL = new Set([...PROBES, '/version'])

/** How often the log names the clients that use plain HTTP, and how many of them. */
const PLAIN_LOG_MS = 3_600_000
const PLAIN_CLIENTS_MAX = 100

/** Whether the connection is encrypted by this node. */
export const isEncrypted = (socket: object): boolean => (socket as Partial<TLSSocket>).encrypted === true

export class TlsAcceptor {
  readonly #tls: TlsServer
  readonly #options: HttpsOptions
  readonly #log: FastifyBaseLogger
  readonly #onRequestTimeout: (socket: Socket) => void
  /** By the raw sockets whose handshake is in progress. */
  readonly #admissions = new WeakMap<Socket, (socket: Socket) => void>()
  /** Connections whose client has shown a valid certificate. They go on until they end. */
  readonly #certified = new WeakSet<Socket>()
  #reportedAtMs = -Infinity
  /** The addresses that the log has named since `#namesFromMs`. */
  readonly #plainClients = new Set<string>()
  #namedFromMs = 0

  constructor(
    options: HttpsOptions,
    log: FastifyBaseLogger,
    { onRequestTimeout, abort }: Pick<ClientConnectionsOptions, 'onRequestTimeout' | 'abort'>,
  ) {
    this.#options = options
    this.#log = log
    this.#onRequestTimeout = onRequestTimeout
    this.#tls = new TlsServer({
      ...options.credentials,
      requestCert: options.needsClientCertificate,
      rejectUnauthorized: false,
      handshakeTimeout: HTTP_LIMITS.headersTimeoutMs,
      // The first that the client offers, too: browsers offer all of them, and clients of a guest only the last.
      ALPNProtocols: ['http/1.1', 'http/1.0', 'h2'],
    })
    containServer(this.#tls, abort)
    this.#tls.on('secureConnection', (socket) => this.#secured(socket))
    this.#tls.on('tlsClientError', (error, socket) => {
      this.#report(error)
      socket.destroy()
    })
  }

  /** For new connections. Existing ones keep the certificate that they began with. */
  useCredentials(credentials: SecureContextOptions): void {
    this.#tls.setSecureContext(credentials)
  }

  /** Waits for the first byte, and for the TLS handshake if it begins one. Then calls `admit` with the connection to serve. */
  receive(socket: Socket, admit: (socket: Socket) => void): void {
    const onBytes = (bytes: Buffer): void => {
      if (bytes[0] === HANDSHAKE) {
        this.#admissions.set(socket, admit)
        // A client that closes during the handshake is gone. Afterwards it may close its side and wait for answers.
        socket.allowHalfOpen = false
        // It reads the socket itself. Resumed here, the socket would lose the bytes.
        this.#tls.emit('connection', socket)
        return
      }
      if (this.#options.mode === 'accept') this.#logPlainClient(socket.remoteAddress, bytes)
      admit(socket)
      socket.resume()
    }
    peekBytes(socket, { isEnough: () => true, onBytes, onRequestTimeout: this.#onRequestTimeout })
  }

  #secured(socket: TLSSocket): void {
    const { _parent: raw } = socket as TLSSocket & { readonly _parent?: Socket }
    const admit = raw === undefined ? undefined : this.#admissions.get(raw)
    if (raw === undefined || admit === undefined) throw new Error('a TLS connection that was not received here')
    // Node resets only sockets of TCP. See breakOff.
    socket.resetAndDestroy = () => {
      raw.resetAndDestroy()
      return socket
    }
    socket.allowHalfOpen = true
    admit(socket)
  }

  /** Tells who must change before https is required: each address once an hour. Health checks need not. */
  #logPlainClient(address = '', bytes: Buffer): void {
    if (this.#plainClients.has(address) && performance.now() - this.#namedFromMs < PLAIN_LOG_MS) return
    if (PROBE.test(bytes.toString('latin1', 0, PROBE_BYTES))) return
    if (performance.now() - this.#namedFromMs >= PLAIN_LOG_MS) {
      this.#namedFromMs = performance.now()
      this.#plainClients.clear()
    }
    if (this.#plainClients.size >= PLAIN_CLIENTS_MAX) return
    this.#plainClients.add(address)
    this.#log.info({ address }, 'a client uses plain HTTP, which --tls require would refuse')
  }

  /** A client that does not trust the certificate says so in the handshake, and perhaps nobody reads its own log. */
  #report(error: Error): void {
    const now = performance.now()
    if (now - this.#reportedAtMs < HTTP_LIMITS.warningIntervalMs) return
    this.#reportedAtMs = now
    this.#log.info({ error: error.message }, 'the TLS handshake with a client failed')
  }

  /** The fast lane runs no checks, so it serves only connections that may ask for everything. */
  isUnrestricted(socket: Socket): boolean {
    const { mode, needsClientCertificate } = this.#options
    if (!isEncrypted(socket)) return mode === 'accept'
    if (!needsClientCertificate || this.#certified.has(socket)) return true
    if (certificateProblem(socket as TLSSocket) !== undefined) return false
    this.#certified.add(socket)
    return true
  }

  /** Throws if the request needs https or a client certificate. */
  check({ raw }: FastifyRequest, reply: FastifyReply): void {
    if (this.isUnrestricted(raw.socket)) return
    const route = raw.url ?? ''
    const isSecure = isEncrypted(raw.socket)
    if ((isSecure ? OPEN_TO_ALL : PROBES).has(route)) return
    // The next connection may come with a certificate.
    reply.raw.setHeader('Connection', 'close')
    const rejection = this.rejectionOf(raw.socket)
    if (rejection !== undefined) throw rejection
  }

  /** Why this connection may not ask for everything. */
  rejectionOf(socket: Socket): QuorateError | undefined {
    if (this.isUnrestricted(socket)) return undefined
    // 0.1.0's client repeats a request elsewhere after NOT_READY: so it works on while not all nodes have changed.
    if (!isEncrypted(socket)) {
      const advice = 'This node serves https only: use https:// instead of http:// in its address.'
      return new QuorateError('NOT_READY', advice, { details: { needs: 'https' } })
    }
    const rejection = certificateProblem(socket as TLSSocket)
    // Unlike plain HTTP, which other nodes may still serve: whoever has no certificate gets none by trying again.
    return rejection === undefined
      ? undefined
      : new QuorateError('FORBIDDEN', rejection, { details: { needs: 'client-certificate' } })
  }
}

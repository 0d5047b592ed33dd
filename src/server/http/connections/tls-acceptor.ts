// Serves HTTPS and plain HTTP on one port, distinguishing them by the first byte of a connection. It also decides which
// requests require HTTPS or a client certificate. The TLS handshake itself requires no certificate, so that health
// checks work without one.
import { constants, randomBytes, type X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { Server as TlsServer, type TLSSocket } from 'node:tls'
import type { Logger } from '../../../node/ports.ts'
import { QuorateError } from '../../../api/errors.ts'
import type { TlsCredentials } from '../../../tls/material.ts'
import type { TrackedClient } from '../../tls/client-issuers.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { CertificateLogin, hasToken, LOGIN_EXPIRED, loginOf } from './certificate-login.ts'
import { certificateProblem, certificatesSentOn, clientCertificateOf } from './client-certificate.ts'
import type { ClientConnectionsOptions } from './connections.ts'
import { containServer } from './faults.ts'
import { allowPartialTrustChain, tcpSocketOf } from './node-internals.ts'
import { peekBytes } from './protocol-detection.ts'
import { httpsRequired, PROBES, TLS_HANDSHAKE } from './tls-policy.ts'
import type { HttpConnection, HttpReply, HttpRequest } from '../exchange.ts'
import { unmapped } from '../../../lib/dual-stack.ts'

export interface HttpsOptions {
  /** With `require`, plain HTTP requests get an error that tells the client to use HTTPS. */
  readonly mode: 'accept' | 'require'
  /** If true, HTTPS requests require a client certificate issued by `credentials.ca`. */
  readonly needsClientCertificate: boolean
  /** If true, a request without a token logs in with the client certificate. */
  readonly logsInByCertificate?: boolean
  readonly credentials: TlsCredentials
  /** Receives the certificates that a verified client has sent. */
  readonly trackClient?: (sent: readonly X509Certificate[]) => TrackedClient
}

interface Handshake {
  readonly admit: (socket: Socket) => void
  /** A connection keeps the credentials with which its handshake began. */
  readonly credentials: TlsCredentials
}

const TICKET_KEY_BYTES = 48
const PROBE = /^\S+ \/(?:livez|readyz|health)\b/
const PROBE_BYTES = 16
const OPEN_TO_ALL = new Set([...PROBES, '/version'])

/** Each plain HTTP client is logged once per interval, up to a maximum number of clients. */
const PLAIN_LOG_MS = 3_600_000
const PLAIN_CLIENTS_MAX = 100

/** True if this node terminates TLS for the connection. */
export const isEncrypted = (socket: object): boolean => (socket as Partial<TLSSocket>).encrypted === true

const isHandshake = (bytes: Buffer): boolean => bytes[0] === TLS_HANDSHAKE

export class TlsAcceptor {
  readonly #tls: TlsServer
  readonly #options: HttpsOptions
  readonly #log: Logger
  readonly #onRequestTimeout: (socket: Socket) => void
  #credentials: TlsCredentials = {}
  /** The handshakes in progress, keyed by the underlying TCP socket. */
  readonly #handshakes = new WeakMap<Socket, Handshake>()
  readonly #abort: ClientConnectionsOptions['abort']
  /** Connections that have presented a valid certificate. They remain trusted until they close. */
  readonly #certified = new WeakSet<HttpConnection>()
  #reportedAtMs = -Infinity
  /** The addresses that have been logged since `#namedFromMs`. */
  readonly #plainClients = new Set<string>()
  #namedFromMs = 0

  constructor(
    options: HttpsOptions,
    log: Logger,
    { onRequestTimeout, abort }: Pick<ClientConnectionsOptions, 'onRequestTimeout' | 'abort'>,
  ) {
    this.#options = options
    this.#log = log
    this.#onRequestTimeout = onRequestTimeout
    this.#abort = abort
    this.#tls = new TlsServer({
      requestCert: options.needsClientCertificate,
      rejectUnauthorized: false,
      handshakeTimeout: HTTP_LIMITS.headersTimeoutMs,
      // The protocols in order of preference. Browsers, curl and Go's HTTP client offer both and need HTTP/1.1, because
      // HTTP/2 serves only gRPC. The connection preface decides what is served, whichever protocol was selected.
      ALPNProtocols: ['http/1.1', 'http/1.0', 'h2'],
    })
    this.useCredentials(options.credentials)
    containServer(this.#tls, abort)
    this.#tls.on('secureConnection', (socket) => this.#secured(socket))
    this.#tls.on('tlsClientError', (error, socket) => {
      this.#report(error)
      socket.destroy()
    })
  }

  /** Sets the credentials for new connections. Existing connections keep their certificate. */
  useCredentials(credentials: TlsCredentials): void {
    // A resumed session would log in with the certificate of its first handshake, although the client has a new one.
    const secureOptions = this.#options.logsInByCertificate === true ? constants.SSL_OP_NO_TICKET : undefined
    this.#tls.setSecureContext({ ...credentials, secureOptions })
    this.#credentials = credentials
    if (credentials.allowPartialTrustChain === true) allowPartialTrustChain(this.#tls)
  }

  /**
   * Waits for the first byte and, if it starts a TLS handshake, for the handshake. Then calls `admit` with the socket
   * to serve.
   */
  receive(socket: Socket, admit: (socket: Socket) => void): void {
    const onBytes = (bytes: Buffer): void => {
      if (isHandshake(bytes)) {
        this.#handshakes.set(socket, { admit, credentials: this.#credentials })
        // A half-close during the handshake means that the client is gone. Afterwards, a client may half-close and
        // still await responses.
        socket.allowHalfOpen = false
        // The TLS server reads the socket itself. Resuming it here would lose the bytes.
        this.#tls.emit('connection', socket)
        return
      }
      if (this.#options.mode === 'accept') this.#logPlainClient(socket.remoteAddress, bytes)
      admit(socket)
      socket.resume()
    }
    // After a failover, many clients may have given up in the accept queue. Their handshakes would keep it full.
    peekBytes(socket, {
      isEnough: () => true,
      needsOpenClient: isHandshake,
      onBytes,
      onRequestTimeout: this.#onRequestTimeout,
    })
  }

  #secured(socket: TLSSocket): void {
    const raw = tcpSocketOf(socket)
    const handshake = raw === undefined ? undefined : this.#handshakes.get(raw)
    if (raw === undefined || handshake === undefined) throw new Error('a TLS handshake completed on an unknown socket')
    // Node can reset only TCP sockets. See `abortResponse`.
    socket.resetAndDestroy = () => {
      raw.resetAndDestroy()
      return socket
    }
    socket.allowHalfOpen = true
    if (this.#options.needsClientCertificate) this.#certify(socket, handshake.credentials)
    handshake.admit(socket)
  }

  #certify(socket: TLSSocket, { hasIssuerCycle = false }: TlsCredentials): void {
    const { logsInByCertificate = false, trackClient } = this.#options
    const sent = certificatesSentOn(socket, hasIssuerCycle)
    if (certificateProblem(socket, sent[0]) !== undefined) return
    this.#certified.add(socket)
    const tracked = trackClient?.(sent)
    if (tracked !== undefined) socket.once('close', tracked.release)
    if (!logsInByCertificate) return
    const expiresAtMs = Math.min(Date.parse(sent[0]!.validTo), tracked?.issuersExpireAtMs ?? Infinity)
    CertificateLogin.begin(socket, sent[0]!, expiresAtMs, (error) => this.#abort(socket, error))
  }

  /**
   * Logs the clients that must be migrated before HTTPS can be required, each address once per hour. Health checks are
   * exempt.
   */
  #logPlainClient(address = '', bytes: Buffer): void {
    if (this.#plainClients.has(address) && performance.now() - this.#namedFromMs < PLAIN_LOG_MS) return
    if (PROBE.test(bytes.toString('latin1', 0, PROBE_BYTES))) return
    if (performance.now() - this.#namedFromMs >= PLAIN_LOG_MS) {
      this.#namedFromMs = performance.now()
      this.#plainClients.clear()
    }
    if (this.#plainClients.size >= PLAIN_CLIENTS_MAX) return
    this.#plainClients.add(address)
    this.#log.info({ address: unmapped(address) }, 'a client uses plain HTTP, which --tls require would reject')
  }

  /**
   * Logs a failed handshake. This reveals clients that do not trust the certificate, even if nobody reads their logs.
   */
  #report(error: Error): void {
    const now = performance.now()
    if (now - this.#reportedAtMs < HTTP_LIMITS.warningIntervalMs) return
    this.#reportedAtMs = now
    this.#log.info({ error: error.message }, 'the TLS handshake with a client failed')
  }

  /** True if the connection meets all TLS requirements. */
  isUnrestricted(socket: HttpConnection): boolean {
    const { mode, needsClientCertificate } = this.#options
    if (!isEncrypted(socket)) return mode === 'accept'
    return !needsClientCertificate || this.#certified.has(socket)
  }

  /** Throws if the request requires HTTPS or a client certificate that the connection lacks. */
  check({ connection, route, headers }: HttpRequest, reply: HttpReply): void {
    if (loginOf(connection)?.admit(OPEN_TO_ALL.has(route) ? undefined : hasToken(headers)) === false)
      throw new QuorateError('REQUEST_TIMEOUT', LOGIN_EXPIRED)
    if (this.isUnrestricted(connection)) return
    if ((isEncrypted(connection) ? OPEN_TO_ALL : PROBES).has(route)) return
    // Close the connection, so that the client can reconnect with a certificate.
    reply.setHeader('Connection', 'close')
    const rejection = this.rejectionOf(connection)
    if (rejection !== undefined) throw rejection
  }

  /** Returns the error for a connection that does not meet the TLS requirements. */
  rejectionOf(socket: HttpConnection): QuorateError | undefined {
    if (this.isUnrestricted(socket)) return undefined
    if (!isEncrypted(socket)) return httpsRequired()
    const certificate = clientCertificateOf(socket as TLSSocket)
    const rejection = certificateProblem(socket as TLSSocket, certificate)
    // A resumed session would repeat this result after the certificate has become valid or has been renewed.
    if (certificate !== undefined) this.#tls.setTicketKeys(randomBytes(TICKET_KEY_BYTES))
    // This error is not retryable, because trying another node would not give the client a certificate.
    return new QuorateError('FORBIDDEN', rejection ?? LOGIN_EXPIRED, { details: { needs: 'client-certificate' } })
  }
}

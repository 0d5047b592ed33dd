// Keeps a connection that logs in with a client certificate from outliving that certificate. A certificate is presented
// only in the handshake, so a client can use a renewed one only on a new connection.
//
// 1. Shortly before the expiry, the connection is retired: HTTP/1.1 responses get `Connection: close`, and gRPC sends
//    GOAWAY. Calls in progress continue.
// 2. At the expiry, streams end in a way that lets the client resume, and an idle connection is closed.
// 3. A request that arrives later does not log in. One that arrived earlier, such as a lock wait, completes.
//
// A connection whose latest request had a token is left alone.
import type { X509Certificate } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { Socket } from 'node:net'
import { contained, type FaultHandler } from '../../../lib/contain.ts'

/** A fleet may share one certificate, so this is also the time over which its handshakes are spread. */
const RETIREMENT_LEAD_MS_MAX = 120_000
/** Timers do not follow the wall clock, so a long wait is divided. */
const WAIT_MS_MAX = 60_000

export const LOGIN_EXPIRED = 'The client certificate of this connection has expired; retry on a new connection.'

const logins = new WeakMap<object, CertificateLogin>()

export const loginOf = (connection: object | undefined): CertificateLogin | undefined =>
  connection === undefined ? undefined : logins.get(connection)

/** The gateway also accepts a token without a scheme. A proxy may forward basic authentication, which is ignored. */
export const hasToken = ({ authorization }: IncomingHttpHeaders): boolean =>
  authorization !== undefined && !/^basic /i.test(authorization)

export class CertificateLogin {
  /** Called when the connection should be retired, and again for each later request without a token. */
  onRetire: (() => void) | undefined
  readonly #name: string
  readonly #retiresAtMs: number
  readonly #expiresAtMs: number
  readonly #expiryListeners = new Set<() => void>()
  readonly #advance: () => void
  #timer: NodeJS.Timeout | undefined
  #usesToken = false
  #hasArrivedInTime = true

  /** Registers the login of a verified certificate, unless it has no common name or several. */
  static begin(socket: Socket, certificate: X509Certificate, expiresAtMs: number, onFault: FaultHandler): void {
    const name: unknown = certificate.toLegacyObject().subject?.CN
    if (typeof name !== 'string') return
    const login = new CertificateLogin(name, expiresAtMs, onFault)
    logins.set(socket, login)
    socket.once('close', () => clearTimeout(login.#timer))
  }

  private constructor(name: string, expiresAtMs: number, onFault: FaultHandler) {
    this.#name = name
    this.#expiresAtMs = expiresAtMs
    // A client that reconnects with the same certificate gets at least half of the remaining time, so it reconnects
    // only a few times. The jitter separates the nodes, because gRPC retries only once if a call meets a GOAWAY.
    const leadMs = Math.min(RETIREMENT_LEAD_MS_MAX, (expiresAtMs - Date.now()) / 2)
    this.#retiresAtMs = expiresAtMs - leadMs * (1 - Math.random() / 2)
    this.#advance = contained(() => this.#onTimer(), onFault)
    this.#wakeAt(this.#retiresAtMs)
  }

  /** The common name, unless the latest request arrived after the expiry. */
  get name(): string | undefined {
    return this.#hasArrivedInTime ? this.#name : undefined
  }

  get usesToken(): boolean {
    return this.#usesToken
  }

  get isRetired(): boolean {
    return !this.#usesToken && Date.now() >= this.#retiresAtMs
  }

  /**
   * Call this for every request, before `name`. `hasToken` is undefined for a request that needs no account. Returns
   * false if the request depends on the certificate and has only just missed its expiry, so that it should be retried.
   */
  admit(hasToken: boolean | undefined): boolean {
    this.#hasArrivedInTime = Date.now() < this.#expiresAtMs
    if (hasToken === undefined) return true
    const isLate = !this.#hasArrivedInTime && !hasToken && !this.#usesToken
    this.#usesToken = hasToken
    if (this.isRetired) this.onRetire?.()
    return !isLate
  }

  /** Calls the listener once, never synchronously. Returns a function that cancels the call. */
  onExpiry(listener: () => void): () => void {
    this.#expiryListeners.add(listener)
    if (Date.now() >= this.#expiresAtMs) this.#wakeAt(this.#expiresAtMs)
    return () => this.#expiryListeners.delete(listener)
  }

  #wakeAt(timeMs: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(this.#advance, Math.max(0, Math.min(WAIT_MS_MAX, timeMs - Date.now()))).unref()
  }

  #onTimer(): void {
    const nowMs = Date.now()
    if (this.isRetired) this.onRetire?.()
    if (nowMs < this.#expiresAtMs)
      return this.#wakeAt(nowMs < this.#retiresAtMs ? this.#retiresAtMs : this.#expiresAtMs)
    for (const listener of this.#expiryListeners) {
      this.#expiryListeners.delete(listener)
      listener()
    }
  }
}

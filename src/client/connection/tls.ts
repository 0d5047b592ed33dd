// Loads the client's CA, certificate and key, and opens TLS connections with them.
import { resolve } from 'node:path'
import type { SecureContext } from 'node:tls'
import type { buildConnector } from 'undici'
import { nameOfCertificate, parseMaterial, PEM_ROLES, type PemInputs, type TlsMaterial } from '../../tls/material.ts'
import { isPemPath, PemError, readPem } from '../../tls/pem.ts'
import { expiresSoon, validityOf, validityProblem, type Validity } from '../../tls/validity.ts'
import { argumentError } from '../errors/client-error.ts'
import { warn } from '../errors/warning.ts'
import type { TlsClientOptions } from '../options/options.ts'

/** Minimum interval between reloads of the files. */
const READ_MS = 1_000

export type Connect = buildConnector.connector

/** The TLS configuration of a client. It is validated before undici is loaded. */
export class ClientTls {
  readonly #options: TlsClientOptions
  readonly #prefix: string
  readonly #hasFiles: boolean
  /** Errors that occurred before a connection was established. */
  readonly #failures = new WeakSet()
  #inputs: PemInputs
  /** Undefined if the Node.js defaults apply. */
  #material: TlsMaterial | undefined
  /** Of the client certificate that new connections use, and of the first to expire that an open one may have. */
  #current: Validity | undefined
  #oldest: Validity | undefined
  #renewAtMs: number | undefined
  /** Why the last reload failed. */
  #rejection: string | undefined
  #readAtMs = performance.now()

  /** Throws a ClientError if an input is unreadable or invalid. Messages name the options with `prefix`. */
  constructor(options: TlsClientOptions, prefix = 'tls.') {
    this.#prefix = prefix
    if ((options.cert === undefined) !== (options.key === undefined))
      throw argumentError('BAD_PARAMETER', `${prefix}cert and ${prefix}key must be set together`)
    try {
      this.#inputs = readInputs(options, prefix)
      if (Object.keys(this.#inputs).length > 0) this.#use(parseMaterial(this.#inputs))
    } catch (error) {
      throw error instanceof PemError ? argumentError('BAD_PARAMETER', error.message) : error
    }
    // The application may change its working directory before a reload.
    const paths = PEM_ROLES.filter((role) => isPemPath(options[role]))
    this.#options = { ...options, ...Object.fromEntries(paths.map((role) => [role, resolve(options[role] as string)])) }
    this.#hasFiles = paths.length > 0
  }

  /** Returns the certificates for a new connection. */
  material(): TlsMaterial | undefined {
    this.#refresh()
    return this.#material
  }

  /**
   * Returns a connector that always uses the current certificates. `build` creates the connector for one secure
   * context.
   */
  connector(build: (context: SecureContext | undefined) => Connect): Connect {
    let material = this.#material
    let connect = build(material?.context)
    return (target, callback) => {
      if (this.material() !== material) connect = build((material = this.#material)?.context)
      connect(target, (...result) => {
        if (result[0] !== null) this.#failures.add(result[0])
        callback(...result)
      })
    }
  }

  /** Returns whether the error occurred while connecting, in which case no request was sent. */
  hasFailedToConnect(error: unknown): boolean {
    return typeof error === 'object' && error !== null && this.#failures.has(error)
  }

  /**
   * Returns true once if the client certificate of the open connections expires soon and has been renewed. The caller
   * must then replace them. Until then they stay, because they work, whereas the nodes may not accept the new one yet.
   * A fleet may share one certificate, so each client chooses a random point in the first half of the remaining time.
   */
  takeRenewal(): boolean {
    if (this.#oldest === undefined || !this.#hasFiles) return false
    const nowMs = Date.now()
    if (!expiresSoon(this.#oldest, nowMs)) return false
    this.#refresh()
    if (this.#current === undefined || this.#current.expiresAtMs <= this.#oldest.expiresAtMs) return false
    this.#renewAtMs ??= nowMs + (Math.random() * (this.#oldest.expiresAtMs - nowMs)) / 2
    if (nowMs < this.#renewAtMs) return false
    this.#renewAtMs = undefined
    this.#oldest = this.#current
    return true
  }

  #use(material: TlsMaterial): void {
    const [certificate] = material.chain
    this.#material = material
    this.#current = certificate && validityOf(certificate)
    if ((this.#current?.expiresAtMs ?? Infinity) < (this.#oldest?.expiresAtMs ?? Infinity)) this.#oldest = this.#current
    const problem = certificate && validityProblem(certificate, Date.now())
    if (problem !== undefined) warnOnce(`the certificate in ${this.#prefix}cert ${problem}`)
    for (const message of [...material.faults, ...material.warnings]) warnOnce(message)
  }

  /** Reloads the files. If they are unusable, the previous certificates stay in use until the next reload. */
  #refresh(): void {
    const now = performance.now()
    if (!this.#hasFiles || now - this.#readAtMs < READ_MS) return
    this.#readAtMs = now
    const previousRejection = this.#rejection
    this.#rejection = undefined
    try {
      const inputs = readInputs(this.#options, this.#prefix)
      if (PEM_ROLES.every((role) => inputs[role]?.text === this.#inputs[role]?.text)) return
      const material = parseMaterial(inputs)
      const problem = identityProblem(material)
      if (problem !== undefined && this.#material !== undefined && identityProblem(this.#material) === undefined)
        throw new PemError(problem)
      this.#use(material)
      this.#inputs = inputs
    } catch (error) {
      if (!(error instanceof PemError)) throw error
      this.#rejection = error.message
      // Files are replaced one at a time, so only a problem that persists is worth a warning.
      if (error.message === previousRejection)
        warnOnce(`ignoring the changed certificate files and keeping the previous ones: ${error.message}`)
    }
  }
}

function readInputs(options: TlsClientOptions, prefix: string): PemInputs {
  const given = PEM_ROLES.filter((role) => options[role] !== undefined)
  return Object.fromEntries(given.map((role) => [role, readPem(prefix + role, options[role]!)]))
}

/** Returns why a node would reject the client certificate now. An expired CA may be bypassed by one that it trusts. */
function identityProblem({ chain }: TlsMaterial): string | undefined {
  const nowMs = Date.now()
  const certificate = chain.find((each) => validityOf(each).startsAtMs > nowMs) ?? chain[0]
  if (certificate === undefined) return 'they do not contain a client certificate and its key'
  const problem = validityProblem(certificate, nowMs)
  return problem && `the certificate ${nameOfCertificate(certificate)} ${problem}`
}

/** An application may create many clients with the same options. */
const warned = new Set<string>()

function warnOnce(message: string): void {
  if (!warned.has(message)) warn(message)
  warned.add(message)
}

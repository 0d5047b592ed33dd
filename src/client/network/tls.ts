// Loads the client's CA, certificate and key, and opens TLS connections with them.
import { readFileSync } from 'node:fs'
import { createSecureContext } from 'node:tls'
import type { SecureContext } from 'node:tls'
import type { buildConnector } from 'undici'
import { refusal } from '../values/client-error.ts'
import type { TlsClientOptions } from '../values/options.ts'

const NAMES = ['ca', 'cert', 'key'] as const
type Texts = Readonly<Partial<Record<(typeof NAMES)[number], string>>>

/** Minimum interval between reloads of the files. */
const READ_MS = 1_000

export type Connect = buildConnector.connector

/** The TLS configuration of a client. It is validated before undici is loaded. */
export class ClientTls {
  readonly #options: TlsClientOptions
  readonly #hasFiles: boolean
  /** Errors that occurred before a connection was established. */
  readonly #failures = new WeakSet()
  #texts: Texts
  #context: SecureContext | undefined
  #readAtMs = performance.now()

  /** Throws a ClientError if a file is unreadable or the PEM data is invalid. */
  constructor(options: TlsClientOptions) {
    this.#options = options
    this.#hasFiles = NAMES.some((name) => isPath(options[name]))
    this.#texts = textsOf(options)
    this.#context = contextOf(this.#texts)
  }

  /**
   * Returns a connector that always uses the current certificates. `build` creates the connector for one secure
   * context.
   */
  connector(build: (context: SecureContext | undefined) => Connect): Connect {
    let context = this.#context
    let connect = build(context)
    return (target, callback) => {
      this.#refresh()
      if (context !== this.#context) connect = build((context = this.#context))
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
   * Reloads the files. During a rotation they may be missing or mismatched; the previous certificates then stay in use.
   */
  #refresh(): void {
    const now = performance.now()
    if (!this.#hasFiles || now - this.#readAtMs < READ_MS) return
    this.#readAtMs = now
    try {
      const texts = textsOf(this.#options)
      if (NAMES.every((name) => texts[name] === this.#texts[name])) return
      this.#context = contextOf(texts)
      this.#texts = texts
    } catch {
      // The next connection tries again.
    }
  }
}

const isPath = (value: string | Uint8Array | undefined): value is string =>
  typeof value === 'string' && !value.includes('-----BEGIN')

function textsOf(options: TlsClientOptions): Texts {
  return Object.fromEntries(
    NAMES.flatMap((name) => {
      const value = options[name]
      if (value === undefined) return []
      if (!isPath(value)) return [[name, withoutMarks(value)]]
      try {
        return [[name, withoutMarks(readFileSync(value))]]
      } catch (error) {
        throw refusal('BAD_PARAMETER', `tls.${name} cannot be read: ${messageOf(error)}`)
      }
    }),
  )
}

/** OpenSSL silently skips a certificate that follows a byte-order mark. */
const withoutMarks = (text: string | Uint8Array): string => Buffer.from(text).toString('utf8').replaceAll('\ufeff', '')

/** Returns undefined if the Node.js defaults apply. */
function contextOf(texts: Texts): SecureContext | undefined {
  if (NAMES.every((name) => texts[name] === undefined)) return undefined
  if ((texts.cert === undefined) !== (texts.key === undefined))
    throw refusal('BAD_PARAMETER', 'tls.cert and tls.key belong together: give both')
  if (texts.ca?.includes('-----BEGIN CERTIFICATE-----') === false)
    throw refusal('BAD_PARAMETER', 'tls.ca holds no certificate in PEM')
  try {
    return createSecureContext(texts)
  } catch (error) {
    throw refusal('BAD_PARAMETER', `the certificates in the option tls cannot be used: ${messageOf(error)}`)
  }
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

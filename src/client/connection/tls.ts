// Loads the client's CA, certificate and key, and opens TLS connections with them.
import { readFileSync } from 'node:fs'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { buildConnector } from 'undici'
import { messageOf } from '../../lib/errors.ts'
import { argumentError } from '../errors/client-error.ts'
import type { TlsClientOptions } from '../options/options.ts'

const NAMES = ['ca', 'cert', 'key'] as const
type Pems = Readonly<Partial<Record<(typeof NAMES)[number], string>>>

/** Minimum interval between reloads of the files. */
const READ_MS = 1_000

export type Connect = buildConnector.connector

/** The TLS configuration of a client. It is validated before undici is loaded. */
export class ClientTls {
  readonly #options: TlsClientOptions
  readonly #hasFiles: boolean
  /** Errors that occurred before a connection was established. */
  readonly #failures = new WeakSet()
  #pems: Pems
  #context: SecureContext | undefined
  #readAtMs = performance.now()

  /** Throws a ClientError if a file is unreadable or the PEM data is invalid. */
  constructor(options: TlsClientOptions) {
    this.#options = options
    this.#hasFiles = NAMES.some((name) => isPath(options[name]))
    this.#pems = readPems(options)
    this.#context = contextOf(this.#pems)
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
      const pems = readPems(this.#options)
      if (NAMES.every((name) => pems[name] === this.#pems[name])) return
      this.#context = contextOf(pems)
      this.#pems = pems
    } catch {
      // The next connection tries again.
    }
  }
}

const isPath = (value: string | Uint8Array | undefined): value is string =>
  typeof value === 'string' && !value.includes('-----BEGIN')

function readPems(options: TlsClientOptions): Pems {
  return Object.fromEntries(
    NAMES.flatMap((name) => {
      const value = options[name]
      if (value === undefined) return []
      if (!isPath(value)) return [[name, withoutBom(value)]]
      try {
        return [[name, withoutBom(readFileSync(value))]]
      } catch (error) {
        throw argumentError('BAD_PARAMETER', `tls.${name} cannot be read: ${messageOf(error)}`)
      }
    }),
  )
}

/** OpenSSL silently skips a certificate that follows a byte-order mark. */
const withoutBom = (text: string | Uint8Array): string => Buffer.from(text).toString('utf8').replaceAll('\ufeff', '')

/** Returns undefined if the Node.js defaults apply. */
function contextOf(pems: Pems): SecureContext | undefined {
  if (NAMES.every((name) => pems[name] === undefined)) return undefined
  if ((pems.cert === undefined) !== (pems.key === undefined))
    throw argumentError('BAD_PARAMETER', 'tls.cert and tls.key must be set together')
  if (pems.ca?.includes('-----BEGIN CERTIFICATE-----') === false)
    throw argumentError('BAD_PARAMETER', 'tls.ca does not contain a PEM certificate')
  try {
    return createSecureContext(pems)
  } catch (error) {
    throw argumentError('BAD_PARAMETER', `the certificates in the option tls are invalid: ${messageOf(error)}`)
  }
}

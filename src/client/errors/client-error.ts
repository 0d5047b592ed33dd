// ClientError, and the error codes that originate in the client.
import type { ErrorCode, Outcome } from '../../api/errors.ts'
import { isBranded } from '../../lib/brand.ts'

/** The client's own error codes, and whether each is retryable. All other codes come from the HTTP API. */
const CLIENT_CODES = {
  /** No endpoint was reachable, so nothing was sent. */
  UNAVAILABLE: true,
  /** The connection closed before the response was complete. */
  CONNECTION_LOST: true,
  /** The response came from a proxy, another service or a newer release of Quorate. */
  UNEXPECTED_ANSWER: false,
  /** `getJson` read a value that is not JSON or does not match the schema. */
  INVALID_VALUE: false,
  /** The caller's signal was aborted. */
  ABORTED: false,
  /** The client was closed, or is shutting down. */
  CLOSED: false,
} as const satisfies Record<string, boolean>

/** An error code from the server or the client, as listed in docs/reference/errors.md. @opaque */
export type ClientErrorCode = ErrorCode | keyof typeof CLIENT_CODES

/** The properties to pass to the `ClientError` constructor. Only `outcome` and `retryable` are required. @opaque */
export interface ClientErrorFacts {
  readonly outcome: Outcome
  readonly retryable: boolean
  readonly status?: number | undefined
  readonly details?: Readonly<Record<string, unknown>> | undefined
  readonly attempts?: number | undefined
  readonly cause?: unknown
}

const BRAND = 'quorate.ClientError'

/**
 * The error that a failed call rejects with. After a failed write, check `outcome` first:
 * - `not-applied`: the write had no effect and never will.
 * - `unknown`: the write may have been applied, or may be applied later. Retry it only if it has an `ifUnchanged`,
 *   `ifRevision` or `ifAbsent` condition.
 *
 * `instanceof` works across `require` and `import`, and across both packages.
 */
export class ClientError extends Error {
  /** Also matches errors created by another copy of the client. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isBranded(BRAND, ClientError, this, value)
  }

  static {
    Object.defineProperty(this.prototype, Symbol.for(BRAND), { value: true })
  }

  override readonly name = 'ClientError'
  /** Identifies the error. Unlike the message, it does not change between releases. */
  readonly code: ClientErrorCode
  /** `unknown` if any attempt may have been applied. Always `not-applied` for reads outside a `txn()`. */
  readonly outcome: Outcome
  /** True if the same call may succeed later. Whether a retry is safe depends on `outcome`. */
  readonly retryable: boolean
  /** HTTP status of the last response, if any. */
  readonly status: number | undefined
  /**
   * Additional fields, such as `currentRevision` or `reason` for a rejected write, `issues` for INVALID_VALUE,
   * `key`, `value` and `ttlMs` for OUT_OF_BOUNDS, and `limit` if a node responded with OVERLOADED.
   */
  readonly details: Readonly<Record<string, unknown>>
  /** Number of requests sent. 0 if the call failed before the first one. */
  readonly attempts: number

  constructor(code: ClientErrorCode, message: string, facts: ClientErrorFacts) {
    super(message, facts.cause === undefined ? undefined : { cause: facts.cause })
    this.code = code
    this.outcome = facts.outcome
    this.retryable = facts.retryable
    this.status = facts.status
    this.details = facts.details ?? {}
    this.attempts = facts.attempts ?? 0
  }
}

export const isRetryableClientCode = (code: keyof typeof CLIENT_CODES): boolean => CLIENT_CODES[code]

/** Creates the error for a call that is rejected before anything is sent. */
export const argumentError = (code: ErrorCode, message: string, details?: ClientErrorFacts['details']): ClientError =>
  new ClientError(code, message, { outcome: 'not-applied', retryable: false, details })

export const shutdownError = (name: string): ClientError =>
  new ClientError('CLOSED', `${name} was cancelled: the client is shutting down`, {
    outcome: 'not-applied',
    retryable: false,
  })

// The error table lists every error code with its HTTP status, its outcome and whether it is retryable. The server, the
// client, the CLI and the documentation all use it.

/** `not-applied`: the write had no effect and never will. `unknown`: it may or may not take effect, now or later. */
export type Outcome = 'not-applied' | 'unknown'

interface ErrorRow {
  /** Use `statusOf` for the status of a response, which also depends on its outcome. */
  readonly status: number
  /** The outcome of a failed write. For reads it is always `not-applied`. */
  readonly outcome: Outcome
  /** Whether the same request may succeed later, possibly on another node. */
  readonly isRetryable: boolean
  readonly title: string
}

const permanent = (status: number, title: string): ErrorRow => ({
  status,
  outcome: 'not-applied',
  isRetryable: false,
  title,
})
const retryable = (status: number, title: string, outcome: Outcome = 'not-applied'): ErrorRow => ({
  status,
  outcome,
  isRetryable: true,
  title,
})

export const ERRORS = {
  BAD_REQUEST: permanent(400, 'Invalid request'),
  KEY_REQUIRED: permanent(400, 'The key is missing'),
  KEY_TOO_LONG: permanent(400, 'The key is too long'),
  BAD_PARAMETER: permanent(400, 'Invalid parameter'),
  RANGE_TOO_LARGE: permanent(400, 'Too many keys for one command'),
  MALFORMED_HTTP: permanent(400, 'Malformed HTTP'),
  UNAUTHENTICATED: permanent(401, 'A valid token is required'),
  FORBIDDEN: permanent(403, 'This client, host or origin is not allowed'),
  PERMISSION_DENIED: permanent(403, 'Permission denied'),
  KEY_NOT_FOUND: permanent(404, 'The key does not exist'),
  LEASE_NOT_FOUND: permanent(404, 'The lease does not exist'),
  MEMBER_NOT_FOUND: permanent(404, 'The member does not exist'),
  STORE_NOT_FOUND: permanent(404, 'The store does not exist'),
  NOT_FOUND: permanent(404, 'Not found'),
  METHOD_NOT_ALLOWED: permanent(405, 'This path does not allow the method'),
  REQUEST_TIMEOUT: permanent(408, 'The request took too long to arrive'),
  CONFLICT: permanent(409, 'Conflict with the current state'),
  LEASE_FULL: permanent(409, 'Too many keys with a lease'),
  UPGRADE_PENDING: permanent(409, 'The cluster upgrade is not finished'),
  WOULD_LOSE_QUORUM: retryable(409, 'The change would lose quorum'),
  NOT_CAUGHT_UP: retryable(409, 'The member has not caught up'),
  CHANGE_IN_PROGRESS: retryable(409, 'Another membership change is in progress'),
  NOT_A_NUMBER: permanent(409, 'The value is not a 64-bit integer'),
  OUT_OF_BOUNDS: permanent(409, 'The counter would pass its bound'),
  COMPACTED: permanent(410, 'The revision has been compacted'),
  // An earlier attempt of the write may have been applied.
  SESSION_EXPIRED: { status: 410, outcome: 'unknown', isRetryable: false, title: 'The session has expired' },
  // An earlier attempt was executed, but its stored response has been erased, so its effect is unknown.
  RESPONSE_PURGED: { status: 410, outcome: 'unknown', isRetryable: false, title: 'The stored response was purged' },
  PRECONDITION_FAILED: permanent(412, 'The condition is not met'),
  VALUE_TOO_LARGE: permanent(413, 'The value or body is too large'),
  UNSUPPORTED_MEDIA_TYPE: permanent(415, 'The media type or encoding is not supported'),
  EXPECTATION_FAILED: permanent(417, 'The Expect header is not supported'),
  IDEMPOTENCY_MISMATCH: permanent(422, 'The Idempotency-Key was used for another request'),
  UNREACHABLE_ADDRESS: permanent(422, 'The leader cannot reach the new member'),
  LOCKED: permanent(423, 'Another client holds the lock'),
  OVERLOADED: retryable(429, 'A limit has been reached'),
  HEADERS_TOO_LARGE: permanent(431, 'The headers are too large'),
  INTERNAL: { status: 500, outcome: 'unknown', isRetryable: false, title: 'Internal error' },
  NO_LEADER: retryable(503, 'There is no leader'),
  NOT_READY: retryable(503, 'This node is not ready'),
  STATES_DIFFER: retryable(503, 'The members have different states'),
  TOO_STALE: retryable(503, 'This node is too far behind'),
  SHUTTING_DOWN: retryable(503, 'This node is shutting down'),
  LEADERSHIP_LOST: retryable(503, 'The leader changed before the outcome was known', 'unknown'),
  TIMEOUT: retryable(504, 'The request timed out', 'unknown'),
  NO_SPACE: permanent(507, 'Not enough free disk space'),
} as const satisfies Record<string, ErrorRow>

export type ErrorCode = keyof typeof ERRORS

/** Many HTTP libraries retry any request after these statuses, even a POST. */
export const invitesRetry = (status: number): boolean => status === 429 || status === 503

/** Returns the HTTP status of an error. It invites no retry if the write may have been applied. */
export function statusOf(code: ErrorCode, outcome: Outcome): number {
  const { status } = ERRORS[code]
  return outcome === 'unknown' && invitesRetry(status) ? 504 : status
}

export interface ErrorOptions {
  /** Overrides the table. For example, `SHUTTING_DOWN` is `unknown` for a write that was already proposed. */
  readonly outcome?: Outcome
  /** Additional fields of the problem document, such as `currentRevision`. */
  readonly details?: Readonly<Record<string, string | number>>
  readonly cause?: unknown
}

/** An error that is safe to send to a client. The message says what failed and what to do. */
export class QuorateError extends Error {
  override readonly name = 'QuorateError'
  readonly code: ErrorCode
  readonly status: number
  readonly outcome: Outcome
  readonly isRetryable: boolean
  readonly details: Readonly<Record<string, string | number>>

  constructor(code: ErrorCode, message: string, options: ErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    const row: ErrorRow = ERRORS[code]
    this.code = code
    this.outcome = options.outcome ?? row.outcome
    this.status = statusOf(code, this.outcome)
    this.isRetryable = row.isRetryable
    this.details = options.details ?? {}
  }
}

export const isErrorCode = (code: string): code is ErrorCode => Object.hasOwn(ERRORS, code)

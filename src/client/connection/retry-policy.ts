// Decides whether to retry a failed attempt, based on the failure and the kind of request. A write is retried only if
// it was definitely not applied, or if a session guarantees that it is applied at most once.
import type { ErrorCode, Outcome } from '../../api/errors.ts'
import type { TransportFailure } from './transport.ts'

/**
 * - `read`: has no side effects, so it can always be retried.
 * - `write` and `admin`: a duplicate is harmful. A second put could overwrite another client's write, and a second
 *   transfer would move leadership again.
 * - `repeatable`: a write that is idempotent, either inherently or because it uses a session.
 */
export type RequestKind = 'read' | 'write' | 'admin' | 'repeatable'

/**
 * The cause of a failed attempt: a transport failure, a timeout, a token file that has not been renewed yet, a server
 * error code, or a code that this release does not recognize.
 */
export type FailureKind = TransportFailure | 'timeout' | 'outdated-token' | 'unknown-code' | ErrorCode

/**
 * - `elsewhere`: retry immediately at an untried endpoint, or after a backoff if there is none.
 * - `later`: retry after a backoff.
 * - `fail`: reject the call.
 */
export type RetryDecision = 'elsewhere' | 'later' | 'fail'

/** The decision for each kind of request. Reads use the `repeatable` column. */
type Row = readonly [repeatable: RetryDecision, write: RetryDecision, admin: RetryDecision]

const FAIL: Row = ['fail', 'fail', 'fail']

/**
 * The table covers reads, repeatable writes, and other writes whose outcome is `not-applied`. `decide` never retries
 * the remaining writes.
 */
const RETRY_TABLE: Readonly<Record<FailureKind, Row>> = {
  // Transport failures and timeouts. A write may have been applied unless nothing was sent.
  'not-sent': ['elsewhere', 'elsewhere', 'elsewhere'],
  broken: ['elsewhere', 'fail', 'fail'],
  unreadable: ['elsewhere', 'fail', 'fail'],
  timeout: ['elsewhere', 'fail', 'fail'],

  // Another node may be able to serve the request. For example, a node without a leader may be the only one that is
  // partitioned.
  NO_LEADER: ['elsewhere', 'elsewhere', 'elsewhere'],
  NOT_READY: ['elsewhere', 'elsewhere', 'elsewhere'],
  SHUTTING_DOWN: ['elsewhere', 'elsewhere', 'elsewhere'],
  TOO_STALE: ['elsewhere', 'elsewhere', 'elsewhere'],
  TIMEOUT: ['elsewhere', 'elsewhere', 'elsewhere'],
  // The request did not arrive in time, for example because the node or the network stalled.
  REQUEST_TIMEOUT: ['elsewhere', 'elsewhere', 'elsewhere'],

  // All nodes forward to the same leader, so an immediate retry elsewhere would only add to its load.
  OVERLOADED: ['later', 'later', 'later'],
  LEADERSHIP_LOST: ['later', 'later', 'later'],
  CHANGE_IN_PROGRESS: ['later', 'later', 'later'],
  STATES_DIFFER: ['later', 'later', 'later'],

  // The token file will get a new JWT.
  'outdated-token': ['later', 'later', 'later'],

  // A retry would get the same response, or the code is unknown to this release.
  'unknown-code': FAIL,
  BAD_REQUEST: FAIL,
  KEY_REQUIRED: FAIL,
  KEY_TOO_LONG: FAIL,
  BAD_PARAMETER: FAIL,
  RANGE_TOO_LARGE: FAIL,
  MALFORMED_HTTP: FAIL,
  UNAUTHENTICATED: FAIL,
  FORBIDDEN: FAIL,
  PERMISSION_DENIED: FAIL,
  KEY_NOT_FOUND: FAIL,
  LEASE_NOT_FOUND: FAIL,
  MEMBER_NOT_FOUND: FAIL,
  STORE_NOT_FOUND: FAIL,
  NOT_FOUND: FAIL,
  METHOD_NOT_ALLOWED: FAIL,
  CONFLICT: FAIL,
  LEASE_FULL: FAIL,
  NOT_A_NUMBER: FAIL,
  OUT_OF_BOUNDS: FAIL,
  UPGRADE_PENDING: FAIL,
  WOULD_LOSE_QUORUM: FAIL,
  NOT_CAUGHT_UP: FAIL,
  UNREACHABLE_ADDRESS: FAIL,
  COMPACTED: FAIL,
  SESSION_EXPIRED: FAIL,
  RESPONSE_PURGED: FAIL,
  PRECONDITION_FAILED: FAIL,
  VALUE_TOO_LARGE: FAIL,
  UNSUPPORTED_MEDIA_TYPE: FAIL,
  EXPECTATION_FAILED: FAIL,
  IDEMPOTENCY_MISMATCH: FAIL,
  LOCKED: FAIL,
  HEADERS_TOO_LARGE: FAIL,
  INTERNAL: FAIL,
  NO_SPACE: FAIL,
}

const COLUMN: Readonly<Record<RequestKind, 0 | 1 | 2>> = { read: 0, repeatable: 0, write: 1, admin: 2 }

export function decide(kind: RequestKind, failure: FailureKind, outcome: Outcome): RetryDecision {
  // The outcome is checked first, because SHUTTING_DOWN, TIMEOUT and LEADERSHIP_LOST can have either outcome.
  if (outcome === 'unknown' && (kind === 'write' || kind === 'admin')) return 'fail'
  return RETRY_TABLE[failure][COLUMN[kind]]
}

const DOWN: ReadonlySet<FailureKind> = new Set<FailureKind>([
  'not-sent',
  'broken',
  'unreadable',
  'timeout',
  'NOT_READY',
  'SHUTTING_DOWN',
])

/** Returns whether the failure is specific to the endpoint, so that other calls should avoid it for a while. */
export const isEndpointDown = (failure: FailureKind): boolean => DOWN.has(failure)

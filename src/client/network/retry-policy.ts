// The retry table: what follows a failed attempt, by failure and kind of request. A write is repeated only if it certainly was not applied, or
// if a session makes sure that it is applied once.
import { ERRORS } from '../../api/errors.ts'
import type { ErrorCode, Outcome } from '../../api/errors.ts'
import type { Prng } from '../../lib/prng.ts'
import type { TransportFailure } from './transport.ts'

/**
 * `read`: changes nothing, so it may always be repeated. `write` and `admin`: a repeat could do harm. A second put can undo another client's
 * write, a second transfer moves leadership twice. `repeatable`: a change that has its effect once, however often it is sent, due to a session
 * or by its nature.
 */
export type RequestKind = 'read' | 'write' | 'admin' | 'repeatable'

/**
 * How an attempt can fail: in the transport, by a timeout, with an error code of the server, or with a code that this release does not know.
 */
export type FailureKind = TransportFailure | 'timeout' | 'unknown-code' | ErrorCode

/**
 * `elsewhere`: retry at once at an endpoint that this call has not tried, or after a pause if there is none.
 * `later`: retry after a pause. `fail`: reject the call.
 */
export type Decision = 'elsewhere' | 'later' | 'fail'

/** The first column holds for reads as well. */
type Row = readonly [repeatable: Decision, write: Decision, admin: Decision]

const FAIL: Row = ['fail', 'fail', 'fail']

/** Holds while the outcome is `not-applied`, and for everything repeatable. `decide` overrules it for other changes. */
const RETRY_TABLE: Readonly<Record<FailureKind, Row>> = {
  // Transport and timeout. Unless nothing was sent, a change may have been applied.
  'not-sent': ['elsewhere', 'elsewhere', 'elsewhere'],
  broken: ['elsewhere', 'fail', 'fail'],
  unreadable: ['elsewhere', 'fail', 'fail'],
  timeout: ['elsewhere', 'fail', 'fail'],

  // This node cannot serve the request now, but another may: a node without a leader may be the only one cut off.
  NO_LEADER: ['elsewhere', 'elsewhere', 'elsewhere'],
  NOT_READY: ['elsewhere', 'elsewhere', 'elsewhere'],
  SHUTTING_DOWN: ['elsewhere', 'elsewhere', 'elsewhere'],
  TOO_STALE: ['elsewhere', 'elsewhere', 'elsewhere'],
  TIMEOUT: ['elsewhere', 'elsewhere', 'elsewhere'],

  // All nodes forward to the same leader: an immediate retry elsewhere would only add to its load.
  OVERLOADED: ['later', 'later', 'later'],
  LEADERSHIP_LOST: ['later', 'later', 'later'],
  CHANGE_IN_PROGRESS: ['later', 'later', 'later'],
  STATES_DIFFER: ['later', 'later', 'later'],

  // A repeat gets the same answer, or this release does not know the code.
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
  NOT_FOUND: FAIL,
  METHOD_NOT_ALLOWED: FAIL,
  REQUEST_TIMEOUT: FAIL,
  CONFLICT: FAIL,
  LEASE_FULL: FAIL,
  NOT_A_NUMBER: FAIL,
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

export function decide(kind: RequestKind, failure: FailureKind, outcome: Outcome): Decision {
  // Before the table: the node sends SHUTTING_DOWN, TIMEOUT and LEADERSHIP_LOST with either outcome.
  if (outcome === 'unknown' && (kind === 'write' || kind === 'admin')) return 'fail'
  return RETRY_TABLE[failure][COLUMN[kind]]
}

export const isErrorCode = (code: string): code is ErrorCode => Object.hasOwn(ERRORS, code)

const DOWN: ReadonlySet<FailureKind> = new Set<FailureKind>([
  'not-sent',
  'broken',
  'unreadable',
  'timeout',
  'NOT_READY',
  'SHUTTING_DOWN',
])

/** The failure concerns the endpoint itself: other calls should avoid it for a while. */
export const isEndpointDown = (failure: FailureKind): boolean => DOWN.has(failure)

export const PAUSE = {
  /** First pause: about one round trip of a healthy cluster. Milliseconds. */
  msMin: 20,
  /** Longest pause: while the cluster is down, each call makes about one request a second. Milliseconds. */
  msMax: 1_000,
} as const

/** The pause before the next attempt: doubles each time, with a random upper half, and is never shorter than `retryAfterMs` of the node. */
export function pauseMs(pausesBefore: number, retryAfterMs: number, prng: Prng): number {
  const ceiling = Math.min(PAUSE.msMax, PAUSE.msMin * 2 ** Math.min(pausesBefore, 16))
  const drawn = prng.between(Math.ceil(ceiling / 2), ceiling)
  // Random here, too: the node gave the same number to all its clients.
  return retryAfterMs > 0 ? Math.max(drawn, retryAfterMs + prng.below(Math.ceil(retryAfterMs / 4) + 1)) : drawn
}

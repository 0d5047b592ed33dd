// Maps errors to gRPC status codes and messages. etcd clients match the messages in `ETCD` literally; all others are
// Quorate's own.
import { DuplicateWriteError } from '../../api/command-validation.ts'
import { limitOf, type LimitName } from '../../api/overload.ts'
import { QuorateError, type ErrorCode } from '../../api/errors.ts'
import { errorOfRejection, type RejectionReason } from '../../api/rejections.ts'
import { DecodeError } from '../../lib/bytes.ts'

export const CODE = {
  ok: 0,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const

/** An error with a gRPC status code. */
export class GrpcError extends Error {
  override readonly name = 'Status'
  readonly code: number
  /** The limit that was reached. It is sent separately, because clients match the message. */
  readonly limit: LimitName | undefined

  constructor(code: number, message: string, limit?: LimitName) {
    super(message)
    this.code = code
    this.limit = limit
  }
}

const status = (code: number, text: string) => (): GrpcError => new GrpcError(code, `etcdserver: ${text}`)

/** Errors that etcd clients recognise by their message, which must not change. */
export const ETCD = {
  keyMissing: status(CODE.invalidArgument, 'key is not provided'),
  keyNotFound: status(CODE.invalidArgument, 'key not found'),
  valueGiven: status(CODE.invalidArgument, 'value is provided'),
  leaseGiven: status(CODE.invalidArgument, 'lease is provided'),
  tooManyOperations: status(CODE.invalidArgument, 'too many operations in txn request'),
  duplicateKey: status(CODE.invalidArgument, 'duplicate key given in txn request'),
  tooLarge: status(CODE.invalidArgument, 'request is too large'),
  compacted: status(CODE.outOfRange, 'mvcc: required revision has been compacted'),
  futureRevision: status(CODE.outOfRange, 'mvcc: required revision is a future revision'),
  noSpace: status(CODE.resourceExhausted, 'mvcc: database space exceeded'),
  leaseNotFound: status(CODE.notFound, 'requested lease not found'),
  leaseExists: status(CODE.failedPrecondition, 'lease already exists'),
  ttlTooLarge: status(CODE.outOfRange, 'too large lease TTL'),
  memberNotFound: status(CODE.notFound, 'member not found'),
  noLeader: status(CODE.unavailable, 'no leader'),
  timedOut: status(CODE.unavailable, 'request timed out'),
  leaderFailed: status(CODE.unavailable, 'request timed out, possibly due to previous leader failure'),
  stopped: status(CODE.unavailable, 'server stopped'),
  loginExpired: status(CODE.unavailable, 'the client certificate of this connection has expired; reconnect'),
  busy: (limit?: LimitName) => new GrpcError(CODE.resourceExhausted, 'etcdserver: too many requests', limit),
  authOff: status(CODE.failedPrecondition, 'authentication is not enabled'),
  authFailed: status(CODE.invalidArgument, 'authentication failed, invalid user ID or password'),
  badSort: status(CODE.invalidArgument, 'invalid sort option'),
  userMissing: status(CODE.invalidArgument, 'user name is empty'),
  userNotFound: status(CODE.failedPrecondition, 'user name not found'),
  roleNotFound: status(CODE.failedPrecondition, 'role name not found'),
  badToken: status(CODE.unauthenticated, 'invalid auth token'),
  denied: status(CODE.permissionDenied, 'permission denied'),
  nobodyLeads: () => new GrpcError(CODE.unknown, 'election: no leader'),
  notLeader: () => new GrpcError(CODE.unknown, 'election: not leader'),
  leaderMissing: () => new GrpcError(CODE.unknown, '"leader" field must be provided'),
} as const

const ERROR_CODES: Readonly<Record<number, ErrorCode>> = {
  [CODE.notFound]: 'NOT_FOUND',
  [CODE.permissionDenied]: 'PERMISSION_DENIED',
  [CODE.resourceExhausted]: 'OVERLOADED',
  [CODE.failedPrecondition]: 'CONFLICT',
  [CODE.outOfRange]: 'COMPACTED',
  [CODE.unimplemented]: 'METHOD_NOT_ALLOWED',
  [CODE.internal]: 'INTERNAL',
  [CODE.unavailable]: 'NOT_READY',
  [CODE.unauthenticated]: 'UNAUTHENTICATED',
}

/**
 * Returns the Quorate error code under which the metrics count a call. Two statuses cover both failures of the cluster
 * and harmless errors, so the code of their `cause` is used: the alerts must tell a full disk from an overload.
 */
export function errorCodeOf({ code }: GrpcError, cause: unknown): ErrorCode {
  const isAmbiguous = code === CODE.resourceExhausted || code === CODE.unavailable
  return isAmbiguous && cause instanceof QuorateError ? cause.code : (ERROR_CODES[code] ?? 'BAD_REQUEST')
}

/** An UNIMPLEMENTED error. The message should name the alternative in Quorate. */
export const unsupported = (message: string): GrpcError => new GrpcError(CODE.unimplemented, message)

const BY_CODE: Partial<Record<ErrorCode, (limit?: LimitName) => GrpcError>> = {
  KEY_REQUIRED: ETCD.keyMissing,
  VALUE_TOO_LARGE: ETCD.tooLarge,
  UNAUTHENTICATED: ETCD.badToken,
  PERMISSION_DENIED: ETCD.denied,
  LEASE_NOT_FOUND: ETCD.leaseNotFound,
  MEMBER_NOT_FOUND: ETCD.memberNotFound,
  COMPACTED: ETCD.compacted,
  // The revision is the only parameter of these reads that can be invalid.
  BAD_PARAMETER: ETCD.futureRevision,
  NO_LEADER: ETCD.noLeader,
  // An etcd member that is behind lets requests time out.
  TOO_STALE: ETCD.timedOut,
  TIMEOUT: ETCD.timedOut,
  LEADERSHIP_LOST: ETCD.leaderFailed,
  SHUTTING_DOWN: ETCD.stopped,
  OVERLOADED: ETCD.busy,
  NO_SPACE: ETCD.noSpace,
}

/** Status codes of errors that keep their own message. Unlisted errors without effect become INVALID_ARGUMENT. */
const CODES_WITH_OWN_MESSAGE: Partial<Record<ErrorCode, number>> = {
  // Clients would retry RESOURCE_EXHAUSTED, but the same request would fail again.
  LEASE_FULL: CODE.failedPrecondition,
  UPGRADE_PENDING: CODE.unimplemented,
  FORBIDDEN: CODE.permissionDenied,
  CONFLICT: CODE.failedPrecondition,
  WOULD_LOSE_QUORUM: CODE.failedPrecondition,
  NOT_CAUGHT_UP: CODE.failedPrecondition,
  NOT_READY: CODE.unavailable,
  CHANGE_IN_PROGRESS: CODE.unavailable,
  STATES_DIFFER: CODE.unavailable,
  INTERNAL: CODE.internal,
}

const BY_REASON: Partial<Record<RejectionReason, () => GrpcError>> = {
  'lease-exists': ETCD.leaseExists,
  'future-revision': ETCD.futureRevision,
  'foreign-lease': ETCD.denied,
  'key-missing': ETCD.keyNotFound,
}

/** Converts a rejection by the state machine. */
export const rejectionError = (reason: RejectionReason): GrpcError =>
  BY_REASON[reason]?.() ?? statusOf(errorOfRejection(reason))

/** Returns undefined for an unexpected error. */
export function knownStatus(error: unknown): GrpcError | undefined {
  if (error instanceof GrpcError) return error
  if (error instanceof DuplicateWriteError) return ETCD.duplicateKey()
  if (error instanceof DecodeError) return new GrpcError(CODE.invalidArgument, error.message)
  return error instanceof QuorateError ? statusOf(error) : undefined
}

function statusOf(error: QuorateError): GrpcError {
  const { code, message, outcome } = error
  const fallback = outcome === 'unknown' ? CODE.unknown : CODE.invalidArgument
  return BY_CODE[code]?.(limitOf(error)) ?? new GrpcError(CODES_WITH_OWN_MESSAGE[code] ?? fallback, message)
}

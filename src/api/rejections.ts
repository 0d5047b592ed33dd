// The reasons for which the state machine rejects a command. A rejected command has no effect. The server and the
// client use the same error code and message for each reason.
import { QuorateError, type ErrorCode } from './errors.ts'
import { OVERLOAD_LIMITS, overloaded, type LimitName } from './overload.ts'

interface Rejection {
  /** The number in encoded results (FORMAT.md). Numbers are never reused. */
  readonly number: number
  readonly code: ErrorCode
  /** A complete sentence that says what failed and, unless it is obvious, what to do. */
  readonly detail: string
  readonly limit?: LimitName
}

const row = (number: number, code: ErrorCode, detail: string): Rejection => ({ number, code, detail })
const quota = (number: number, limit: LimitName): Rejection => ({
  number,
  code: 'OVERLOADED',
  detail: OVERLOAD_LIMITS[limit].detail,
  limit,
})

export const REJECTIONS = {
  /** `add` found a value that is not a decimal int64, or the sum would overflow. */
  'not-a-number': row(0, 'NOT_A_NUMBER', 'The value is not a decimal 64-bit integer, or the sum would overflow.'),
  'lease-not-found': row(
    1,
    'LEASE_NOT_FOUND',
    'The lease does not exist: it expired, was revoked or was never granted.',
  ),
  'lease-exists': row(2, 'CONFLICT', 'A lease with this id already exists; choose another id.'),
  'lease-full': row(
    3,
    'LEASE_FULL',
    'Too many keys are attached to this lease, or to all leases together. Use another lease, or delete keys.',
  ),
  'too-many-leases': quota(4, 'leases'),
  'range-too-large': row(
    5,
    'RANGE_TOO_LARGE',
    'The range is too large: a command can change or scan 50,000 keys, and a transaction can scan 100,000. Split it with from and to; quorate del --prefix does so automatically.',
  ),
  /** The token in the fence does not hold its lock. */
  fenced: row(6, 'PRECONDITION_FAILED', 'The token does not hold the lock or lead the election.'),
  'token-not-found': row(7, 'NOT_FOUND', 'The token is not in the queue: it was released, or its lease expired.'),
  /** The wait timed out, or the wait time was 0. */
  locked: row(8, 'LOCKED', 'Another client holds the lock and did not release it within the wait time.'),
  'queue-full': quota(9, 'lock-queue'),
  /** The session is unknown or has expired, so a retry cannot be recognized. */
  'session-gone': row(
    10,
    'SESSION_EXPIRED',
    'The session does not exist or has expired. An earlier attempt of the write may have been applied; read to find out.',
  ),
  /** The client has already acknowledged this sequence number. */
  'sequence-forgotten': row(
    11,
    'SESSION_EXPIRED',
    'The result was already acknowledged and has been discarded. An earlier attempt of the write may have been applied; read to find out.',
  ),
  'too-many-sessions': quota(12, 'sessions'),
  'too-many-sequences': quota(13, 'session-results'),
  'too-many-idempotency-keys': quota(14, 'idempotency-keys'),
  'idempotency-mismatch': row(
    15,
    'IDEMPOTENCY_MISMATCH',
    'This Idempotency-Key was used for another request; use a new one.',
  ),
  /** The result exceeds what a transaction may read, or what can be stored for a retry. */
  'result-too-large': row(
    16,
    'BAD_REQUEST',
    'The result is too large. A command can read 4 MiB; with an Idempotency-Key or a session, its result is limited to 16 KiB.',
  ),
  compacted: row(17, 'COMPACTED', 'The history below this revision is already compacted.'),
  'future-revision': row(18, 'BAD_PARAMETER', 'The revision is higher than the current revision of the store.'),
  /** Returned for `onlyWaiting` when the token already holds the lock. */
  held: row(19, 'CONFLICT', 'The token already holds the lock, so it was not removed from the queue.'),
  /** `append` would exceed the maximum value size. */
  'value-too-large': row(20, 'VALUE_TOO_LARGE', 'The value would exceed the limit of 1.5 MiB.'),
  /** The operation requires a higher cluster version. */
  'upgrade-pending': row(
    21,
    'UPGRADE_PENDING',
    'The operation is not available until the cluster upgrade is finished. Once all members run the new release, run quorate upgrade finish.',
  ),
  /** Permissions were revoked after the command was authorized. The submitting node authorizes it again and retries. */
  unchecked: row(22, 'NOT_READY', 'Permissions have changed; retry.'),
  /** Released web UIs match the first two words of the message. */
  'foreign-lease': row(
    23,
    'PERMISSION_DENIED',
    'The lease or lock belongs to another account, or this account lacks a permission on its lock or its keys.',
  ),
  'auth-exists': row(24, 'CONFLICT', 'Accounts already exist. If no admin token is left, run quorate auth rescue.'),
  'role-missing': row(25, 'CONFLICT', 'The account refers to a role that does not exist; create the role first.'),
  'role-in-use': row(
    26,
    'CONFLICT',
    'The role is still assigned to accounts, or is the built-in admin role, which cannot be changed. Remove it from the accounts first.',
  ),
  'account-missing': row(27, 'NOT_FOUND', 'There is no such account or token; quorate auth list shows them.'),
  'last-admin': row(
    28,
    'CONFLICT',
    'The change would leave no administrator with a non-expiring token. First give another account the admin role and a token that does not expire.',
  ),
  'too-many-accounts': quota(29, 'accounts'),
  /** `revise`, and a put that keeps the TTL, require an existing key. */
  'key-missing': row(30, 'KEY_NOT_FOUND', 'The key does not exist or has expired, so it has no TTL to keep.'),
  /**
   * Replaces a stored result that contained a purged value. This is the only reason for which the command was actually
   * executed.
   */
  'result-purged': row(
    31,
    'RESPONSE_PURGED',
    'The request was already executed and is not executed again, but its response contained a purged value and was erased. Read the keys to see the effect.',
  ),
  'too-many-gaps': row(32, 'CONFLICT', 'The revision has already been advanced 256 times, which is the maximum.'),
  'catalog-outdated': row(33, 'CONFLICT', 'The catalog of stores has changed in the meantime; retry.'),
  /** `main` cannot enforce accounts while the catalog has a store that does not. */
  'store-open': row(
    34,
    'CONFLICT',
    'Every store must enforce accounts if main does. Run quorate auth init and quorate auth mode enforce with --store first.',
  ),
  'out-of-bounds': row(35, 'OUT_OF_BOUNDS', 'The sum would pass the bound of the counter.'),
  /** `touch` must not keep other keys or a lock alive. */
  'shared-lease': row(
    36,
    'CONFLICT',
    'The key has no TTL of its own: its lease was granted separately, or is shared with other keys. Renew that lease, or give the key its own TTL.',
  ),
} as const satisfies Readonly<Record<string, Rejection>>

export type RejectionReason = keyof typeof REJECTIONS

export function errorOfRejection(reason: RejectionReason): QuorateError {
  const { code, detail, limit } = REJECTIONS[reason]
  return limit === undefined ? new QuorateError(code, detail) : overloaded(limit)
}

/** Like the detail of `locked`, but names the lock and, if it is known, the owner of its holder. */
export function lockedDetail(kind: 'lock' | 'election', name: string, owner: string | undefined): string {
  const holder = owner === undefined || owner === '' ? 'another client' : JSON.stringify(owner)
  const held = `The ${kind} ${JSON.stringify(name)} is ${kind === 'lock' ? 'held' : 'led'} by ${holder}`
  return `${held}, and did not become free within the wait time.`
}

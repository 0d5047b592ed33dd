// The components of the OpenAPI document, whose names are public. Documents that the client parses are declared in
// other files, so that the client does not include this one.
import type { StepName } from '../commands.ts'
import { ERRORS } from '../errors.ts'
import { electionLeader, nameFields, waiter } from './coordination.ts'
import { Entry, pageFields } from './entries.ts'
import { healthReport, versionInfo } from './status.ts'
import {
  count,
  either,
  flag,
  leaseId,
  list,
  matching,
  memberName,
  object,
  oneOf,
  optional,
  orNull,
  record,
  refined,
  text,
  type Optional,
} from './shape.ts'

export { AuthAnswer, AuthSelfAnswer, TokenAnswer } from './accounts.ts'
export { ClientsAnswer } from './callers.ts'
export { LeaseInfoAnswer, LeasesAnswer, LockInfoAnswer } from './coordination.ts'
export { DiffAnswer, HistoryAnswer, RevertAnswer } from './history.ts'
export { LocksAnswer } from './held-locks.ts'
export { MembersAnswer } from './members.ts'
export { DiagnosticsAnswer, ReportsAnswer } from './diagnostics.ts'
export { PurgeAnswer, PurgeStatusAnswer } from './purge.ts'
export * from './requests.ts'
export { ClusterAnswer, MemberAnswer, RaiseVersionAnswer, StatusAnswer } from './status.ts'
export { CreatedStoreAnswer, DroppedStoreAnswer, StoreAnswer, StoresAnswer } from './stores.ts'
export { Entry }

const problem = object({
  /** `urn:quorate:problem:` and the code in lower case with hyphens. */
  type: text,
  /** A fixed summary of the code. */
  title: text,
  status: count,
  /** Says what failed and what to do. */
  detail: text,
  /** Identifies the error. Unlike the texts, it does not change between releases. */
  code: oneOf(...Object.keys(ERRORS)),
  /** `not-applied`: the write had no effect and never will. `unknown`: it may have been applied, or may still be. */
  outcome: oneOf('not-applied', 'unknown'),
  /** The same request may succeed later, perhaps on another node. */
  retryable: flag,
  /** With COMPACTED: the oldest revision that can still be read. */
  compactRevision: optional(count),
  /** With COMPACTED because of a purge: the key can be read from this revision on. */
  purgedBelow: optional(count),
  /** With a failed condition: the `modRevision` of the key, or 0 if it does not exist. */
  currentRevision: optional(count),
  /**
   * With PRECONDITION_FAILED: `fenced` if the fence has been lost, or `Quorate-Store` names another store. With
   * PERMISSION_DENIED: `foreign-lease` if the account may not use the lease or lock of a write. With BAD_REQUEST:
   * `invalid-json` if the body cannot be parsed.
   */
  reason: optional(text),
  /** With OVERLOADED: the name of the limit that was reached, such as `pending-writes`. */
  limit: optional(text),
  /** With 429, 503 and some 504 errors: when to retry. Check `outcome` before you retry a write. */
  retryAfterMs: optional(count),
  /** If the connection does not meet the TLS requirements of the node: what it lacks. */
  needs: optional(oneOf('https', 'client-certificate')),
  /** With OUT_OF_BOUNDS: the key of the counter, or `key64` if it is not valid UTF-8. */
  key: optional(text),
  /** With OUT_OF_BOUNDS: the unchanged value of the counter, in decimal. */
  value: optional(text),
  /** With OUT_OF_BOUNDS: the remaining TTL of the counter in milliseconds, if it has one. */
  ttlMs: optional(count),
  /** With a revert that failed partway: the number of keys that it wrote. */
  keysWritten: optional(count),
})
export const Problem = refined(problem, { additionalProperties: true })

// ----------------------------------------------------------------------------------------------- keys and transactions

const revision = refined(count, { description: 'The revision of the store afterwards.' })
const deleted = refined(count, { description: 'The number of deleted keys.' })
const int64 = matching(/^-?[0-9]{1,19}$/)
const prev = optional(orNull(Entry))

export const EntryPage = object({
  /** The revision of the listing, equal on all pages. */
  revision: count,
  /** The number of entries on this page or, with `countOnly`, in the whole range. */
  count,
  ...pageFields,
  /** With `keysOnly`, the entries have no values. */
  entries: optional(list(Entry)),
  /** With `separator`: the prefixes under which keys were grouped. */
  prefixes: optional(list(text)),
  /** The prefixes that are not valid UTF-8, in base64url. */
  prefixes64: optional(list(text)),
})

const counterTtlMs = optional(refined(count, { description: 'The remaining TTL of the counter, if it has one.' }))

export const AddAnswer = object({ value: int64, ttlMs: counterTtlMs, revision })
export const PutAnswer = object({ prev: orNull(Entry) })
export const DeleteAnswer = object({ deleted, revision, prev })

const stepResult = object<Record<StepName, Optional>>({
  put: optional(object({ created: flag, prev })),
  delete: optional(object({ deleted, prev })),
  add: optional(object({ value: int64, ttlMs: counterTtlMs })),
  touch: optional(object({ found: flag })),
  append: optional(object({ created: flag })),
  get: optional(object({ count, more: flag, entries: optional(list(Entry)) })),
  txn: optional({ $ref: '#/components/schemas/NestedTxnAnswer' }),
})

export const NestedTxnAnswer = object({
  /** Whether all comparisons were true. */
  succeeded: flag,
  /** One for each operation of the executed branch. */
  results: list(refined(stepResult, { minProperties: 1, maxProperties: 1 })),
})
export const TxnAnswer = object({ ...NestedTxnAnswer.properties, revision })

// ----------------------------------------------------------------------------------------- leases, locks and elections

export const KeepAliveAnswer = object({
  /** The time until the lease expires, which is its granted TTL. */
  ttlMs: count,
})
export const LeaseAnswer = object({ id: leaseId, ...KeepAliveAnswer.properties })
export const RevokeAnswer = object({ deleted, revision })
export const LockAnswer = object({ token: waiter.properties.token, lease: leaseId })

export const UnlockAnswer = object({
  /** Whether the token held the lock; false if it only waited. */
  wasHeld: flag,
  revision,
})

export const ElectionAnswer = either(LockAnswer, object({ revision }))

export const ElectionInfoAnswer = object({
  ...nameFields,
  leader: orNull(electionLeader),
  /** The number of candidates, including the leader. */
  candidates: count,
})

// ----------------------------------------------------------------------------------------------- nodes and maintenance

export const CompactAnswer = object({
  /** The oldest revision that can still be read. */
  compactRevision: count,
})

export const AdvanceRevisionAnswer = object({ revision })

export const DigestAnswer = object({
  /** A hash of the state, equal on all nodes with the same applied index. */
  digest: text,
  appliedIndex: count,
  revision: count,
  /** Compare only digests of the same version. */
  version: count,
})

export const HealthAnswer = object({
  ...healthReport.properties,
  /** With `verbose`: the additional stores on this machine, and their port offsets. They do not affect `ok`. */
  stores: optional(list(object({ name: text, offset: count }))),
})

export const VersionAnswer = object({
  ...versionInfo.properties,
  name: memberName,
  clusterId: text,
  /** The cluster instance id, which distinguishes clusters bootstrapped with the same settings. */
  life: orNull(text),
  /** The release of etcd whose API this node serves. */
  etcdserver: optional(text),
  etcdcluster: optional(text),
})

export const EtcdHealthAnswer = object({ health: oneOf('true', 'false'), reason: optional(text) })
export const RootAnswer = object({
  name: text,
  version: text,
  links: record(text),
  /** The store that responded. Its client port is that of `main` plus the offset. */
  store: optional(object({ name: text, offset: count })),
})

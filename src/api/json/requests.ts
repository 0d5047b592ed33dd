// The schemas of request bodies.
// The lint rule below is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { durationPattern } from '../../lib/duration.ts'
import { AUTH_LIMITS } from '../auth.ts'
import type { StepName } from '../commands.ts'
import { WIRE_LIMITS } from '../limits.ts'
import { ADVANCE_MAX } from '../operations/coordination-operations.ts'
import { account, authMode, authName, role } from './accounts.ts'
import { keyFields, valueFields } from './entries.ts'
import {
  count,
  either,
  flag,
  hexId,
  leaseId,
  list,
  matching,
  memberName,
  object,
  optional,
  orNull,
  record,
  refined,
  text,
  type Optional,
  type Shape,
} from './shape.ts'

const authChanges = object({
  mode: optional(authMode),
  /** Roles by name. Null removes a role. */
  roles: optional(record(orNull(refined(role, { required: [] })))),
  /** Accounts by name. Null removes an account and its tokens. */
  accounts: optional(record(orNull(account))),
  /** Ids of the tokens to revoke. */
  revoke: optional(list(hexId)),
})
export const AuthRequest = refined(authChanges, { description: 'The changes are applied atomically.' })

export const RevertRequest = object({
  ...keyFields,
  /** Reverts all keys with this prefix. */
  prefix: optional(text),
  prefix64: optional(text),
  /** A timestamp with a zone such as 2026-12-18T10:30:00Z, an age such as 2h, or a revision such as r812. */
  to: text,
  /** Rejects the request if an affected key was changed after this revision. */
  ifRevision: optional(count),
  /** Reports what would change, without writing. */
  dryRun: optional(flag),
  /** Allows several transactions. Send the request again with each cursor. */
  batches: optional(flag),
  /** The cursor of the previous response. */
  cursor: optional(text),
  /** Keys to exclude, and prefixes that end in a slash. */
  except: optional(list(text)),
  /** The reason to record. */
  note: optional(text),
  /** The author to record, for clients without an account. */
  client: optional(text),
})

const positive = refined(count, { minimum: 1 })
const durationText = refined(text, { pattern: durationPattern() })
const ttl = refined(either(durationText, positive), { description: 'A duration such as 30s or 1h, or whole seconds.' })
const exactlyOne = (shape: Shape): Shape => refined(shape, { minProperties: 1, maxProperties: 1 })
const bounds = ['prefix', 'prefix64', 'from', 'from64', 'to', 'to64'].map((name) => [name, optional(text)] as const)
const keyOrRange = { ...keyFields, ...Object.fromEntries(bounds) }

function compared(operand: Shape): Optional {
  const operators = Object.fromEntries(['=', '!=', '<', '>'].map((operator) => [operator, optional(operand)]))
  return optional(either(operand, exactlyOne(object(operators))))
}

const compare = object({
  ...keyOrRange,
  /** 0 for a missing key, as are its revisions. */
  version: compared(count),
  createRevision: compared(count),
  modRevision: compared(count),
  value: compared(text),
  value64: compared(text),
  /** Empty for no lease. */
  lease: compared(text),
})

const option = optional(flag)
const lifetime = { ttl: optional(ttl), lease: optional(leaseId) }
const limit = optional(refined(positive, { maximum: WIRE_LIMITS.pageEntriesMax }))
const step = object<Record<StepName, Optional>>({
  put: optional(object({ ...keyFields, ...valueFields, contentType: optional(text), ...lifetime, prev: option })),
  add: optional(object({ ...keyFields, by: either({ type: 'integer' }, matching(/^-?[0-9]{1,19}$/)) })),
  append: optional(object({ ...keyFields, ...valueFields })),
  delete: optional(object({ ...keyOrRange, prev: option })),
  get: optional(object({ ...keyOrRange, limit, reverse: option, keysOnly: option, countOnly: option })),
  txn: optional({ $ref: '#/components/schemas/TxnRequest' }),
})
const steps = optional(refined(list(exactlyOne(step)), { maxItems: WIRE_LIMITS.txnOperationsMax }))

export const TxnRequest = object({
  /** Each has a key or a range, and exactly one property to compare. An operand without an operator means `=`. */
  if: optional(list(compare)),
  then: steps,
  else: steps,
})

export const LeaseRequest = object({ ttl, id: optional(leaseId) })
export const LockRequest = object({
  ttl,
  /** How long to wait in the queue. The default, 0, does not wait. */
  wait: optional(either(durationText, count)),
  /** A human-readable description of the client. */
  owner: optional(refined(text, { maxLength: WIRE_LIMITS.ownerBytesMax })),
})
export const ElectionRequest = object({ ...LockRequest.properties, ttl: optional(ttl), ...valueFields })

export const CompactRequest = object({ revision: positive })
export const AdvanceRevisionRequest = object({ revision: refined(positive, { maximum: ADVANCE_MAX }) })
export const PurgeRequest = object(keyFields)

export const AuthInitRequest = object({
  /** A token that another shard has issued. It is registered instead of a new one. */
  token: optional(text),
  note: optional(refined(text, { maxLength: AUTH_LIMITS.noteLengthMax })),
  /** A duration such as 720h. By default, the token never expires. */
  ttl: optional(ttl),
})
export const TokenRequest = object({ account: authName, ...AuthInitRequest.properties })

export const ReplaceMemberRequest = object({
  /** The name of the new member; by default that of the lost one. */
  by: optional(memberName),
})
export const TransferRequest = object({ to: optional(memberName) })
export const RaiseVersionRequest = object({
  /** Defaults to the highest version that the leader supports. */
  to: optional(positive),
  /** Members that are permanently gone. */
  without: optional(list(memberName)),
})

export const CreateStoreRequest = object({
  /** One, three or five machines; by default the three with the fewest stores. */
  on: optional(list(memberName)),
  /** By default the lowest free port that no store has had. */
  port: optional(count),
  /** Creates this many stores, named `NAME.0`, `NAME.1` and so on. */
  shards: optional(count),
})
export const MoveStoreRequest = object({ from: memberName, to: memberName })

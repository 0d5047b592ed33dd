// JSON schemas of the HTTP API, used by the OpenAPI description and by tests. The exported names are public: they
// become the OpenAPI component names.
// The lint rule below is disabled because transactions have a field named `then`.
/* oxlint-disable unicorn/no-thenable */
import { Type, type TSchema } from 'typebox'
import { ADVANCE_MAX } from '../operations/coordination-operations.ts'
import type { StepName } from '../commands.ts'
import { ERRORS } from '../errors.ts'
import { WIRE_LIMITS } from '../limits.ts'
import { Entry, LeaseId } from './entry-schema.ts'
import { closed, count, literals, orNull } from './schema-parts.ts'

export * from './auth-schemas.ts'
export * from './cluster-schemas.ts'
export * from './history-schemas.ts'
export * from './purge-schemas.ts'
export * from './store-schemas.ts'
export { Entry }

const INT64 = '^-?[0-9]{1,19}$'

/** An integer with a unit, or a number of seconds. */
const DURATION = '^[0-9]{1,15}(ms|s|m|h|d)?$'
const Text = Type.Optional(Type.String())
const Base64url = Type.Optional(Type.String({ pattern: '^[A-Za-z0-9_-]*$' }))

/** A byte string, given either as text in `name` or as base64url in `name64`. */
const namedBytes = <const N extends string>(name: N) =>
  ({ [name]: Text, [`${name}64`]: Base64url }) as Record<N | `${N}64`, typeof Text>

const Ttl = Type.Union([Type.String({ pattern: DURATION }), Type.Integer({ minimum: 1 })], {
  description: 'A duration such as 500ms, 30s, 5m, 1h or 1d, or whole seconds',
})
const Wait = Type.Union([Type.String({ pattern: DURATION }), Type.Integer({ minimum: 0 })], {
  description: 'How long to wait in the queue. The default, 0, does not wait',
})

/** With keysOnly, the entries have no values. */
export const EntryPage = Type.Object(
  {
    revision: count('The revision of the listing, equal on all pages'),
    count: count('Number of entries on this page; with countOnly, in the whole range'),
    more: Type.Boolean(),
    cursor: Type.Optional(Type.String({ description: 'An opaque cursor for the next page' })),
    entries: Type.Optional(Type.Array(Entry)),
    prefixes: Type.Optional(
      Type.Array(Type.String(), { description: 'With separator: the prefixes under which keys were grouped' }),
    ),
    prefixes64: Type.Optional(
      Type.Array(Type.String(), { description: 'The names that are not valid UTF-8, in base64url' }),
    ),
  },
  closed,
)

export const AddAnswer = Type.Object(
  { value: Type.String({ pattern: INT64 }), revision: count('The revision of the store after the addition') },
  closed,
)

export const PutAnswer = Type.Object({ prev: orNull(Entry) }, closed)

export const DeleteAnswer = Type.Object(
  {
    deleted: count('Number of deleted keys'),
    revision: count('The revision of the store after the deletion'),
    prev: Type.Optional(orNull(Entry)),
  },
  closed,
)

export const Problem = Type.Object({
  type: Type.String({ description: 'urn:quorate:problem: and the code in lower case with hyphens' }),
  title: Type.String(),
  status: Type.Integer(),
  detail: Type.String(),
  code: literals(...(Object.keys(ERRORS) as (keyof typeof ERRORS)[])),
  outcome: literals('not-applied', 'unknown'),
  retryable: Type.Boolean({ description: 'The same request may succeed later, perhaps on another node' }),
  compactRevision: Type.Optional(count('With COMPACTED: the oldest revision that can still be read')),
  purgedBelow: Type.Optional(count('With COMPACTED because of a purge: the key can be read from this revision on')),
  currentRevision: Type.Optional(count('With a failed condition: the modRevision of the key, 0 if it does not exist')),
  retryAfterMs: Type.Optional(count('With 429 and 503: when to retry')),
})

// -------------------------------------------------------------------------------------------------------- transactions

const keyOrRange = {
  ...namedBytes('key'),
  ...namedBytes('prefix'),
  ...namedBytes('from'),
  ...namedBytes('to'),
}

const compared = <T extends TSchema>(operand: T) =>
  Type.Optional(
    Type.Union([
      operand,
      Type.Object(
        {
          '=': Type.Optional(operand),
          '!=': Type.Optional(operand),
          '<': Type.Optional(operand),
          '>': Type.Optional(operand),
        },
        { ...closed, minProperties: 1, maxProperties: 1 },
      ),
    ]),
  )

const Compare = Type.Object(
  {
    ...keyOrRange,
    version: compared(count('0 for a missing key')),
    createRevision: compared(count('0 for a missing key')),
    modRevision: compared(count('0 for a missing key')),
    value: compared(Type.String()),
    value64: compared(Type.String()),
    lease: compared(Type.String({ description: 'Empty for no lease' })),
  },
  {
    ...closed,
    description: 'A key or a range, and exactly one property to compare. An operand without an operator means =',
  },
)

const operations = {
  put: Type.Optional(
    Type.Object(
      {
        ...namedBytes('key'),
        ...namedBytes('value'),
        contentType: Text,
        ttl: Type.Optional(Ttl),
        lease: Type.Optional(LeaseId),
        prev: Type.Optional(Type.Boolean()),
      },
      closed,
    ),
  ),
  add: Type.Optional(
    Type.Object({ ...namedBytes('key'), by: Type.Union([Type.Integer(), Type.String({ pattern: INT64 })]) }, closed),
  ),
  append: Type.Optional(Type.Object({ ...namedBytes('key'), ...namedBytes('value') }, closed)),
  delete: Type.Optional(Type.Object({ ...keyOrRange, prev: Type.Optional(Type.Boolean()) }, closed)),
  get: Type.Optional(
    Type.Object(
      {
        ...keyOrRange,
        limit: Type.Optional(Type.Integer({ minimum: 1, maximum: WIRE_LIMITS.pageEntriesMax })),
        reverse: Type.Optional(Type.Boolean()),
        keysOnly: Type.Optional(Type.Boolean()),
        countOnly: Type.Optional(Type.Boolean()),
      },
      closed,
    ),
  ),
  txn: Type.Optional(Type.Unsafe<object>({ $ref: '#/components/schemas/TxnRequest' })),
} satisfies Record<StepName, TSchema>

const Operations = Type.Optional(
  Type.Array(Type.Object(operations, { ...closed, minProperties: 1, maxProperties: 1 }), {
    maxItems: WIRE_LIMITS.txnOperationsMax,
  }),
)

export const TxnRequest = Type.Object(
  { if: Type.Optional(Type.Array(Compare)), then: Operations, else: Operations },
  closed,
)

const results = {
  put: Type.Optional(Type.Object({ created: Type.Boolean(), prev: Type.Optional(orNull(Entry)) }, closed)),
  delete: Type.Optional(
    Type.Object({ deleted: count('Number of deleted keys'), prev: Type.Optional(orNull(Entry)) }, closed),
  ),
  add: Type.Optional(Type.Object({ value: Type.String({ pattern: INT64 }) }, closed)),
  append: Type.Optional(Type.Object({ created: Type.Boolean() }, closed)),
  get: Type.Optional(
    Type.Object(
      { count: count('Number of entries'), more: Type.Boolean(), entries: Type.Optional(Type.Array(Entry)) },
      closed,
    ),
  ),
  txn: Type.Optional(Type.Unsafe<object>({ $ref: '#/components/schemas/NestedTxnAnswer' })),
} satisfies Record<StepName, TSchema>

const Results = Type.Array(Type.Object(results, { ...closed, minProperties: 1, maxProperties: 1 }), {
  description: 'One for each operation of the executed branch',
})

export const NestedTxnAnswer = Type.Object({ succeeded: Type.Boolean(), results: Results }, closed)

export const TxnAnswer = Type.Object(
  {
    succeeded: Type.Boolean({ description: 'Whether all comparisons were true' }),
    revision: count('The revision of the store after the transaction'),
    results: Results,
  },
  closed,
)

// ----------------------------------------------------------------------------------------- leases, locks and elections

export const LeaseRequest = Type.Object({ ttl: Ttl, id: Type.Optional(LeaseId) }, closed)

export const LeaseAnswer = Type.Object({ id: LeaseId, ttlMs: count('The granted TTL in milliseconds') }, closed)

export const KeepAliveAnswer = Type.Object({ ttlMs: count('Remaining time in milliseconds') }, closed)

const lease = {
  id: LeaseId,
  ttlMs: count('The granted TTL in milliseconds'),
  remainingMs: count('Remaining time in milliseconds, as estimated by this node'),
  keyCount: count('Number of keys that are deleted with it'),
}

export const LeaseInfoAnswer = Type.Object(
  {
    ...lease,
    keys: Type.Array(Type.String()),
    keys64: Type.Optional(
      Type.Array(Type.String(), { description: 'The names that are not valid UTF-8, in base64url' }),
    ),
  },
  closed,
)

export const LeasesAnswer = Type.Object(
  {
    leases: Type.Array(Type.Object(lease, closed), { description: 'Ordered by id' }),
    more: Type.Boolean({ description: 'Whether there is another page' }),
    cursor: Type.Optional(Type.String({ description: 'The cursor for the next page, if there is one' })),
  },
  closed,
)

export const RevokeAnswer = Type.Object(
  {
    deleted: count('Number of keys that were deleted with the lease'),
    revision: count('The revision of the store afterwards'),
  },
  closed,
)

const Owner = Type.String({
  maxLength: WIRE_LIMITS.ownerBytesMax,
  description: 'A human-readable description of the client',
})
const Token = Type.Integer({ minimum: 1, description: 'A fencing token, higher than all earlier ones' })

export const LockRequest = Type.Object({ ttl: Ttl, wait: Type.Optional(Wait), owner: Type.Optional(Owner) }, closed)

export const LockAnswer = Type.Object({ token: Token, lease: LeaseId }, closed)

const QueueEntry = Type.Object({ token: Token, lease: LeaseId, owner: Owner }, closed)

export const LockInfoAnswer = Type.Object(
  { ...namedBytes('name'), holder: orNull(QueueEntry), queue: Type.Array(QueueEntry) },
  closed,
)

export const LocksAnswer = Type.Object(
  {
    locks: Type.Array(
      Type.Object(
        {
          kind: literals('lock', 'election'),
          ...namedBytes('name'),
          holder: QueueEntry,
          waiting: count('Number of clients in its queue'),
          remainingMs: count('Remaining time of the lease of the holder in milliseconds, as estimated by this node'),
        },
        closed,
      ),
      { description: 'Ordered by token' },
    ),
    more: Type.Boolean({ description: 'Whether there is another page' }),
    cursor: Type.Optional(Type.String({ description: 'The cursor for the next page, if there is one' })),
  },
  closed,
)

export const UnlockAnswer = Type.Object(
  {
    wasHeld: Type.Boolean({ description: 'Whether the token held the lock; false if it only waited' }),
    revision: count('The revision of the store afterwards'),
  },
  closed,
)

/** Starts a campaign. With the `token` parameter, it instead proclaims a new value and needs no other field. */
export const ElectionRequest = Type.Object(
  { ttl: Type.Optional(Ttl), ...namedBytes('value'), wait: Type.Optional(Wait), owner: Type.Optional(Owner) },
  closed,
)

export const ElectionAnswer = Type.Union([
  LockAnswer,
  Type.Object({ revision: count('The revision of the store after the proclamation') }, closed),
])

export const ElectionInfoAnswer = Type.Object(
  {
    ...namedBytes('name'),
    leader: orNull(Type.Object({ token: Token, lease: LeaseId, owner: Owner, ...namedBytes('value') }, closed)),
    candidates: count('Number of candidates, including the leader'),
  },
  closed,
)

// --------------------------------------------------------------------------------------------------------- maintenance

export const CompactRequest = Type.Object({ revision: Type.Integer({ minimum: 1 }) }, closed)

export const CompactAnswer = Type.Object(
  { compactRevision: count('The oldest revision that can still be read') },
  closed,
)

export const AdvanceRevisionRequest = Type.Object(
  { revision: Type.Integer({ minimum: 1, maximum: ADVANCE_MAX }) },
  closed,
)

export const AdvanceRevisionAnswer = Type.Object({ revision: count('The revision of the store') }, closed)

export const DigestAnswer = Type.Object(
  {
    digest: Type.String({ description: 'A hash of the state, equal on all nodes with the same applied index' }),
    appliedIndex: count('The log index of this state'),
    revision: count('The revision of that state'),
    version: count('Version of the digest; compare only digests of the same version'),
  },
  closed,
)

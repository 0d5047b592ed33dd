// JSON schemas for history, diff and revert.
import { Type } from 'typebox'
import { Entry, changeMetadata } from './entry-schema.ts'
import { closed, count, orNull } from './schema-parts.ts'

const key = {
  key: Type.Optional(Type.String({ description: 'The key, if it is valid UTF-8' })),
  key64: Type.Optional(Type.String({ description: 'Otherwise the key in base64url without padding' })),
}

const Change = Type.Object(
  {
    ...key,
    type: Type.Union([Type.Literal('put'), Type.Literal('delete')]),
    revision: count('The revision that the change made'),
    version: Type.Optional(count('Number of changes since the creation, which counts as 1')),
    bytes: Type.Optional(count('Size of the value')),
    erased: Type.Optional(Type.Literal(true, { description: 'The value was purged: it is missing, and bytes is 0' })),
    value: Type.Optional(Type.String({ description: 'With values, if it is valid UTF-8' })),
    value64: Type.Optional(Type.String({ description: 'Otherwise in base64url without padding' })),
    contentType: Type.Optional(Type.String()),
    lease: Type.Optional(Type.String()),
    ...changeMetadata,
  },
  closed,
)

export const HistoryAnswer = Type.Object(
  {
    revision: count('The revision of the store'),
    historyFrom: count('Since this revision all changes are known; of earlier ones the last of each key'),
    changes: Type.Array(Change, { description: 'Newest first' }),
    more: Type.Boolean(),
    cursor: Type.Optional(Type.String({ description: 'For the next page; opaque' })),
  },
  closed,
)

const PointInTime = Type.Object(
  {
    revision: count('The revision that was current'),
    at: Type.Optional(Type.String({ format: 'date-time', description: 'When it was written, if that is known' })),
  },
  closed,
)

export const DiffAnswer = Type.Object(
  {
    from: PointInTime,
    to: PointInTime,
    keys: Type.Array(Type.Object({ ...key, before: orNull(Entry), after: orNull(Entry) }, closed), {
      description: 'Keys that differ. Null: the key did not exist',
    }),
    unknown: Type.Optional(
      Type.Array(Type.Object(key, closed), {
        description: 'Keys that were changed, but what they were is no longer known',
      }),
    ),
    more: Type.Optional(Type.Boolean({ description: 'With limit: whether another page follows' })),
    cursor: Type.Optional(Type.String({ description: 'For the next page; opaque' })),
  },
  closed,
)

const POINT_IN_TIME =
  'A time with its zone such as 2026-12-18T10:30:00Z, a time ago such as 2h, or a revision such as r812'

export const RevertRequest = Type.Object(
  {
    ...key,
    prefix: Type.Optional(Type.String({ description: 'All keys that begin with it' })),
    prefix64: Type.Optional(Type.String()),
    to: Type.String({ description: POINT_IN_TIME }),
    ifRevision: Type.Optional(
      Type.Integer({ minimum: 0, description: 'Reject if an affected key was changed after it' }),
    ),
    dryRun: Type.Optional(Type.Boolean({ description: 'Write nothing, and answer what would change' })),
    batches: Type.Optional(Type.Boolean({ description: 'Allow several transactions; repeat with each cursor' })),
    cursor: Type.Optional(Type.String({ description: 'The cursor of the previous response' })),
    except: Type.Optional(Type.Array(Type.String(), { description: 'Keys, and prefixes that end in a slash' })),
    note: Type.Optional(Type.String({ description: 'Why' })),
    client: Type.Optional(Type.String({ description: 'Who, for clients without an account' })),
  },
  closed,
)

export const RevertAnswer = Type.Object(
  {
    revision: count('The revision of the store after it'),
    to: PointInTime,
    keys: Type.Array(
      Type.Object(
        {
          ...key,
          type: Type.Union([Type.Literal('put'), Type.Literal('delete')]),
          precedenceOnly: Type.Optional(
            Type.Boolean({ description: 'Rewritten with its current value, to restore its precedence' }),
          ),
        },
        closed,
      ),
      {
        description: 'The keys that were written',
      },
    ),
    skipped: Type.Array(Type.Object(key, closed), { description: 'Keys with a lease, now or then; the first 1,000' }),
    skippedCount: count('Number of such keys'),
    excluded: Type.Array(Type.Object(key, closed), { description: 'Changed keys that except names; the first 1,000' }),
    excludedCount: count('Number of such keys'),
    transactions: count('Number of transactions of this request'),
    cursor: Type.Optional(Type.String({ description: 'More keys remain: repeat the request with this cursor' })),
  },
  closed,
)

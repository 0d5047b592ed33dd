// JSON schemas for history, diff and revert.
import { Type } from 'typebox'
import { Entry, changeMetadata } from './entry-schema.ts'
import { closed, count, orNull } from './schema-parts.ts'

const key = {
  key: Type.Optional(Type.String({ description: 'The key, if it is valid UTF-8' })),
  key64: Type.Optional(Type.String({ description: 'The key in unpadded base64url, if it is not valid UTF-8' })),
}

const Change = Type.Object(
  {
    ...key,
    type: Type.Union([Type.Literal('put'), Type.Literal('delete')]),
    revision: count('The revision of the change'),
    version: Type.Optional(count('1 when the key is created, incremented by each change')),
    bytes: Type.Optional(count('Size of the value')),
    erased: Type.Optional(Type.Literal(true, { description: 'The value was purged: it is missing, and bytes is 0' })),
    value: Type.Optional(Type.String({ description: 'With values: the value, if it is valid UTF-8' })),
    value64: Type.Optional(
      Type.String({ description: 'With values: the value in unpadded base64url, if it is not valid UTF-8' }),
    ),
    contentType: Type.Optional(Type.String()),
    lease: Type.Optional(Type.String()),
    ...changeMetadata,
  },
  closed,
)

export const HistoryAnswer = Type.Object(
  {
    revision: count('The revision of the store'),
    historyFrom: count('The history is complete from this revision. Before it, only retained versions are known'),
    changes: Type.Array(Change, { description: 'Newest first' }),
    more: Type.Boolean(),
    cursor: Type.Optional(Type.String({ description: 'An opaque cursor for the next page' })),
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
      description: 'The keys that differ. Null means that the key did not exist',
    }),
    unknown: Type.Optional(
      Type.Array(Type.Object(key, closed), {
        description: 'Keys that changed, but whose earlier values are no longer available',
      }),
    ),
    more: Type.Optional(Type.Boolean({ description: 'With limit: whether another page follows' })),
    cursor: Type.Optional(Type.String({ description: 'An opaque cursor for the next page' })),
  },
  closed,
)

const POINT_IN_TIME =
  'A timestamp with a zone such as 2026-12-18T10:30:00Z, a duration before now such as 2h, or a revision such as r812'

export const RevertRequest = Type.Object(
  {
    ...key,
    prefix: Type.Optional(Type.String({ description: 'Reverts all keys with this prefix' })),
    prefix64: Type.Optional(Type.String()),
    to: Type.String({ description: POINT_IN_TIME }),
    ifRevision: Type.Optional(
      Type.Integer({ minimum: 0, description: 'Reject if an affected key was changed after this revision' }),
    ),
    dryRun: Type.Optional(Type.Boolean({ description: 'Report what would change, without writing' })),
    batches: Type.Optional(
      Type.Boolean({ description: 'Allow several transactions; repeat the request with each cursor' }),
    ),
    cursor: Type.Optional(Type.String({ description: 'The cursor of the previous response' })),
    except: Type.Optional(
      Type.Array(Type.String(), { description: 'Keys to exclude, and prefixes that end in a slash' }),
    ),
    note: Type.Optional(Type.String({ description: 'The reason to record' })),
    client: Type.Optional(Type.String({ description: 'The author to record, for clients without an account' })),
  },
  closed,
)

export const RevertAnswer = Type.Object(
  {
    revision: count('The revision of the store afterwards'),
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
    skipped: Type.Array(Type.Object(key, closed), {
      description: 'The first 1,000 keys that were skipped because they have or had a lease',
    }),
    skippedCount: count('Number of such keys'),
    excluded: Type.Array(Type.Object(key, closed), {
      description: 'The first 1,000 changed keys that except excluded',
    }),
    excludedCount: count('Number of such keys'),
    transactions: count('Number of transactions of this request'),
    cursor: Type.Optional(Type.String({ description: 'More keys remain: repeat the request with this cursor' })),
  },
  closed,
)

// JSON schemas for purge requests and responses.
import { Type } from 'typebox'
import { PURGE_STATES } from './purge.ts'
import { closed, count, literals, orNull } from './schema-parts.ts'

export const PurgeRequest = Type.Object(
  {
    key: Type.Optional(Type.String({ minLength: 1 })),
    key64: Type.Optional(Type.String({ pattern: '^[A-Za-z0-9_-]+$', description: 'The key as base64url' })),
  },
  closed,
)

const status = {
  complete: Type.Boolean({ description: 'True if no file on any member contains a purged value' }),
  members: Type.Array(
    Type.Object(
      {
        name: Type.String(),
        state: literals(...PURGE_STATES),
        error: Type.Optional(Type.String({ description: 'With failing: why the last attempt failed' })),
      },
      closed,
    ),
  ),
  previousCopies: Type.Optional(
    Type.Array(Type.Object({ store: orNull(Type.String()), machine: Type.String(), path: Type.String() }, closed), {
      description: 'Copies of stores that were set aside after a move or a restore. A purge does not erase them',
    }),
  ),
}

export const PurgeStatusAnswer = Type.Object(status, closed)

export const PurgeAnswer = Type.Object(
  {
    revision: count('The revision of the store, which a purge does not change'),
    currentRevision: orNull(
      count('The modRevision of the current value, which is kept. Null if the key does not exist'),
    ),
    ...status,
  },
  closed,
)

// The JSON schema of an entry: a key with its value and change metadata.
import { Type } from 'typebox'
import { closed, count } from './schema-parts.ts'

export const LeaseId = Type.String({
  pattern: '^(?!0{16})[0-7][0-9a-f]{15}$',
  description: 'The id of a lease: 16 hexadecimal digits',
})

/** Time, author and note of a change. Absent for changes made before cluster version 5. */
export const changeMetadata = {
  modifiedAt: Type.Optional(
    Type.String({ format: 'date-time', description: 'The time of the change, from the clock of the leader' }),
  ),
  account: Type.Optional(Type.String({ description: 'The account that made the change' })),
  client: Type.Optional(Type.String({ description: 'The name that a client without an account gave; not verified' })),
  note: Type.Optional(Type.String({ description: 'The reason that the client gave' })),
}

export const Entry = Type.Object(
  {
    key: Type.Optional(Type.String({ description: 'The key, if it is valid UTF-8' })),
    key64: Type.Optional(Type.String({ description: 'The key in unpadded base64url, if it is not valid UTF-8' })),
    value: Type.Optional(Type.String({ description: 'The value, if it is valid UTF-8' })),
    value64: Type.Optional(Type.String({ description: 'The value in unpadded base64url, if it is not valid UTF-8' })),
    bytes: Type.Optional(count('With valueBytes: the size of the whole value')),
    contentType: Type.Optional(Type.String({ description: 'Absent for application/octet-stream' })),
    createRevision: count('The revision that created the key'),
    modRevision: count('The revision of its latest change'),
    version: count('1 when the key is created, incremented by each change'),
    lease: Type.Optional(LeaseId),
    ttlMs: Type.Optional(count('Remaining time of the lease in milliseconds; absent in reads at a past revision')),
    ...changeMetadata,
  },
  closed,
)

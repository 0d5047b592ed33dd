// The JSON schema of an entry: a key with its value and change metadata.
import { Type } from 'typebox'
import { closed, count } from './schema-parts.ts'

export const LeaseId = Type.String({
  pattern: '^(?!0{16})[0-7][0-9a-f]{15}$',
  description: 'The id of a lease: 16 hexadecimal digits',
})

/** Time, author and note of a change. Absent for changes made before cluster version 5. */
export const changeMetadata = {
  modifiedAt: Type.Optional(Type.String({ format: 'date-time', description: 'By the clock of the leader' })),
  account: Type.Optional(Type.String({ description: 'The account that made the change' })),
  client: Type.Optional(Type.String({ description: 'What a client without an account calls itself' })),
  note: Type.Optional(Type.String({ description: 'The reason, as the client gave it' })),
}

export const Entry = Type.Object(
  {
    key: Type.Optional(Type.String({ description: 'The key, if it is valid UTF-8' })),
    key64: Type.Optional(Type.String({ description: 'Otherwise the key in base64url without padding' })),
    value: Type.Optional(Type.String({ description: 'The value, if it is valid UTF-8' })),
    value64: Type.Optional(Type.String({ description: 'Otherwise the value in base64url without padding' })),
    bytes: Type.Optional(count('With valueBytes: the size of the whole value')),
    contentType: Type.Optional(Type.String({ description: 'Absent for application/octet-stream' })),
    createRevision: count('The revision that created the key'),
    modRevision: count('The revision of its latest change'),
    version: count('Number of changes since the creation, which counts as 1'),
    lease: Type.Optional(LeaseId),
    ttlMs: Type.Optional(count('Remaining time of the lease in milliseconds; absent in reads of the past')),
    ...changeMetadata,
  },
  closed,
)

// The schemas of the request bodies that have hand-written parsers. The others are derived from their endpoints.
import { account, authMode, role } from './accounts.ts'
import { keyFields } from './entries.ts'
import { count, flag, hexId, list, object, optional, orNull, record, refined, text } from './shape.ts'

const authChanges = object({
  mode: optional(authMode),
  /** Roles by name. Null removes a role. */
  roles: optional(record(orNull(refined(role, { required: [] })))),
  /** Required if a grant has the empty prefix, and so covers every name. */
  all: optional(flag),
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
  /** Required if the prefix is empty, and so covers every key. */
  all: optional(flag),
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

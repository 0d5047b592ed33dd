// A fixed token for each account, for tests of whole nodes.
import type { AuthChange } from '../../src/api/auth.ts'

/** The credentials that a client of this account presents. */
export function credentialsOf(account: string) {
  const hash = Buffer.from(account).toString('hex').padEnd(64, '0')
  return { tokenId: hash.slice(0, 16), hash }
}

/** The change that creates the token. */
export function tokenFor(account: string): AuthChange {
  const { tokenId: id, hash } = credentialsOf(account)
  return { kind: 'token', id, token: { account, hash, note: '', createdAtMs: 0, ttlMs: 0 } }
}

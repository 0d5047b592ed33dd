// Decides whether an account may still renew its own lease. A lease that it may not renew must expire instead of being
// revoked, because its holder relies on the TTL of the last renewal.
import { rangeOfKey } from '../../api/ranges.ts'
import { SINCE } from '../../api/replay-rules.ts'
import { locking, onCluster, type RequiredPermission } from '../../api/required-permissions.ts'
import type { LeaseContents } from '../../kv/index.ts'
import { isOwnTtl } from '../../kv/tables/lease-table.ts'
import type { WriteAuthor } from '../writes/pending-write.ts'
import type { GuardedClient } from './guarded-client.ts'

/** The lease of a lock or an election needs `lock` on it. Any other needs `write` on one of its keys, if it has any. */
export function missingForRenewal(
  client: GuardedClient,
  { account }: WriteAuthor,
  lease: LeaseContents | undefined,
  clusterVersion: number,
): RequiredPermission | undefined {
  if (client.isFree || lease === undefined) return undefined
  const belongsToKey = clusterVersion >= SINCE.keyTtls && isOwnTtl(lease)
  if (lease.account !== account && !belongsToKey) {
    // Apply decides about a lease that is unowned or another account's, but it cannot report what it would reject.
    if (client.isEnforced || client.isAdmin) return undefined
    if (lease.account !== '') return onCluster('admin')
  }
  const { permissions } = client
  if (lease.contender !== undefined) {
    const required = locking(lease.contender.name)
    return permissions.allows(required) ? undefined : required
  }
  let missing: RequiredPermission | undefined
  for (const key of lease.keys) {
    missing = { kind: 'write', range: rangeOfKey(key) }
    if (permissions.allows(missing)) return undefined
    if (!permissions.hasWriteGrants) break
  }
  return missing
}

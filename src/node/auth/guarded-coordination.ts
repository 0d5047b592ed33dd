// Filters leases and locks for one client. The client sees its own leases, unowned leases, and the locks that it may
// use, without the names of other accounts.
import { locking, reading } from '../../api/required-permissions.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { CoordinationView, LockSummary } from '../facade.ts'
import type { GuardedClient } from './guarded-client.ts'

export function coordinationViewFor(client: GuardedClient, view: CoordinationView): CoordinationView {
  const { seesAll, account, permissions } = client
  const mayRead = (key: KeyString): boolean => permissions.allows(reading(rangeOfKey(key)))
  const mayLock = (name: KeyString): boolean => permissions.allows(locking(name))
  const withOwnAccount = <T extends { readonly account: string }>(entry: T): T =>
    entry.account === account ? entry : { ...entry, account: '' }
  const restricted = (lock: LockSummary): LockSummary => ({
    ...withOwnAccount(lock),
    waiters: lock.waiters.map(withOwnAccount),
    possiblyWaitsFor: lock.possiblyWaitsFor && mayLock(lock.possiblyWaitsFor.name) ? lock.possiblyWaitsFor : undefined,
  })
  return {
    leases: (after, max) => view.leases(after, max, seesAll ? undefined : account),
    lease: (id) => {
      const lease = view.lease(id)
      if (lease === undefined || seesAll) return lease
      if (lease.account === '') return { ...lease, keys: lease.keys.filter(mayRead) }
      return lease.account === account ? lease : undefined
    },
    heldLocks: (after, max) =>
      seesAll ? view.heldLocks(after, max) : view.heldLocks(after, max, mayLock).map(restricted),
    lock: (kind, name) => {
      const rejection = client.decide([locking(name)])
      if (rejection !== undefined) throw rejection
      return view.lock(kind, name)
    },
  }
}

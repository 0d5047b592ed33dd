// Filters leases and locks for one client. The client sees its own leases, unowned leases, and the locks that it may
// use.
import { locking, reading } from '../../api/required-permissions.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { CoordinationView, NodeLeaseSummary } from '../facade.ts'
import type { GuardedClient } from './guarded-client.ts'

export function coordinationViewFor(client: GuardedClient, view: CoordinationView): CoordinationView {
  const maySee = ({ account }: Pick<NodeLeaseSummary, 'account'>): boolean =>
    client.seesAll || account === '' || account === client.account
  return {
    leases: (after, max) =>
      client.seesAll
        ? view.leases(after, max)
        : collect(after, max, {
            page: (from) => view.leases(from, PAGE),
            keep: maySee,
            next: ({ lease }) => lease,
          }),
    lease: (id) => {
      const lease = view.lease(id)
      if (lease === undefined || !maySee(lease)) return undefined
      const isOwn = client.seesAll || lease.account !== ''
      const mayRead = (key: KeyString): boolean => client.rejectionOf([reading(rangeOfKey(key))]) === undefined
      return isOwn ? lease : { ...lease, keys: lease.keys.filter(mayRead) }
    },
    heldLocks: (after, max) =>
      client.seesAll
        ? view.heldLocks(after, max)
        : collect(after, max, {
            page: (from) => view.heldLocks(from, PAGE),
            keep: ({ name }) => client.rejectionOf([locking(name)]) === undefined,
            next: ({ holder }) => holder.token,
          }),
    lock: (kind, name) => {
      const rejection = client.decide([locking(name)])
      if (rejection !== undefined) throw rejection
      return view.lock(kind, name)
    },
  }
}

/** Reads pages until it has found `max` items that the client may see. */
function collect<T, At>(
  after: At,
  max: number,
  { page, keep, next }: { page: (after: At) => readonly T[]; keep: (item: T) => boolean; next: (item: T) => At },
): readonly T[] {
  const found: T[] = []
  for (let from = after; found.length < max;) {
    const items = page(from)
    found.push(...items.filter(keep))
    if (items.length < PAGE) break
    from = next(items.at(-1)!)
  }
  return found.slice(0, max)
}

const PAGE = 10_000

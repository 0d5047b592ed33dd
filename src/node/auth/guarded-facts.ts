// Filters leases and locks for one client. It sees its own leases, unowned leases, and the locks that it may use.
import { locking, reading } from '../../api/needs.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { CoordinationFacts, LeaseSummary } from '../facade.ts'
import type { GuardedClient } from './guarded-client.ts'

export function factsFor(client: GuardedClient, facts: CoordinationFacts): CoordinationFacts {
  const maySee = ({ account }: Pick<LeaseSummary, 'account'>): boolean =>
    client.seesAll || account === '' || account === client.account
  return {
    leases: (after, max) =>
      client.seesAll
        ? facts.leases(after, max)
        : collect(after, max, {
            page: (from) => facts.leases(from, PAGE),
            keep: maySee,
            next: ({ lease }) => lease,
          }),
    lease: (id) => {
      const lease = facts.lease(id)
      if (lease === undefined || !maySee(lease)) return undefined
      const isOwn = client.seesAll || lease.account !== ''
      const mayRead = (key: KeyString): boolean => client.refusalOf([reading(rangeOfKey(key))]) === undefined
      return isOwn ? lease : { ...lease, keys: lease.keys.filter(mayRead) }
    },
    heldLocks: (after, max) =>
      client.seesAll
        ? facts.heldLocks(after, max)
        : collect(after, max, {
            page: (from) => facts.heldLocks(from, PAGE),
            keep: ({ name }) => client.refusalOf([locking(name)]) === undefined,
            next: ({ holder }) => holder.token,
          }),
    lock: (kind, name) => {
      const refusal = client.decide([locking(name)])
      if (refusal !== undefined) throw refusal
      return facts.lock(kind, name)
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

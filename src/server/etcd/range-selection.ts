// Applies the revision filters, the sort order and the limit of a range request to entries.
import type { KeyValues } from './kept-pages.ts'
import { SORT_ORDER, SORT_TARGET, type KeyValue, type RangeRequest } from './messages.ts'
import type { Encodable } from './schema.ts'
import { ETCD } from './status.ts'

export const hasFilter = (request: RangeRequest): boolean =>
  request.min_mod_revision > 0 ||
  request.max_mod_revision > 0 ||
  request.min_create_revision > 0 ||
  request.max_create_revision > 0

/** Whether the store returns the entries in the requested order, so that a limit can be applied while reading. */
export const isInOrderOfKeys = (request: RangeRequest): boolean =>
  request.sort_target === SORT_TARGET.key && !hasFilter(request)

const isWithin = (revision = 0, min: number, max: number): boolean =>
  (min <= 0 || revision >= min) && (max <= 0 || revision <= max)

export function filtered(request: RangeRequest, all: KeyValues): KeyValues {
  if (!hasFilter(request)) return all
  const { min_mod_revision, max_mod_revision, min_create_revision, max_create_revision } = request
  return all.filter(
    ({ mod_revision, create_revision }) =>
      isWithin(mod_revision, min_mod_revision, max_mod_revision) &&
      isWithin(create_revision, min_create_revision, max_create_revision),
  )
}

/** Filters and sorts the entries of a range, then applies the limit. */
export function select(request: RangeRequest, all: KeyValues): { readonly kvs: KeyValues; readonly more: boolean } {
  const sorted = inOrder(request, filtered(request, all))
  const more = request.limit > 0 && sorted.length > request.limit
  const cut = more ? sorted.slice(0, request.limit) : sorted
  const kvs = request.keys_only ? cut.map((entry) => ({ ...entry, value: undefined })) : cut
  return { kvs, more }
}

export function inOrder({ sort_target: target, sort_order: order }: RangeRequest, found: KeyValues): KeyValues {
  if (target === SORT_TARGET.key) return order === SORT_ORDER.descend ? [...found].reverse() : found
  const compare = ORDERS[target]
  if (compare === undefined) throw ETCD.badSort()
  // The sort is stable, so ties stay in key order.
  return [...found].sort(order === SORT_ORDER.descend ? (a, b) => compare(b, a) : compare)
}

type Order = (a: Encodable<KeyValue>, b: Encodable<KeyValue>) => number

const ORDERS: readonly (Order | undefined)[] = [
  undefined,
  (a, b) => a.version! - b.version!,
  (a, b) => a.create_revision! - b.create_revision!,
  (a, b) => a.mod_revision! - b.mod_revision!,
  (a, b) => Buffer.compare(a.value!, b.value!),
]

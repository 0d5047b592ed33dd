// The order and the filters of `find`, a range read inside a transaction.
import type { FindOperation } from '../../api/commands.ts'
import type { FoundKey } from './key-writer.ts'
import type { TxnReads } from './txn-reads.ts'
import type { KeyPointer } from '../types.ts'

/** Filters and sorts keys, and returns the first `count`. Ties keep their order, which must be that of their names. */
export function firstMatches(
  find: FindOperation,
  keys: readonly FoundKey[],
  count: number,
  reads: TxnReads,
): FoundKey[] {
  const { order, descending } = find
  const found = keys.filter(({ current }) => passes(find, current))
  const values = new Map(order === 'value' ? found.map((one) => [one, reads.contentOf(one).value]) : [])
  const compare = (a: FoundKey, b: FoundKey): number => {
    if (order === 'key') return a.key < b.key ? -1 : 1
    if (order === 'value') return Buffer.compare(values.get(a)!, values.get(b)!)
    return NUMBERS[order](a.current) - NUMBERS[order](b.current)
  }
  return found.sort(descending ? (a, b) => compare(b, a) : compare).slice(0, count)
}

const NUMBERS = {
  version: ({ version }: KeyPointer): number => version,
  createRevision: ({ createRevision }: KeyPointer): number => createRevision,
  modRevision: ({ at }: KeyPointer): number => at.revision,
} as const

function passes(find: FindOperation, { createRevision, at }: KeyPointer): boolean {
  const { createdFrom, createdTo, modifiedFrom, modifiedTo } = find
  return isWithin(createRevision, createdFrom, createdTo) && isWithin(at.revision, modifiedFrom, modifiedTo)
}

const isWithin = (revision: number, from: number, to: number): boolean =>
  revision >= from && (to === 0 || revision <= to)

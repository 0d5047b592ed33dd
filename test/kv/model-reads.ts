// Range reads inside a transaction, for the reference model.
import type { FindOperation, KeyRange, TxnGet } from '../../src/api/commands.ts'
import type { KeyEntry, RangeResult } from '../../src/api/command-results.ts'
import { isInRange } from '../../src/api/ranges.ts'
import type { Entries } from './model-state.ts'

export const keysIn = (live: Entries, range: KeyRange): string[] =>
  [...live.keys()].filter((key) => isInRange(range, key)).sort()

export function getIn(live: Entries, revision: number, get: TxnGet): RangeResult {
  const { range, reverse, limit, keysOnly, countOnly } = get
  const keys = keysIn(live, range)
  if (countOnly) return { kind: 'range', revision, entries: [], count: keys.length, isMore: false }
  if (reverse) keys.reverse()
  const entries = shown(live, keys.slice(0, limit), keysOnly)
  return { kind: 'range', revision, entries, count: entries.length, isMore: keys.length > entries.length }
}

export function findIn(live: Entries, revision: number, find: FindOperation): RangeResult {
  const { range, order, descending, limit, keysOnly } = find
  const keys = keysIn(live, range)
  const sign = descending ? -1 : 1
  const found = keys
    .map((key) => live.get(key)!)
    .filter(({ createRevision, modRevision }) => {
      const isCreated = createRevision >= find.createdFrom && createRevision <= (find.createdTo || Infinity)
      return isCreated && modRevision >= find.modifiedFrom && modRevision <= (find.modifiedTo || Infinity)
    })
    .sort((a, b) => {
      if (order === 'value') return sign * Buffer.compare(a.value, b.value)
      return order === 'key' ? sign * (a.key < b.key ? -1 : 1) : sign * (a[order] - b[order])
    })
    .map(({ key }) => key)
  const entries = shown(live, found.slice(0, limit), keysOnly)
  return { kind: 'range', revision, entries, count: keys.length, isMore: found.length > entries.length }
}

function shown(live: Entries, keys: readonly string[], keysOnly: boolean): KeyEntry[] {
  const entries = keys.map((key) => live.get(key)!)
  return keysOnly ? entries.map((entry) => ({ ...entry, value: new Uint8Array(0) })) : entries
}

// Implements `find`, a sorted and filtered range read inside a transaction.
import type { FindOperation } from '../../api/commands.ts'
import type { KeyEntry, RangeResult } from '../../api/command-results.ts'
import { EMPTY_BYTES, type KeyString } from '../../lib/bytes.ts'
import type { KeyCommands, RejectedResult } from './key-commands.ts'
import type { KeyWriter } from './key-writer.ts'
import { KV_LIMITS } from '../limits.ts'
import { KEYS_PER_SLICE, type Steps } from './slices.ts'
import type { KeyPointer } from '../types.ts'

interface Found {
  readonly key: KeyString
  readonly current: KeyPointer
}

/** Filters and sorts `keys`, which must be existing keys in ascending order. Ties stay in key order. */
export function* keysInOrder(find: FindOperation, keys: readonly KeyString[], writer: KeyWriter): Steps<Found[]> {
  const found: Found[] = []
  for (const [nth, key] of keys.entries()) {
    if (nth > 0 && nth % KEYS_PER_SLICE === 0) yield 'pause'
    const current = writer.current(key)
    if (current !== undefined && passes(find, current)) found.push({ key, current })
  }
  const { order, descending } = find
  if (order === 'key') return descending ? found.reverse() : found
  const compare =
    order === 'value'
      ? (a: Found, b: Found): number => Buffer.compare(valueOf(writer, a), valueOf(writer, b))
      : (a: Found, b: Found): number => NUMBERS[order](a.current) - NUMBERS[order](b.current)
  return found.sort(descending ? (a, b) => compare(b, a) : compare)
}

const valueOf = (writer: KeyWriter, { key, current }: Found): Uint8Array => writer.record(key, current).value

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

/**
 * Executes a `find`. `keys` are the existing keys of the range, in ascending order. The count in the result includes
 * all of them, even those that the filters exclude.
 */
export function* executeFind(
  find: FindOperation,
  keys: readonly KeyString[],
  commands: KeyCommands,
): Steps<RangeResult | RejectedResult> {
  if (keys.length > KV_LIMITS.commandKeysMax) return commands.rejected('range-too-large')
  const writer = commands.keys
  const found = yield* keysInOrder(find, keys, writer)
  const entries: KeyEntry[] = []
  for (const { key, current } of found.slice(0, find.limit)) {
    const entry = writer.entry(key, current)
    entries.push(find.keysOnly ? { ...entry, value: EMPTY_BYTES } : entry)
  }
  const isMore = found.length > entries.length
  return { kind: 'range', revision: writer.revision, entries, count: keys.length, isMore }
}

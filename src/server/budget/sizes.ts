// Estimates the memory that the results of reads and writes occupy.
import type { CommandResult, KeyEntry, TxnOperationResult } from '../../api/command-results.ts'
import type { NodeHistoryResult, ListedItem, NodeReadResult } from '../../node/facade.ts'
import { ENTRY_BYTES } from './limits.ts'

const MEMBER_BYTES = 24

export const entryBytes = (entry: KeyEntry | undefined): number =>
  entry === undefined ? 0 : ENTRY_BYTES + entry.key.length + entry.value.length

export const readBytes = ({ entry }: Pick<NodeReadResult, 'entry'>): number => entryBytes(entry)

export function pageBytes({ items }: { readonly items: readonly ListedItem[] }): number {
  let bytes = 0
  for (const item of items) {
    if (item.kind === 'entry') bytes += entryBytes(item.entry)
    else bytes += ENTRY_BYTES + (item.kind === 'prefix' ? item.prefix.length : item.bytes.length)
  }
  return bytes
}

export const historyBytes = ({ changes }: NodeHistoryResult): number =>
  changes.reduce((bytes, { key, value }) => bytes + ENTRY_BYTES + key.length + (value?.length ?? 0), 0)

/** The approximate size of plain data. */
export function documentBytes(data: unknown): number {
  if (typeof data === 'string') return MEMBER_BYTES + data.length
  if (typeof data !== 'object' || data === null) return MEMBER_BYTES
  if (data instanceof Uint8Array) return ENTRY_BYTES / 2 + data.length
  let bytes = MEMBER_BYTES
  for (const member of Array.isArray(data) ? data : Object.values(data)) bytes += documentBytes(member)
  return bytes
}

type Result = CommandResult | TxnOperationResult

function forEachEntry(result: Result, visit: (entry: KeyEntry) => void): void {
  if (result.kind === 'replayed') forEachEntry(result.result, visit)
  else if (result.kind === 'txn') for (const inner of result.results) forEachEntry(inner, visit)
  else if (result.kind === 'range') for (const entry of result.entries) visit(entry)
  else if ('previous' in result && result.previous !== undefined) visit(result.previous)
}

/** A value that a transaction returns several times is counted once, because the results share its buffer. */
export function resultBytes(result: Result): number {
  let seen: Set<Uint8Array> | undefined
  let bytes = 0
  forEachEntry(result, (entry) => {
    seen ??= new Set()
    bytes += seen.has(entry.value) ? ENTRY_BYTES + entry.key.length : entryBytes(entry)
    seen.add(entry.value)
  })
  return bytes
}

/** The size of a result after encoding, where every occurrence of a value counts. */
export function expandedResultBytes(result: Result): number {
  let bytes = 0
  forEachEntry(result, (entry) => (bytes += entryBytes(entry)))
  return bytes
}

// Checks that the numbers in a message are consistent. The transport has checked the types. A message that fails is
// dropped as `malformed`.
import { DecodeError } from '../lib/bytes.ts'
import { openConfiguration } from './conf-state-codec.ts'
import type { AppendEntries, AppendEntriesResponse, Heartbeat } from './messages.ts'
import type { EntryId, SnapshotMeta, Term } from './types.ts'

/** Returns true if the value is a valid term, index or read round. */
export const isNatural = (value: number): boolean => Number.isSafeInteger(value) && value >= 0

/**
 * Checks that the entries are contiguous after `prev`, and that their terms never decrease or exceed the sender's term.
 */
export function isValidAppend(message: AppendEntries): boolean {
  const { prev, entries, term, commitIndex, lastIndex, readRound } = message
  if (![prev.index, prev.term, commitIndex, lastIndex, readRound].every(isNatural)) return false
  let before: EntryId = prev
  for (const entry of entries) {
    if (entry.kind === 'configuration' && !isReadable(entry.data)) return false
    if (entry.index !== before.index + 1 || !isNatural(entry.term) || entry.term < before.term) return false
    before = entry
  }
  return before.term <= term && before.index <= lastIndex
}

export function isValidHeartbeat({ commitIndex, lastIndex, readRound }: Heartbeat): boolean {
  return [commitIndex, lastIndex, readRound].every(isNatural) && commitIndex <= lastIndex
}

export function isValidAppendResponse({ readRound, result }: AppendEntriesResponse): boolean {
  const indices = result.kind === 'accepted' ? [result.matchIndex] : [result.index, result.hint.index, result.hint.term]
  return isNatural(readRound) && indices.every(isNatural)
}

function isReadable(configuration: Uint8Array): boolean {
  try {
    openConfiguration(configuration)
    return true
  } catch (error) {
    if (error instanceof DecodeError) return false
    throw error
  }
}

/** Checks that the snapshot has a valid index and that its term does not exceed `term`. */
export function isValidSnapshot(snapshot: SnapshotMeta, term: Term): boolean {
  return isNatural(snapshot.index) && isNatural(snapshot.term) && snapshot.index > 0 && snapshot.term <= term
}

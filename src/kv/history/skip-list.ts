// A skip list over the changes of one key. Change number v links to change v & (v - 1), which is v with its lowest set
// bit cleared. Records are never rewritten, and any of n changes can be found in O(log² n) reads.
import { assert } from '../../lib/assert.ts'
import type { KeyPointer, KeyRecord, Revision, RevisionId } from '../types.ts'

/**
 * Computes the skips of a key's next change v, newest first. `previous` is the pointer to change v - 1, or undefined
 * for v = 1.
 *
 * The chain of v is obtained by repeatedly clearing its lowest set bit: 7, 6, 4 for 0b111. The skips of v are its chain
 * without v itself. If v ends in k zeros, then v - 1 ends in k ones, which its chain clears first. The rest of that
 * chain starts with v & (v - 1). The skips of v are therefore the chain of v - 1 without its first k links.
 */
export function nextSkips(previous: KeyPointer | undefined): readonly RevisionId[] {
  if (previous === undefined) return []
  const zeros = trailingZeros(previous.changes + 1)
  if (zeros > previous.skips.length + 1) assert(false, `change ${previous.changes} has too few skips`)
  return zeros === 0 ? [previous.at, ...previous.skips] : previous.skips.slice(zeros - 1)
}

/** Uses division, because a shift would lose the bits above 2^31. */
function trailingZeros(value: number): number {
  let zeros = 0
  for (let rest = value; rest % 2 === 0; rest /= 2) zeros++
  return zeros
}

/** The next step in a search for a key's state at a past revision. */
export type SeekStep =
  /** The record that was current at that revision. */
  | { readonly kind: 'found'; readonly at: RevisionId }
  /** The key did not exist at that revision. `deletion` is the change that deleted it; its record may be compacted. */
  | { readonly kind: 'absent'; readonly deletion?: RevisionId }
  /** Read this record, which is newer than the revision, and continue with {@link seekFromRecord}. */
  | { readonly kind: 'read'; readonly at: RevisionId }

/** Starts the search at the pointer, which needs no read. */
export function seekFromPointer(pointer: KeyPointer, revision: Revision): SeekStep {
  if (pointer.at.revision <= revision) return settled(pointer.at, pointer.isTombstone)
  const skip = pointer.skips.findLast((skip) => skip.revision > revision)
  return { kind: 'read', at: skip ?? pointer.at }
}

/** Continues from a record newer than `revision`. Follows its skip if that is also newer, otherwise its predecessor. */
export function seekFromRecord(record: KeyRecord, revision: Revision): SeekStep {
  const { at, predecessor, skip } = record
  assert(at.revision > revision, `record ${at.revision} is not newer than revision ${revision}`)
  if (skip !== undefined && skip.revision > revision) return { kind: 'read', at: skip }
  if (predecessor === undefined) return { kind: 'absent' }
  if (predecessor.revision <= revision) return settled(predecessor, predecessor.isTombstone)
  return { kind: 'read', at: predecessor }
}

/** Ends the search. A tombstone proves absence and is not read, because compaction may have removed its record. */
function settled(at: RevisionId, isTombstone: boolean): SeekStep {
  const location = { revision: at.revision, sub: at.sub }
  return isTombstone ? { kind: 'absent', deletion: location } : { kind: 'found', at: location }
}

/** Compares two changes. The result is negative if `a` came first. */
export const compareIds = (a: RevisionId, b: RevisionId): number => a.revision - b.revision || a.sub - b.sub

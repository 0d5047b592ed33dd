// Reads values from before the compact revision. For each key, these are the value that was current at the compact
// revision and the retained versions listed in its pointer.
import { decodeVersions } from '../../../kv/history/retained-versions.ts'
import { compareIds } from '../../../kv/history/skip-list.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyRecord, RetainedVersions, Revision, RevisionId } from '../../../kv/types.ts'
import type { StateReader } from './state-reader.ts'

/** How far back a view can read. */
export interface RetentionBounds {
  readonly compactRevision: Revision
  /** Versions replaced at or before this revision are no longer readable. */
  readonly forgottenBelow: Revision
}

/**
 * Returns the record that was current at a revision below the compact revision. Returns undefined if that is unknown,
 * in which case the key may or may not have existed.
 */
export async function retainedRecord(
  state: StateReader,
  reach: RetentionBounds,
  key: KeyString,
  revision: Revision,
): Promise<KeyRecord | undefined> {
  const { compactRevision, forgottenBelow } = reach
  const known = await state.find(key)
  if (known === undefined || revision < forgottenBelow) return undefined
  const [current] = await state.changesAt([{ key, known }], compactRevision)
  const retained = known.pointer?.retained
  // Ignore a tombstone that is not retained, because other nodes may already have removed it.
  const isReadable = current !== undefined && (!current.isTombstone || isRetainedTombstone(retained, current.at, reach))
  const at = isReadable && current.at.revision <= revision ? current.at : valueAt(retained, revision)
  if (at === undefined) return undefined
  const [record] = await state.records([{ key, at, record: undefined }])
  return record
}

/** True if the tombstone at `at` is the latest change of its key and is retained according to the key's pointer. */
export const isRetainedTombstone = (
  retained: RetainedVersions | undefined,
  at: RevisionId,
  { forgottenBelow }: RetentionBounds,
): boolean => retained?.end === at.revision && at.revision >= forgottenBelow

const valueAt = (retained: RetainedVersions | undefined, revision: Revision): RevisionId | undefined =>
  decodeVersions(retained).find(({ at, end }) => at.revision <= revision && revision < end)?.at

/** Returns the newest retained version before the given change. */
export const valueBefore = (
  retained: RetainedVersions | undefined,
  id: RevisionId,
  { forgottenBelow }: RetentionBounds,
): RevisionId | undefined =>
  decodeVersions(retained).findLast(({ at, end }) => compareIds(at, id) < 0 && end > forgottenBelow)?.at

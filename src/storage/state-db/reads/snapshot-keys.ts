// Finds the keys that existed at a revision, for a read-only transaction. A record is read only if the key has changed
// since, or if its lease is needed. Its value is not kept.
import type { KeyRange } from '../../../api/commands.ts'
import { isInRange } from '../../../api/ranges.ts'
import { weightOf } from '../../../kv/history/retained-versions.ts'
import { timerNumberOf } from '../../../kv/tables/timer-rows.ts'
import type { Revision, SnapshotKey } from '../../../kv/types.ts'
import type { ScannedKey } from '../format/known-key.ts'
import type { StateReader, RecordLocation } from './state-reader.ts'

export async function snapshotKeys(
  state: StateReader,
  keys: readonly ScannedKey[],
  revision: Revision,
  leaseRanges: readonly KeyRange[],
): Promise<readonly SnapshotKey[]> {
  const found: SnapshotKey[] = []
  const unread: (RecordLocation & { readonly position: number })[] = []
  for (const [nth, location] of (await state.locationsAt(keys, revision)).entries()) {
    if (location === undefined) continue
    const { key } = location
    const pointer = keys[nth]!.known.pointer!
    const needsLease = !pointer.isPlain && leaseRanges.some((range) => isInRange(range, key))
    if (needsLease || pointer.at.revision > revision) unread.push({ ...location, position: found.length })
    found.push({ key, pointer, lease: pointer.isPlain ? '' : undefined })
  }
  for (let from = 0; from < unread.length;) {
    for (const record of await state.nextRecords(unread, from)) {
      const { key, position } = unread[from++]!
      const { at, createRevision, version, lease } = record
      const past = {
        at,
        createRevision,
        version,
        isTombstone: false,
        weight: weightOf(record),
        timer: timerNumberOf(lease),
      }
      found[position] = { key, pointer: { ...found[position]!.pointer, ...past }, lease }
    }
  }
  return found
}

// Keeps purged values out of reads at past revisions. Check a record after reading it, because a purge may be applied
// during the read.
import { QuorateError } from '../../api/errors.ts'
import type { Purge, Purges } from '../../kv/history/purges.ts'
import type { KeyRecord, Revision } from '../../kv/types.ts'
import { EMPTY_BYTES } from '../../lib/bytes.ts'
import type { HistoryChange } from '../facade.ts'
import type { ListItem, ListPage } from '../ports.ts'

/** Given a purged record, returns the first revision from which its key can be read and watched. */
export const readableFrom = ({ before }: Purge, { at }: KeyRecord): Revision =>
  Math.max(before.revision, at.revision + 1)

/** Returns the record. Throws COMPACTED if its value is purged. */
export function unlessPurged<R extends KeyRecord | undefined>(purges: Purges, record: R): R {
  const purge = record && purges.of(record)
  if (record === undefined || purge === undefined) return record
  const from = readableFrom(purge, record)
  throw new QuorateError(
    'COMPACTED',
    `The value written at revision ${record.at.revision} has been purged; its key can be read from revision ${from} on.`,
    { details: { compactRevision: from, purgedBelow: from } },
  )
}

/** Throws COMPACTED if the page has a purged value, unless only its keys are needed. */
export function withoutPurged(purges: Purges, page: ListPage, keysOnly: boolean): ListPage {
  if (purges.lastIndex === 0) return page
  const checked = (item: ListItem): ListItem => {
    // Encoded entries were current when they were copied, and a purge covers only earlier values.
    if (item.kind !== 'record' || purges.of(item.record) === undefined) return item
    const record = keysOnly ? { ...item.record, value: EMPTY_BYTES } : unlessPurged(purges, item.record)
    return { kind: 'record', record }
  }
  return { items: page.items.map(checked), rest: page.rest }
}

/** The history keeps a purged change, without its value. */
export function erasedIfPurged(purges: Purges, change: HistoryChange): HistoryChange {
  const isPurged = !change.isDeletion && purges.of({ key: change.key, at: change.at, value: EMPTY_BYTES }) !== undefined
  return isPurged ? { ...change, isErased: true, bytes: 0, value: undefined } : change
}

// Decides whether a watch has missed events in compacted history. No event was missed if every key in the watch's range
// was last changed before the compacted revisions, and no key was deleted in them. The state records the last change
// only for existing keys, so the most recent deletions are kept here in memory. When in doubt, events count as missed.
import type { KeyRange } from '../../api/commands.ts'
import { isInRange } from '../../api/ranges.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { KeyChange, Revision } from '../../kv/types.ts'
import { RangePager } from '../reads/range-pages.ts'
import { type PinPort, RevisionPin } from '../reads/revision-pin.ts'

const BOUNDS = {
  /** Limits on the number of deletions kept and on the size of their keys. Beyond either, the older half is dropped. */
  deletionsMax: 10_000,
  deletionBytesMax: 1_048_576,
  /** The maximum number of keys to check in a range. */
  keysMax: 10_000,
} as const

const PAGE = { itemsMax: 1_000, bytesMax: 1_048_576 }

interface Deletion {
  readonly key: KeyString
  readonly revision: Revision
}

/** The most recent deletions. The list is complete for all revisions after `#since`. */
export class RecentDeletions {
  #known: Deletion[] = []
  #bytes = 0
  #since: Revision

  constructor(revision: Revision) {
    this.#since = revision
  }

  /** Called after a snapshot was installed. Deletions up to this revision are unknown. */
  reset(revision: Revision): void {
    this.#known = []
    this.#bytes = 0
    this.#since = revision
  }

  note(changes: readonly KeyChange[]): void {
    for (const { record } of changes) {
      if (record.value !== undefined) continue
      this.#known.push({ key: record.key, revision: record.at.revision })
      this.#bytes += record.key.length
    }
    if (this.#known.length > BOUNDS.deletionsMax || this.#bytes > BOUNDS.deletionBytesMax) this.#forget()
  }

  /** True only if it is certain that no key in the range was deleted in revisions `from` to `through`. */
  hasNone(range: KeyRange, from: Revision, through: Revision): boolean {
    if (from <= this.#since) return false
    return !this.#known.some(({ key, revision }) => revision >= from && revision <= through && isInRange(range, key))
  }

  #forget(): void {
    const count = Math.ceil(this.#known.length / 2)
    this.#since = this.#known[count - 1]!.revision
    this.#known = this.#known.slice(count)
    this.#bytes = 0
    for (const { key } of this.#known) this.#bytes += key.length
  }
}

export interface HistorySource extends PinPort {
  readonly deletions: RecentDeletions
}

/**
 * For a watch that resumes at the compacted revision `from`, returns the revision at which it can continue without
 * missing an event. Returns undefined if it may have missed one.
 */
export async function resumeAfterCompaction(
  source: HistorySource,
  range: KeyRange,
  from: Revision,
): Promise<Revision | undefined> {
  let next = from
  // Loop, because the compact revision may advance during the check.
  for (let mark = markOf(source); next < mark; mark = markOf(source)) {
    if (!source.deletions.hasNone(range, next, mark) || !(await isOlder(source, range, next, mark))) return undefined
    next = mark + 1
  }
  return next
}

const markOf = ({ store }: HistorySource): Revision => store.meta.compactRevision

/** Whether all keys that exist in the range at revision `at` were last changed before `from`. */
async function isOlder(source: HistorySource, range: KeyRange, from: Revision, at: Revision): Promise<boolean> {
  const state = new RevisionPin(source, at)
  try {
    const pages = new RangePager(state, { range, reverse: false, keysOnly: true, separator: undefined }, PAGE)
    let keys = 0
    for (let items = await pages.next(); items !== undefined; items = await pages.next()) {
      keys += items.length
      const isChanged = items.some((item) => item.kind === 'entry' && item.entry.modRevision >= from)
      if (isChanged || keys > BOUNDS.keysMax) return false
    }
    return true
  } finally {
    await state.end()
  }
}

// Compares a range at two revisions, in key order. One page of values per revision is in memory at a time. For a
// revision that has been compacted, each entry is either reported exactly or marked as unknown.
import { QuorateError } from '../api/errors.ts'
import type { KeyRange } from '../api/commands.ts'
import type { KeyEntry } from '../api/command-results.ts'
import { rangeOfKey, singleKeyOf } from '../api/ranges.ts'
import type { KeyString } from '../lib/bytes.ts'
import type { ChangedKey, ChangedKeysResult, NodeHistoryResult } from '../node/facade.ts'
import type { HistoryAccess } from './history-access.ts'

const KEYS_PER_PAGE = 250
/** Up to this many keys are read individually, because a listing would also scan the unchanged keys between them. */
const FEW_KEYS = 16
/** Number of individual reads that run concurrently at one revision. */
const READ_CONCURRENCY = 4

/** A key at one revision: undefined if it did not exist, `unknown` if that version is no longer retained. */
export type KeyVersionAt = KeyEntry | undefined | 'unknown'

export interface KeyComparison extends ChangedKey {
  readonly before: KeyVersionAt
  readonly after: KeyVersionAt
}

export interface CompareRequest {
  readonly range: KeyRange
  readonly from: number
  readonly to: number
  /** The part of the range that remains after earlier pages. */
  readonly rest?: KeyRange | undefined
  /** Keys for which this returns false are skipped without reading their values. */
  readonly filter?: ((key: KeyString) => boolean | Promise<boolean>) | undefined
  /** Receives the keys that `filter` has skipped. */
  readonly onSkipped?: (key: KeyString) => void
  /** Also visits keys that have not been written since `from`. */
  readonly includesUnchanged?: boolean
  /** Ends the comparison early if it returns true. It is not called before some progress has been made. */
  readonly isDue?: (() => boolean) | undefined
}

/**
 * Visits each key that was written or deleted after `from`, even if its value is the same at both revisions. `visit`
 * returns false to end the comparison before its key. Returns the key at which to continue, or undefined at the end of
 * the range. Throws COMPACTED if some keys may be missing.
 */
export async function compare(
  node: HistoryAccess,
  request: CompareRequest,
  visit: (comparison: KeyComparison) => boolean | Promise<boolean>,
): Promise<KeyString | undefined> {
  const { range, from, to, rest: start = range, filter, onSkipped, isDue } = request
  const [names, earlier, later] = [node.fork(), new Versions(node.fork(), from), new Versions(node.fork(), to)]
  // These are functions, because a loop's variables would keep released data alive while the next page waits.
  const visitNext = (key: KeyString, mayHaveChildren: boolean) =>
    visit({ key, mayHaveChildren, before: earlier.take(), after: later.take() })
  /** Returns the rest of the range, or the key at which the comparison has ended. */
  const visitPage = async (rest: KeyRange): Promise<KeyRange | KeyString | undefined> => {
    const page = await changedKeys(names, request, rest)
    const wanted: KeyString[] = []
    for (const { key } of page.keys) if (filter === undefined || (await filter(key))) wanted.push(key)
    for (const [nth, { key, mayHaveChildren }] of page.keys.entries()) {
      if (nth > 0 && isDue?.() === true) return key
      if (key !== wanted[0]) {
        onSkipped?.(key)
        continue
      }
      if (earlier.isEmpty || later.isEmpty) await Promise.all([earlier.load(wanted), later.load(wanted)])
      wanted.shift()
      if (!(await visitNext(key, mayHaveChildren))) return key
    }
    return page.rest
  }
  try {
    let next = await visitPage(start)
    while (typeof next === 'object') {
      if (isDue?.() === true) return next.from
      names.release()
      next = await visitPage(next)
    }
    return next
  } finally {
    for (const reader of [names, earlier.reader, later.reader]) reader.release()
  }
}

async function changedKeys(
  node: HistoryAccess,
  { range, from, includesUnchanged = false }: CompareRequest,
  rest: KeyRange,
): Promise<Pick<ChangedKeysResult, 'keys' | 'rest'>> {
  // A single key is always compared, because the record of its deletion may have been compacted.
  const single = singleKeyOf(range)
  if (single !== undefined) return { keys: [{ key: single, mayHaveChildren: false }], rest: undefined }
  const page = await node.changedKeys({ range: rest, after: from, includesUnchanged, limit: KEYS_PER_PAGE })
  checkDeletions(page, from)
  return page
}

/**
 * The versions of the next keys at one revision. Listings are several times cheaper than individual reads, but only
 * those can fall back to retained versions and tell which value was purged.
 */
class Versions {
  readonly reader: HistoryAccess
  readonly #revision: number
  #queue: KeyVersionAt[] = []
  /** A listing has failed for the keys up to this one. */
  #unlistedThrough: KeyString = ''

  constructor(reader: HistoryAccess, revision: number) {
    this.reader = reader
    this.#revision = revision
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0
  }

  take(): KeyVersionAt {
    return this.#queue.shift()
  }

  /** If all versions have been taken, releases them and reads at least the first of `keys`. */
  async load(keys: readonly KeyString[]): Promise<void> {
    if (!this.isEmpty) return
    this.reader.release()
    if (keys.length > FEW_KEYS && keys[0]! > this.#unlistedThrough) this.#queue = await this.#list(keys)
    if (this.#queue.length > 0) return
    const some = keys.slice(0, READ_CONCURRENCY)
    this.#queue = await Promise.all(some.map((key) => versionAt(this.reader, key, this.#revision)))
  }

  async #list(keys: readonly KeyString[]): Promise<KeyVersionAt[]> {
    try {
      const { items, rest } = await this.reader.entriesAt(keys, this.#revision)
      const entries = new Map<KeyString, KeyEntry>()
      for (const item of items) if (item.kind === 'entry') entries.set(item.entry.key, item.entry)
      return keys.filter((key) => rest === undefined || key < rest.from).map((key) => entries.get(key))
    } catch (error) {
      if (!isCompacted(error)) throw error
      this.#unlistedThrough = keys.at(-1)!
      return []
    }
  }
}

const isCompacted = (error: unknown): error is QuorateError =>
  error instanceof QuorateError && error.code === 'COMPACTED'

export async function versionAt(node: HistoryAccess, key: KeyString, revision: number): Promise<KeyVersionAt> {
  try {
    return await node.entryAt(key, revision)
  } catch (error) {
    if (!isCompacted(error)) throw error
    // The key existed, but its value was purged.
    if (error.details['purgedBelow'] !== undefined) return 'unknown'
    const isAbsent = await wasAbsent(node, key, revision, Number(error.details['compactRevision']))
    return isAbsent ? undefined : 'unknown'
  }
}

/**
 * True if the key provably did not exist at `revision`: all later deletions are retained, and its next known version
 * was created after `revision`.
 */
async function wasAbsent(
  node: HistoryAccess,
  key: KeyString,
  revision: number,
  compactRevision: number,
): Promise<boolean> {
  const request = { range: rangeOfKey(key), since: revision + 1, limit: KEYS_PER_PAGE, wantsValues: false }
  let createRevision = Infinity
  for (let below: NodeHistoryResult['rest'] = { revision: compactRevision + 1, sub: 0 }; below !== undefined;) {
    const page: NodeHistoryResult = await node.history({ ...request, below })
    if (page.compactRevision > compactRevision) return await wasAbsent(node, key, revision, page.compactRevision)
    if (revision < page.deletionsFrom) return false
    createRevision = page.changes.at(-1)?.createRevision ?? createRevision
    below = page.rest
  }
  return createRevision > revision
}

function checkDeletions({ compactRevision, deletionsFrom }: ChangedKeysResult, from: number): void {
  const earliest = Math.min(compactRevision, deletionsFrom)
  if (from >= earliest) return
  throw new QuorateError(
    'COMPACTED',
    `Deletions before revision ${earliest} are no longer known, so the keys that existed at revision ${from} cannot be listed. Specify r${earliest} or later. A single key may still be known at revision ${from}.`,
    { details: { compactRevision } },
  )
}

/** True if both entries have the same value and content type, or both are absent. */
export const isSameValue = (a: KeyEntry | undefined, b: KeyEntry | undefined): boolean =>
  a === undefined || b === undefined
    ? a === b
    : a.modRevision === b.modRevision || (a.contentType === b.contentType && Buffer.compare(a.value, b.value) === 0)

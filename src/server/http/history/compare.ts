// Compares a range at two revisions, in key order. Only a few values are in memory at a time. For a revision that has
// been compacted, each entry is either reported exactly or marked as unknown.
import { QuorateError } from '../../../api/errors.ts'
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyEntry } from '../../../api/command-results.ts'
import { rangeOfKey, singleKeyOf } from '../../../api/ranges.ts'
import { keyToBytes } from '../../../lib/bytes.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { ChangedKey, ChangedKeysResult, NodeHistoryResult } from '../../../node/facade.ts'
import { bytesField } from '../responses/entry-json.ts'
import type { HistoryReader } from './history-reader.ts'

const KEYS_PER_PAGE = 1_000
/** Number of keys whose values are read concurrently. */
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
  /** Also yields keys that have not been written since `from`. */
  readonly includesUnchanged?: boolean
}

/** Yields each key that was written or deleted after `from`, even if its value is the same at both revisions. */
export async function* compare(node: HistoryReader, request: CompareRequest): AsyncGenerator<KeyComparison> {
  const { from, to, filter } = request
  const read = async ({ key, mayHaveChildren }: ChangedKey): Promise<KeyComparison> => {
    const [before, after] = await Promise.all([versionAt(node, key, from), versionAt(node, key, to)])
    return { key, mayHaveChildren, before, after }
  }
  for await (const page of changedKeys(node, request)) {
    const keys: ChangedKey[] = []
    for (const changed of page) if (filter === undefined || (await filter(changed.key))) keys.push(changed)
    for (let at = 0; at < keys.length; at += READ_CONCURRENCY)
      yield* await Promise.all(keys.slice(at, at + READ_CONCURRENCY).map(read))
  }
}

/** Yields pages of the keys that were written or deleted after `from`. Throws COMPACTED if some may be missing. */
export async function* changedKeys(
  node: HistoryReader,
  { range, from, rest: start = range, includesUnchanged = false }: Omit<CompareRequest, 'to' | 'filter'>,
): AsyncGenerator<readonly ChangedKey[]> {
  // A single key is always compared, because the record of its deletion may have been compacted.
  const single = singleKeyOf(range)
  if (single !== undefined) {
    yield [{ key: single, mayHaveChildren: false }]
    return
  }
  for (let rest: KeyRange | undefined = start; rest !== undefined;) {
    const query = { range: rest, after: includesUnchanged ? 0 : from, limit: KEYS_PER_PAGE }
    const page: ChangedKeysResult = await node.changedKeys(query)
    checkDeletions(page, from)
    yield page.keys
    rest = page.rest
  }
}

export async function versionAt(node: HistoryReader, key: KeyString, revision: number): Promise<KeyVersionAt> {
  try {
    return await node.entryAt(key, revision)
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'COMPACTED') throw error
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
  node: HistoryReader,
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
    `Deletions before revision ${earliest} are no longer known, so the keys that existed at revision ${from} cannot be listed. Specify a single key, or r${earliest} or later.`,
    { details: { compactRevision } },
  )
}

/** True if both entries have the same value and content type, or both are absent. */
export const isSameValue = (a: KeyEntry | undefined, b: KeyEntry | undefined): boolean =>
  a === undefined || b === undefined
    ? a === b
    : a.modRevision === b.modRevision || (a.contentType === b.contentType && Buffer.compare(a.value, b.value) === 0)

export const keyField = (key: KeyString): object => ({ ...bytesField('key', keyToBytes(key)) })

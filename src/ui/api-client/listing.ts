// API calls for paginated key listings: the contents of a folder, and search results.
import { fromBase64url, keyOfDocument, keyOfText, toBase64url, type UiKey } from '../model/key-names.ts'
import { previewOf, attributionOf, type Attribution, type AttributionJson, type ValueJson } from '../model/history.ts'
import { readableScopes, type KeyScope } from '../model/grants.ts'
import { readScopes, readSelf } from './account.ts'
import { readJson } from './health.ts'
import { json, isNodeStatus } from './request.ts'

/** A key or a folder. A folder's name ends with a slash and stands for all keys with that prefix. */
export interface KeyListRow {
  readonly name: UiKey
  /** The key's details. Undefined for a folder. */
  readonly entry: ListedKey | undefined
}

interface ListedKey extends Attribution {
  /** A preview of the value. */
  readonly line: string
  readonly bytes: number
  readonly hasLease: boolean
}

interface EntryDocument extends ValueJson, AttributionJson {
  readonly key?: string
  readonly key64?: string
  readonly bytes?: number
  readonly lease?: string
}

interface PageDocument {
  readonly cursor?: string
  readonly entries: readonly EntryDocument[]
  readonly prefixes?: readonly string[]
  readonly prefixes64?: readonly string[]
}

export interface KeyListPage {
  readonly rows: readonly KeyListRow[]
  /** The cursor for the next page, if there is one. */
  readonly cursor: string | undefined
}

/** Number of bytes of each value to request for the preview. */
const LINE_BYTES = 100

const rowOf = (document: EntryDocument): KeyListRow => ({
  name: keyOfDocument(document.key, document.key64),
  entry: {
    ...attributionOf(document),
    line: previewOf(document),
    bytes: document.bytes ?? 0,
    hasLease: document.lease !== undefined,
  },
})

interface PageOptions {
  readonly cursor?: string | undefined
  /**
   * Lists only keys that contain all of these words, ignoring case. Keys in subfolders are then listed individually.
   */
  readonly words?: string
  readonly limit?: number
}

/**
 * Reads one page of the keys and folders that start with the prefix, in byte order. If the account may read only parts
 * of the prefix, the page lists those parts.
 */
export async function listPage(prefix: UiKey, signal: AbortSignal, options: PageOptions): Promise<KeyListPage> {
  try {
    await checkEarlierDenial(prefix, signal)
    return await readPage({ name: prefix, isKey: false }, signal, options)
  } catch (error) {
    if (isNodeStatus(error, 403)) denied = { prefix, error }
    const rows: KeyListRow[] = []
    for (const scope of await readableParts(error, prefix, signal)) {
      if (scope.isKey) rows.push(...(await readPage(scope, signal)).rows)
      else rows.push({ name: scope.name, entry: undefined })
    }
    return { rows, cursor: undefined }
  }
}

/** The latest listing that was denied. */
let denied: { readonly prefix: UiKey; readonly error: unknown } | undefined

/** Repeats a denial while it applies, because `doctor` would report a page that keeps being denied. */
async function checkEarlierDenial(prefix: UiKey, signal: AbortSignal): Promise<void> {
  if (denied?.prefix !== prefix) return
  const { error } = denied
  const { mode, grants } = await readSelf(signal)
  const isReadable = readableScopes(grants, '').some(({ name, isKey }) => !isKey && prefix.startsWith(name))
  if (mode === 'enforce' && !isReadable) throw error
}

/** Rethrows the error of a listing, unless a permission was missing and parts of the prefix are readable. */
async function readableParts(error: unknown, prefix: UiKey, signal: AbortSignal): Promise<KeyScope[]> {
  const scopes = isNodeStatus(error, 403) ? await readScopes(prefix, signal) : []
  if (scopes.length === 0) throw error
  return scopes
}

export const rangeQueryOf = ({ name, isKey }: KeyScope): string =>
  isKey ? `from64=${toBase64url(name)}&to64=${toBase64url(`${name}\0`)}` : `prefix64=${toBase64url(name)}`

async function readPage(
  scope: KeyScope,
  signal: AbortSignal,
  { cursor, words, limit = 1_000 }: PageOptions = {},
): Promise<KeyListPage> {
  const next = cursor === undefined ? '' : `&cursor=${encodeURIComponent(cursor)}`
  const grouping = scope.isKey ? '' : '&separator=/'
  const which = words === undefined ? grouping : `&contains=${encodeURIComponent(words)}`
  const path = `/v1/kv?${rangeQueryOf(scope)}${which}&valueBytes=${LINE_BYTES}&limit=${limit}${next}`
  // The cursor pins the revision of the first page, so later pages can use stale reads and need no leader.
  const page = await (cursor === undefined
    ? readJson<PageDocument>(path, { signal })
    : json<PageDocument>(`${path}&consistency=stale`, { signal }))
  const folders = [...(page.prefixes ?? []).map(keyOfText), ...(page.prefixes64 ?? []).map(fromBase64url)]
  const rows = [...folders.map((name): KeyListRow => ({ name, entry: undefined })), ...page.entries.map(rowOf)]
  if (folders.length > 0) rows.sort((a, b) => (a.name < b.name ? -1 : 1))
  return { rows, cursor: page.cursor }
}

/** True if the text contains every word, ignoring case. */
export function hasWords(text: string, words: string): boolean {
  const lower = text.toLowerCase()
  return words
    .toLowerCase()
    .split(' ')
    .every((word) => lower.includes(word))
}

/** Lazily yields pages of the readable keys under the prefix that contain every word. Some pages may be empty. */
export async function* findKeys(
  prefix: UiKey,
  words: string,
  limit: number,
  signal: AbortSignal,
): AsyncGenerator<readonly KeyListRow[], void> {
  async function* search(scope: KeyScope): AsyncGenerator<readonly KeyListRow[], void> {
    let cursor: string | undefined
    do {
      const page = await readPage(scope, signal, { cursor, words, limit })
      yield page.rows
      cursor = page.cursor
    } while (cursor !== undefined)
  }
  try {
    yield* search({ name: prefix, isKey: false })
  } catch (error) {
    for (const scope of await readableParts(error, prefix, signal)) yield* search(scope)
  }
}

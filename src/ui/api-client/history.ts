// API calls for history, diff and revert.
import { changeOf, previewOf, type ChangeJson, type TimelineChange, type ValueJson } from '../model/history.ts'
import { keyOfDocument, textOfKey, toBase64url, type UiKey } from '../model/key-names.ts'
import { readJson } from './health.ts'
import { changeMetadata } from './change-metadata.ts'
import { parse, request } from './request.ts'

/** A single key, or all keys with a prefix. */
export interface HistoryScope {
  readonly name: UiKey
  readonly isKey: boolean
}

const queryOf = ({ name, isKey }: HistoryScope): string => `${isKey ? 'key64' : 'prefix64'}=${toBase64url(name)}`

/** Number of bytes of each value to request for the preview. */
const LINE_BYTES = 160
/** Changes per page. Pages are large because each request scans all keys in the range. */
const PAGE = 200
/** History requests can scan many keys, so their timeout is longer than the default. */
const TIMEOUT_MS = 30_000

export interface TimelinePage {
  readonly changes: readonly TimelineChange[]
  readonly cursor: string | undefined
}

/** Reads one page of changes, newest first. A page can be empty even though more pages follow. */
export async function readChanges(
  range: HistoryScope,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<TimelinePage> {
  const next = cursor === undefined ? '' : `&cursor=${cursor}`
  const path = `/v1/history?${queryOf(range)}&limit=${PAGE}&valueBytes=${LINE_BYTES}${next}`
  const page = await readJson<{ changes: ChangeJson[]; cursor?: string }>(path, { signal, timeoutMs: TIMEOUT_MS })
  return { changes: page.changes.map(changeOf), cursor: page.cursor }
}

export async function readChangeTime(key: UiKey, revision: number, signal: AbortSignal): Promise<number | undefined> {
  const path = `/v1/history?key64=${toBase64url(key)}&until=r${revision}&limit=1`
  const { changes } = await readJson<{ changes: ChangeJson[] }>(path, { signal })
  return changes.map(changeOf).find((change) => change.revision === revision)?.atMs
}

/** A key whose current value differs from its earlier value. */
export interface ChangedValue {
  readonly key: UiKey
  /** Previews of the earlier and current values. Undefined if the key did not exist at that time. */
  readonly earlier: string | undefined
  readonly now: string | undefined
  /** Whether the key has or had a lease. Such keys are not reverted. */
  readonly hasLease: boolean
  /** Whether the key can be named in `except`, which requires UTF-8 text without a trailing slash. */
  readonly isText: boolean
}

type DiffSide = ValueJson & { readonly lease?: string; readonly contentType?: string }

interface DiffDocument {
  readonly cursor?: string
  readonly unknown?: readonly { readonly key?: string; readonly key64?: string }[]
  readonly to: { readonly revision: number }
  readonly keys: readonly {
    readonly key?: string
    readonly key64?: string
    readonly before: DiffSide | null
    readonly after: DiffSide | null
  }[]
}

export interface FolderDiff {
  /** The store revision at which the comparison was made. */
  readonly revision: number
  readonly keys: readonly ChangedValue[]
  /** Whether more keys may differ than are listed. */
  readonly isPartial: boolean
  /** Changed keys whose earlier value is no longer known. */
  readonly unknown: readonly UiKey[]
}

const DIFFERENCES_MAX = 1_000

/** Compares the current state with the state at revision `at`. A page can be empty even though more pages follow. */
export async function readDifferences(range: HistoryScope, at: number, signal: AbortSignal): Promise<FolderDiff> {
  const path = `/v1/diff?${queryOf(range)}&since=r${at}&valueBytes=${LINE_BYTES}&timeout=30s`
  const keys: DiffDocument['keys'][number][] = []
  const unknown: UiKey[] = []
  let page: DiffDocument | undefined
  do {
    const next: string = page === undefined ? '' : `&cursor=${page.cursor}`
    const limit = DIFFERENCES_MAX - keys.length - unknown.length
    page = await readJson<DiffDocument>(`${path}&limit=${limit}${next}`, { signal, timeoutMs: TIMEOUT_MS })
    keys.push(...page.keys)
    unknown.push(...(page.unknown ?? []).map(({ key, key64 }) => keyOfDocument(key, key64)))
  } while (page.cursor !== undefined && keys.length + unknown.length < DIFFERENCES_MAX)
  const found = keys.map(({ key: text, key64, before, after }): ChangedValue => {
    const key = keyOfDocument(text, key64)
    const isTypeChanged = before !== null && after !== null && before.contentType !== after.contentType
    const preview = (side: DiffSide): string =>
      `${isTypeChanged ? `(${side.contentType ?? 'no content type'}) ` : ''}${previewOf(side)}`
    return {
      key,
      earlier: before === null ? undefined : preview(before),
      now: after === null ? undefined : preview(after),
      hasLease: before?.lease !== undefined || after?.lease !== undefined,
      isText: text !== undefined && !text.endsWith('/'),
    }
  })
  return { revision: page.to.revision, keys: found, isPartial: page.cursor !== undefined, unknown }
}

export interface FolderRevert {
  readonly prefix: UiKey
  /** The revision to revert to. */
  readonly to: number
  /** The revision at which the user reviewed the diff. */
  readonly seen: number
  readonly except: readonly UiKey[]
  readonly note: string
  /** True only if the user was told that the revert is not atomic. */
  readonly batches: boolean
}

/** Reverts the keys and returns how many were reverted. Failed requests are not retried. */
export async function revertFolder({ prefix, to, seen, except, note, batches }: FolderRevert): Promise<number> {
  const body = {
    prefix64: toBase64url(prefix),
    all: prefix === '' || undefined,
    to: `r${to}`,
    ifRevision: seen,
    batches,
    except: except.map((key) => textOfKey(key)),
    ...changeMetadata(note),
  }
  let done = 0
  let cursor: string | undefined
  do {
    const response = await request('/v1/revert?timeout=30s', {
      method: 'POST',
      body: JSON.stringify({ ...body, cursor }),
      timeoutMs: TIMEOUT_MS + 5_000,
    })
    const page = await parse<{ keys: unknown[]; cursor?: string }>(response, undefined, true)
    done += page.keys.length
    cursor = page.cursor
  } while (cursor !== undefined)
  return done
}

// API calls for renaming, copying and deleting a folder or a key.
import {
  BULK_KEYS_MAX,
  parentKeysOf,
  transactionOf,
  type BulkAction,
  type BulkKey,
  type BulkPlan,
} from '../model/bulk-plan.ts'
import type { KeyScope } from '../model/grants.ts'
import { fromBytes, keyOfDocument, toBase64url, type UiKey } from '../model/key-names.ts'
import { changeMetadata } from './change-metadata.ts'
import { readJson, unlessForbidden } from './health.ts'
import { readKey, readMetadata, type OnWait } from './keys.ts'
import { rangeQueryOf } from './listing.ts'
import { parse, write } from './request.ts'

interface MetadataPage {
  readonly revision: number
  readonly count: number
  readonly cursor?: string
  readonly entries: readonly {
    readonly key?: string
    readonly key64?: string
    readonly modRevision: number
    readonly contentType?: string
    readonly bytes: number
    readonly lease?: string
  }[]
}

const readPage = (scope: KeyScope, query: string, signal?: AbortSignal): Promise<MetadataPage> =>
  readJson(`/v1/kv?${rangeQueryOf(scope)}&${query}`, { signal })

/** Lists the keys at one revision, and stops as soon as there are too many. */
export async function readPlan(action: BulkAction, source: KeyScope, signal: AbortSignal): Promise<BulkPlan> {
  const keys: BulkKey[] = []
  let skippedCount = 0
  let page: MetadataPage | undefined
  do {
    const next: string = page === undefined ? '' : `&cursor=${encodeURIComponent(page.cursor!)}`
    page = await readPage(source, `valueBytes=0&limit=1000${next}`, signal)
    for (const { key, key64, modRevision, contentType = '', bytes, lease } of page.entries) {
      if (lease !== undefined) skippedCount++
      else keys.push({ name: keyOfDocument(key, key64), revision: modRevision, contentType, bytes })
    }
  } while (page.cursor !== undefined && keys.length <= BULK_KEYS_MAX[action])
  const totalCount =
    page.cursor === undefined ? keys.length + skippedCount : (await readPage(source, 'countOnly', signal)).count
  const near = action === 'Delete' ? [] : await readKeysNear(source)
  const relatives = near.filter((name) => (source.isKey ? name !== source.name : !name.startsWith(source.name)))
  return { action, source, keys, skippedCount, totalCount, relatives }
}

/**
 * Returns the readable keys at a name: the key itself, its parents, and its first 1,000 children. They serve only for
 * early errors and warnings. The transaction's conditions are what prevents an overwrite.
 */
export async function readKeysNear({ name, isKey }: KeyScope): Promise<UiKey[]> {
  const folder = isKey ? `${name}/` : name
  const page = await unlessForbidden(readPage({ name: folder, isKey: false }, 'keysOnly&limit=1000'))
  const names = page?.entries.map(({ key, key64 }) => keyOfDocument(key, key64)) ?? []
  for (const parent of parentKeysOf(folder))
    if (((await unlessForbidden(readMetadata(parent)))?.revision ?? 0) !== 0) names.push(parent)
  return names
}

/** Resolves with the new revision, or with undefined if a key has changed or a new name exists. */
export async function commitPlan(
  plan: BulkPlan,
  destination: UiKey,
  note: string,
  onWait: OnWait,
): Promise<number | undefined> {
  const entries = plan.action === 'Delete' ? [] : await Promise.all(plan.keys.map(({ name }) => readKey(name)))
  const values64: string[] = []
  for (const [nth, entry] of entries.entries()) {
    if (entry?.revision !== plan.keys[nth]!.revision) return undefined
    values64.push(toBase64url(fromBytes(entry.value)))
  }
  const body = transactionOf(plan, destination, values64)
  const response = await write(`/v1/txn?${new URLSearchParams(changeMetadata(note))}`, { method: 'POST', body }, onWait)
  const { succeeded, revision } = await parse<{ succeeded: boolean; revision: number }>(response, undefined, true)
  return succeeded ? revision : undefined
}

// Loads the rows of the key list, either a folder's contents or search results, and reloads them when the store
// changes.
import { useEffect, useRef, useState } from 'preact/hooks'
import { messageOf } from '../../lib/errors.ts'
import { Observable, useObservable } from '../components/store.ts'
import type { UiKey } from '../model/key-names.ts'
import { count, plural } from '../model/format.ts'
import { findKeys, listPage, type KeyListRow } from '../api-client/listing.ts'
import { RequestError, storeRevision, writeCount } from '../api-client/request.ts'
import { useIsBehind } from './outdated.ts'

export interface KeyListing {
  /** The prefix that all rows share. */
  readonly prefix: UiKey
  /** The search text. Empty if no search is active. */
  readonly text: string
  readonly rows: readonly KeyListRow[]
  /** The footer text of the list. */
  readonly note: string
  /** The error that prevented loading. Empty if there was none. */
  readonly failure: string
  readonly loadMore: (() => void) | undefined
  /** True while a search is still running. */
  readonly isSearching?: boolean
}

/** Incremented to read the list again. */
const refreshCount = new Observable(0)
const refresh = (): void => refreshCount.set(refreshCount.value + 1)

type Show = (listing: Omit<KeyListing, 'prefix' | 'text'>) => void

/**
 * Loads at least `wanted` rows of the folder, if that many exist. More are loaded when the user scrolls near the end.
 */
async function readFolder(prefix: UiKey, wanted: number, signal: AbortSignal, show: Show): Promise<void> {
  const all: KeyListRow[] = []
  let cursor: string | undefined
  const load = async (least: number): Promise<void> => {
    do {
      const page = await listPage(prefix, signal, { cursor })
      all.push(...page.rows)
      cursor = page.cursor
    } while (cursor !== undefined && all.length < least)
    const isAll = cursor === undefined
    const loadMore = isAll ? undefined : once(() => load(all.length + 1))
    show({ rows: [...all], failure: '', note: countLabel(all.length, isAll), loadMore })
  }
  await load(wanted)
}

const countLabel = (length: number, isAll: boolean): string =>
  isAll ? plural(length, 'item') : `${count(length)}+ items`

function once(work: () => Promise<void>): () => void {
  let isDone = false
  return () => {
    if (isDone) return
    isDone = true
    // Keep the rows loaded so far. If the listing's revision has been compacted, reload from the start.
    work().catch((error: unknown) => {
      isDone = false
      if (error instanceof RequestError && error.code === 'COMPACTED') refresh()
    })
  }
}

/** A search pauses after this many rows, until the user scrolls near the end. */
const FOUND_STEP = 200

/** Shows search results page by page, once there are `least` of them. */
async function search(prefix: UiKey, text: string, least: number, signal: AbortSignal, show: Show): Promise<void> {
  const pages = findKeys(prefix, text, FOUND_STEP, signal)
  const rows: KeyListRow[] = []
  const searchMore = async (): Promise<void> => {
    const wanted = Math.max(least, rows.length + FOUND_STEP)
    while (rows.length < wanted) {
      const page = await pages.next()
      rows.push(...(page.value ?? []))
      const isSearching = page.done !== true
      if (isSearching && rows.length < least) continue
      const note = `${plural(rows.length, 'result')}${isSearching ? ' …' : ''}`
      show({ rows: [...rows], failure: '', note, loadMore: undefined, isSearching })
      if (!isSearching) return
    }
    show({ rows: [...rows], failure: '', note: `${count(rows.length)}+ results`, loadMore: once(searchMore) })
  }
  await searchMore()
}

/** Lists up to this length are reloaded automatically when the store changes. */
const FOLLOWED_MAX = 1_000
/** Delay before retrying a failed listing. */
const RETRY_MS = 2_000
/** Debounce delay between a keystroke and the search. */
const TYPING_MS = 150

/**
 * Returns the listing for a prefix and search text. While a new listing loads, it returns the previous one, or
 * undefined if there is none yet.
 */
export function useListing(
  prefix: UiKey,
  text: string,
): { listing: KeyListing | undefined; isBehind: boolean; refresh: () => void } {
  const inputs = [prefix, text, useObservable(writeCount), useObservable(refreshCount)]
  const revision = useObservable(storeRevision)
  const [listing, setListing] = useState<KeyListing>()
  const shown = useRef<KeyListing | undefined>(undefined)
  /** A reload fetches as many rows as were displayed, so that the list does not jump. */
  const length = shown.current?.prefix === prefix && shown.current.text === text ? shown.current.rows.length : 0
  const isFollowed = text === '' && length <= FOLLOWED_MAX
  // A newer revision waits for the read in progress. Otherwise a slow read of a busy store would never complete.
  const followed = useRef({ revision, isReading: false }).current
  if (isFollowed && !followed.isReading) followed.revision = revision
  const isBehind = useIsBehind([...inputs, followed.revision]) && !isFollowed
  useEffect(() => {
    followed.isReading = true
    const controller = new AbortController()
    const { signal } = controller
    const show: Show = (next) => {
      if (signal.aborted) return
      followed.isReading = next.failure !== ''
      shown.current = { prefix, text, ...next }
      setListing(shown.current)
    }
    const read = async (): Promise<void> => {
      try {
        await (text === '' ? readFolder(prefix, length, signal, show) : search(prefix, text, length, signal, show))
      } catch (error) {
        if (signal.aborted) return
        const kept = length === 0 ? { rows: [], note: '', loadMore: undefined } : shown.current!
        show({ ...kept, failure: messageOf(error) })
        timer = setTimeout(() => void read(), RETRY_MS)
      }
    }
    let timer = setTimeout(() => void read(), text === '' ? 0 : TYPING_MS)
    return () => {
      clearTimeout(timer)
      controller.abort()
    }
  }, [...inputs, followed.revision])
  return { listing, isBehind, refresh }
}

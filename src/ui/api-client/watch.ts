// Follows the changes to a prefix. A browser shares six connections to a node among all its tabs, so no stream stays
// open: each call reads a watch only until it has caught up.
import { attributionOf, type AttributionJson } from '../model/history.ts'
import { keyOfDocument, toBase64url, type UiKey } from '../model/key-names.ts'
import { linesOf } from './ndjson.ts'
import { nodeNow, request, RequestError } from './request.ts'

export interface LiveChange {
  readonly kind: 'put' | 'delete'
  readonly key: UiKey
  readonly revision: number
  /** A preview of the value. */
  readonly value: string
  /** Unix time in milliseconds. A deletion has no time of its own, so it is undefined for one that was read late. */
  readonly atMs: number | undefined
}

/** A place in the sequence of changes where some are missing. */
export interface LiveGap {
  readonly kind: 'gap'
  readonly reason: string
}

interface WatchEvent extends AttributionJson {
  readonly event: string
  readonly id?: number
  readonly revision?: number
  readonly head?: number
  readonly key?: string
  readonly key64?: string
  readonly value?: string
  readonly value64?: string
}

const VALUE_MAX = 200
/** A change that is read within this time of the previous call is taken to have just happened. */
const RECENT_MS = 2_000
/** A long backlog is read in slices of this length, so that the view shows the progress. */
const SLICE_MS = 2_000
const TIMEOUT_MS = 60_000
const HEADERS = { Accept: 'application/x-ndjson', 'Quorate-Require-Leader': 'true' }

export class PrefixWatch {
  readonly prefix: UiKey
  readonly #onItems: (items: readonly (LiveChange | LiveGap)[]) => void
  /** All changes up to this revision have been delivered. */
  #through: number | undefined
  #store: string | null = null
  #caughtUpAtMs = 0

  constructor(prefix: UiKey, onItems: (items: readonly (LiveChange | LiveGap)[]) => void) {
    this.prefix = prefix
    this.#onItems = onItems
  }

  /** Delivers the changes since the previous call, oldest first. Resolves with false if some are still to be read. */
  async catchUp(signal: AbortSignal): Promise<boolean> {
    try {
      return await this.#read(AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]))
    } catch (error) {
      if (!(error instanceof RequestError) || error.code !== 'COMPACTED') throw error
      return this.#restart(
        'Changes are missing here, because the history was compacted before they were read.',
        error.compactRevision,
      )
    }
  }

  /** Without a revision, the watch continues with the next change. */
  #restart(reason: string, revision?: number): false {
    this.#through = revision === undefined ? undefined : revision - 1
    this.#onItems([{ kind: 'gap', reason }])
    return false
  }

  async #read(signal: AbortSignal): Promise<boolean> {
    const endMs = Date.now() + SLICE_MS
    const position = this.#through === undefined ? '' : `&revision=${this.#through + 1}`
    const path = `/v1/watch?prefix64=${toBase64url(this.prefix)}${position}`
    const response = await request(path, { headers: HEADERS, signal })
    const before = this.#store
    this.#store = response.headers.get('quorate-store')
    if (this.#through !== undefined && this.#store !== before) {
      await response.body?.cancel()
      return this.#restart('The store was replaced here. The changes below belong to the old one.')
    }
    let head: number | undefined
    // Only the last event of a revision has an id. The next call would repeat an incomplete revision.
    let pending: LiveChange[] = []
    for await (const events of linesOf<WatchEvent>(response)) {
      signal.throwIfAborted()
      const atMs = Date.now() - this.#caughtUpAtMs < RECENT_MS ? nodeNow() : undefined
      const complete: LiveChange[] = []
      for (const event of events) {
        if (event.event === 'put' || event.event === 'delete') pending.push(changeOf(event, atMs))
        if (event.id === undefined) continue
        head ??= event.head ?? event.id
        this.#through = event.id
        for (const change of pending) complete.push(change)
        pending = []
      }
      this.#onItems(complete)
      if (head !== undefined && this.#through! >= head) {
        this.#caughtUpAtMs = Date.now()
        return true
      }
      if (complete.length > 0 && Date.now() > endMs) break
    }
    // If the node has ended the stream, the next call learns why, for example a compaction or a lost permission.
    return false
  }
}

function changeOf(document: WatchEvent, recentAtMs: number | undefined): LiveChange {
  const { event, key, key64, value, value64, revision = 0 } = document
  const text = value ?? (value64 === undefined ? '' : '(binary)')
  return {
    kind: event === 'delete' ? 'delete' : 'put',
    key: keyOfDocument(key, key64),
    revision,
    // A slice would keep the whole value alive.
    value: text.split('', VALUE_MAX).join(''),
    atMs: attributionOf(document).atMs ?? recentAtMs,
  }
}

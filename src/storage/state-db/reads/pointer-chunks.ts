// Reads the pointers on disk in chunks, and adds the chunks that consist mostly of deleted keys to the sparse index.
// Every scan reads through this class, so the first scan of a range does the work for all later ones.
import type { KeyString } from '../../../lib/bytes.ts'
import type { KeyPointer } from '../../../kv/types.ts'
import { isLastChunk, type Engine, type EngineRow } from '../disk/engine.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { pointerRange, userKeyOf } from '../format/keys.ts'
import { decodePointer, isStoredTombstone } from '../format/record-codec.ts'
import { findKnownKey, lowerBound, type Overlay } from '../table/overlay.ts'
import type { WriteBehindTable } from '../table/table.ts'
import { rangeOfSpan, spanThrough, type KeySpan } from './spans.ts'
import { LIVE, type SparseIndex, type SparseName } from './sparse-index.ts'

/** A span is sparse if it has at least this many deleted keys, and this many for each live key. */
const DELETED_MIN = 16
const DELETED_PER_LIVE = 3
/** A span with at most this many live keys is added to an adjacent segment, which saves later scans an engine call. */
const ADJOINING_LIVE_MAX = 16
/** The table can add any number of keys to a chunk. A chunk with more live keys than this is not examined further. */
const LIVE_MAX = 256

/** A smaller chunk may not have enough deleted keys to count as sparse. */
export const CHUNK_ROWS_MIN = 2 * DELETED_MIN
/** Reading and decoding this many rows takes almost a millisecond. */
export const CHUNK_ROWS_MAX = 256

export const isSparse = (deleted: number, live: number): boolean =>
  deleted >= DELETED_MIN && deleted >= DELETED_PER_LIVE * live

export interface ChunkRequest {
  readonly span: KeySpan
  readonly isReverse: boolean
  readonly rowsMax: number
  readonly expectsText: boolean
  /** The reader's layers of the table. They serve only to estimate how many rows have been deleted since. */
  readonly layers: readonly Overlay[]
}

export interface PointerChunk {
  /** The part of the requested span that the rows cover. */
  readonly span: KeySpan
  /** True if that is the whole requested span. */
  readonly isLast: boolean
  /** The rows and their keys, in scan order. */
  readonly rows: readonly EngineRow[]
  readonly keys: readonly KeyString[]
  /** An estimate of the removed rows that the engine stepped over, in the span or next to it. */
  readonly skipped: number
}

export interface PointerChunksOptions {
  readonly engine: Engine
  readonly where: string
  readonly table: WriteBehindTable
  readonly index: SparseIndex
  readonly onReadEnded: () => void
}

export class PointerChunks {
  readonly #options: PointerChunksOptions

  constructor(options: PointerChunksOptions) {
    this.#options = options
  }

  /** Reads the first rows of a span with one engine call. */
  async read({ span, isReverse, rowsMax, expectsText, layers }: ChunkRequest): Promise<PointerChunk> {
    const { engine, table, onReadEnded } = this.#options
    const { gte, lt } = pointerRange(rangeOfSpan(span))
    let skipped = 0
    const onSkipped = (rows: number): void => void (skipped += rows)
    const mark = table.mark()
    try {
      const rows = await engine.rows({ gte, lt, isReverse, expectsText, onSkipped }, rowsMax)
      const keys = rows.map(([key]) => userKeyOf(key))
      const isLast = isLastChunk(rows, rowsMax)
      const covered = isLast ? span : spanThrough(span, keys.at(-1)!, isReverse)
      const chunk = { span: covered, isLast, rows, keys, skipped }
      if (this.#mayBeWorthIndexing(chunk, layers)) this.#index(chunk, mark)
      return chunk
    } finally {
      table.release(mark)
      onReadEnded()
    }
  }

  pointerOf([key, stored]: EngineRow): KeyPointer {
    return decodeStored(this.#options.where, key, stored, decodePointer)
  }

  /** Decides without decoding, by assuming that every change in the layers is a deletion. */
  #mayBeWorthIndexing(chunk: PointerChunk, layers: readonly Overlay[]): boolean {
    const { span, rows } = chunk
    let deleted = rows.reduce((count, [, stored]) => count + Number(isStoredTombstone(stored)), 0)
    for (const { keys } of layers) deleted += lowerBound(keys, span.to) - lowerBound(keys, span.from)
    return this.#isWorthIndexing(chunk, span, deleted, Math.max(0, rows.length - deleted))
  }

  #isWorthIndexing({ skipped, isLast }: PointerChunk, span: KeySpan, deleted: number, live: number): boolean {
    if (skipped > 0 || isSparse(deleted, live)) return true
    return isLast && live <= ADJOINING_LIVE_MAX && this.#options.index.adjoins(span)
  }

  /**
   * The rows are as old as the mark or newer, so together with the changes since the mark they are the committed state.
   * This must not yield, because commits update only the segments that exist.
   */
  #index(chunk: PointerChunk, mark: number): void {
    const { index, table } = this.#options
    const spans = index.unindexed(chunk.span)
    if (spans.length === 0) return
    const layers = table.layersSince(mark)
    for (const span of spans) {
      const keys = this.#committedKeys(chunk, layers, span)
      if (keys === undefined) continue
      const live = keys.reduce((count, { deletedAt }) => count + Number(deletedAt === LIVE), 0)
      const deleted = keys.length - live
      if (this.#isWorthIndexing(chunk, span, deleted, live))
        index.add(span, keys, deleted + chunk.skipped / spans.length)
    }
  }

  /** Returns the keys of a span in ascending order, or undefined if too many of them are live. */
  #committedKeys(chunk: PointerChunk, layers: readonly Overlay[], { from, to }: KeySpan): SparseName[] | undefined {
    const found = new Map<KeyString, SparseName>()
    let live = 0
    const add = (key: KeyString, row?: EngineRow): void => {
      if (found.has(key)) return
      let pointer: KeyPointer | undefined
      for (const layer of layers) pointer ??= findKnownKey(layer, key)?.pointer
      pointer ??= this.pointerOf(row!)
      if (!pointer.isTombstone) live++
      found.set(key, { key, deletedAt: pointer.isTombstone ? pointer.at.revision : LIVE })
    }
    for (const [nth, key] of chunk.keys.entries()) if (key >= from && key < to) add(key, chunk.rows[nth])
    for (const { keys } of layers) {
      for (let nth = lowerBound(keys, from); nth < keys.length && keys[nth]! < to; nth++) {
        add(keys[nth]!)
        if (live > LIVE_MAX && chunk.skipped === 0) return undefined
      }
    }
    return [...found.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
  }
}

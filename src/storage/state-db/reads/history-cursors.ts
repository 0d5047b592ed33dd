// Remembers where recent history pages ended, so that the next page does not scan its whole range again. This is only a
// cache: a page whose cursor is missing, for example on another node, scans the range once and saves a new one.
import type { KeyString } from '../../../lib/bytes.ts'
import { ConcurrencyLimiter } from '../../../lib/concurrency-limiter.ts'
import type { RevisionId } from '../../../kv/types.ts'
import type { ChangesQuery } from '../../../node/ports.ts'

/** A key and its newest change that no page has returned yet. */
export interface KeyPosition {
  /** Empty if the names of the range are too large to hold. Such positions are not saved. */
  readonly key: KeyString
  readonly at: RevisionId
}

const CURSORS_MAX = 16
/** The limit for all cursors together, enough for 100,000 keys of 100 bytes. */
export const CURSOR_BYTES_MAX = 24 * 1_048_576
/** Estimated size of a position, without the characters of its key. */
const POSITION_BYTES = 128

interface Cursor {
  readonly positions: KeyPosition[]
  readonly bytes: number
}

type Query = Pick<ChangesQuery, 'range' | 'since' | 'below'>

export class HistoryCursors {
  /** A page that scans a large range holds as much memory as the largest cursor. */
  readonly largeScans = new ConcurrencyLimiter(1)
  /** The saved cursors, oldest first. */
  readonly #cursors = new Map<string, Cursor>()
  /** Ranges with too many keys to scan, each with the `below` revision of the page that detected it. */
  readonly #tooLarge = new Map<string, number>()
  #bytes = 0

  /** Removes and returns the positions saved for this page, newest last. */
  take(query: Query): KeyPosition[] | undefined {
    return this.#remove(nameOf(query))
  }

  /** Saves positions for the page that `query` describes. */
  save(query: Query, positions: KeyPosition[]): void {
    const name = nameOf(query)
    this.#remove(name)
    const bytes = positions.reduce((sum, { key }) => sum + key.length + POSITION_BYTES, 0)
    if (bytes > CURSOR_BYTES_MAX || positions.some(({ key }) => key === '')) return
    this.#cursors.set(name, { positions, bytes })
    this.#bytes += bytes
    for (const oldest of this.#cursors.keys()) {
      if (this.#cursors.size <= CURSORS_MAX && this.#bytes <= CURSOR_BYTES_MAX) break
      this.#remove(oldest)
    }
  }

  /**
   * Returns true if an earlier page of this listing found too many keys in the range. The first page of a listing
   * always counts the keys again.
   */
  isTooLarge({ range, below }: Query): boolean {
    const name = JSON.stringify(range)
    if (below.revision < (this.#tooLarge.get(name) ?? 0)) return true
    this.#tooLarge.delete(name)
    return false
  }

  markTooLarge({ range, below }: Query): void {
    if (this.#tooLarge.size >= CURSORS_MAX) this.#tooLarge.clear()
    this.#tooLarge.set(JSON.stringify(range), below.revision)
  }

  #remove(name: string): KeyPosition[] | undefined {
    const cursor = this.#cursors.get(name)
    this.#cursors.delete(name)
    this.#bytes -= cursor?.bytes ?? 0
    return cursor?.positions
  }
}

const nameOf = ({ range, since, below }: Query): string =>
  JSON.stringify([range.from, range.to, since, below.revision, below.sub])

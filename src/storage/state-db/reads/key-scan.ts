// Scans a key range in either direction, in short steps. It holds only its position, and each step reads the latest
// pointers from the index. The scan can seek past a prefix without reading the keys under it.
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import type { ScannedKey } from '../format/known-key.ts'
import type { PointerIndex } from '../pointers/pointer-index.ts'
import type { ListCursor } from '../pointers/pointer-list.ts'
import { END, isEmptySpan, overlapOf, spanOf, type KeySpan } from '../pointers/spans.ts'

/** A step ends when its names reach this size. */
const NAME_BYTES_MAX = 256 * 1024

export interface ScanSource {
  readonly index: PointerIndex
  /** Runs an engine call under the concurrency limit, and handles its errors. */
  readonly run: <T>(call: () => Promise<T>) => Promise<T>
  /** Yields to the event loop. */
  readonly pause: () => Promise<void>
}

/** The result of one step of a search. */
export interface SearchStep {
  readonly found: readonly ScannedKey[]
  /** The number of keys examined. It is 0 only at the end of the range. */
  readonly count: number
  /** The last key examined. */
  readonly last: KeyString
}

export class KeyScan {
  readonly #source: ScanSource
  readonly #isReverse: boolean
  readonly #revision: Revision
  #rest: KeySpan
  /** After a seek, the next keys may be skipped as well, so few are loaded. */
  #hasSought = false
  /** The keys and the size of their names in the current step. */
  #count = 0
  #nameBytes = 0

  /** The scan omits keys that were deleted at or before `revision`. */
  constructor(source: ScanSource, range: KeyRange, isReverse: boolean, revision: Revision) {
    this.#source = source
    this.#isReverse = isReverse
    this.#revision = revision
    this.#rest = spanOf(range)
  }

  /** Returns up to `keysMax` keys, and yields to the event loop. The result is empty only at the end of the range. */
  async next(keysMax: number): Promise<readonly ScannedKey[]> {
    const found: ScannedKey[] = []
    if (this.#isReverse) await this.#stepBack(keysMax, (scanned) => found.push(scanned))
    else await this.visit(keysMax, (cursor) => found.push(cursor.decode()))
    return found
  }

  /** Like `next` for an ascending scan, but with at most one load. The result may be empty before the end. */
  async nextBounded(keysMax: number): Promise<readonly ScannedKey[]> {
    const found: ScannedKey[] = []
    await this.visit(keysMax, (cursor) => found.push(cursor.decode()), undefined, 1)
    return found
  }

  /** Examines up to `keysMax` keys and returns those that match. */
  async search(keysMax: number, matches: (key: KeyString) => boolean): Promise<SearchStep> {
    const found: ScannedKey[] = []
    let last = ''
    const count = await (this.#isReverse
      ? this.#stepBack(keysMax, (scanned) => matches((last = scanned.key)) && found.push(scanned))
      : this.visit(keysMax, (cursor) => matches((last = cursor.key())) && found.push(cursor.decode())))
    return { found, count, last }
  }

  /**
   * Like `next` for an ascending scan, but without decoding the keys. Returns their number. Nothing else runs between
   * the calls of `take` and the call of `onTaken` that follows them.
   */
  visit(
    keysMax: number,
    take: (cursor: ListCursor) => unknown,
    onTaken?: () => void,
    loadsMax = Infinity,
  ): Promise<number> {
    const read = (): KeySpan => {
      const rest = this.#source.index.visit(this.#rest, this.#revision, (cursor) => {
        take(cursor)
        return this.#hasRoom(keysMax, cursor.nameLength)
      })
      onTaken?.()
      return rest
    }
    return this.#step(keysMax, read, loadsMax)
  }

  /** The keys that have not been scanned yet. */
  get rest(): KeySpan {
    return this.#rest
  }

  /** Skips all remaining keys below `bound`. A reverse scan skips the keys at or above `bound` instead. */
  seek(bound: KeyString): void {
    this.#rest = overlapOf(this.#rest, this.#isReverse ? { from: '', to: bound } : { from: bound, to: END })
    this.#hasSought = true
  }

  #stepBack(keysMax: number, take: (found: ScannedKey) => unknown): Promise<number> {
    return this.#step(keysMax, () =>
      this.#source.index.visitReverse(this.#rest, this.#revision, (found) => {
        take(found)
        return this.#hasRoom(keysMax, found.key.length)
      }),
    )
  }

  #hasRoom(keysMax: number, nameLength: number): boolean {
    this.#nameBytes += nameLength
    return ++this.#count < keysMax && this.#nameBytes < NAME_BYTES_MAX
  }

  /** Reads the index, and loads pages until it has found a key or the range ends. */
  async #step(keysMax: number, read: () => KeySpan, loadsMax = Infinity): Promise<number> {
    const { index, run, pause } = this.#source
    if (isEmptySpan(this.#rest)) return 0
    this.#count = this.#nameBytes = 0
    // The loads grow, because any number of deleted keys may precede the next live one.
    let keys = this.#hasSought ? 1 : 2 * keysMax
    this.#hasSought = false
    for (let loads = 0; ; loads++, keys *= 8) {
      this.#rest = read()
      if (this.#count > 0 || isEmptySpan(this.#rest) || loads === loadsMax) {
        if (loads === 0) await pause()
        return this.#count
      }
      await run(() => index.load(this.#rest, this.#isReverse, this.#revision, keys))
    }
  }
}

// Scans a key range in either direction by merging the database with frozen layers of the write-behind table. A layer
// reflects the time it was frozen, whereas the database is read in chunks and may be newer. The scan can seek past a
// prefix without reading the keys under it.
import { isEmptyRange } from '../../../api/ranges.ts'
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { keyAfter, type Engine, type EngineRow } from '../disk/engine.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { pointerKey, pointerRange, userKeyOf } from '../format/keys.ts'
import { lowerBound, type Overlay } from '../table/overlay.ts'
import { decodePointer } from '../format/record-codec.ts'
import type { KnownKey } from '../format/known-key.ts'

/** Maximum number of rows per engine call. Reading and decoding them takes almost a millisecond. */
const ROWS_MAX = 256
/** The first call after a seek reads fewer rows, because the next prefix may be skipped as well. */
const ROWS_AFTER_SEEK = 32

export interface ScanSource {
  readonly engine: Engine
  /** The frozen layers of the table, newest first. */
  readonly layers: readonly Overlay[]
  /** The location of the state, for use in messages. */
  readonly where: string
  /** Runs an engine call under the concurrency limit. */
  readonly run: <T>(call: () => Promise<T>) => Promise<T>
  /** Yields to the event loop. */
  readonly pause: () => Promise<void>
}

/**
 * A key with its latest change. The change may be a tombstone, and may have been committed after the table was frozen.
 */
export interface ScannedKey {
  readonly key: KeyString
  readonly known: KnownKey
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
  readonly #disk: DiskCursor
  /** The cursors to merge, newest layer first. The disk cursor is last. */
  readonly #cursors: readonly Cursor[]
  /** Keys pushed back by `unread`, in order. */
  #unread: ScannedKey[] = []
  /** True if more pages are expected, which enables read-ahead. */
  #isLong = false

  constructor(source: ScanSource, range: KeyRange, isReverse: boolean) {
    this.#source = source
    this.#isReverse = isReverse
    this.#disk = new DiskCursor(source, range, isReverse)
    const layers = isEmptyRange(range) ? [] : source.layers
    this.#cursors = [...layers.map((layer) => new LayerCursor(layer, range, isReverse)), this.#disk]
  }

  /**
   * Returns up to `keysMax` keys. The result is empty only at the end of the range. Always yields to the event loop.
   */
  async next(keysMax: number): Promise<readonly ScannedKey[]> {
    const found = this.#unread.splice(0, keysMax)
    const rowsWanted = this.#isLong ? ROWS_MAX : keysMax
    if (this.#disk.needsFetch) await this.#disk.fetch(rowsWanted)
    else await this.#source.pause()
    while (found.length < keysMax) {
      // The merge cannot continue without the next key from disk.
      if (this.#disk.needsFetch) {
        if (found.length > 0) break
        await this.#disk.fetch(rowsWanted)
        continue
      }
      const key = this.#first()
      if (key === undefined) break
      found.push({ key, known: this.#take(key)! })
    }
    return found
  }

  /** Pushes back the last keys read, so that the next page starts with them. */
  unread(keys: readonly ScannedKey[]): void {
    this.#unread.unshift(...keys)
    this.#isLong = true
  }

  /** Examines up to `keysMax` keys and returns those that match. The pointers of other keys are not decoded. */
  async search(keysMax: number, matches: (key: KeyString) => boolean): Promise<SearchStep> {
    if (this.#disk.needsFetch) await this.#disk.fetch(keysMax)
    else await this.#source.pause()
    const found: ScannedKey[] = []
    let count = 0
    let last = ''
    for (; count < keysMax && !this.#disk.needsFetch; count++) {
      const key = this.#first()
      if (key === undefined) break
      const isFound = matches(key)
      const known = this.#take(key, isFound)
      if (isFound) found.push({ key, known: known! })
      last = key
    }
    return { found, count, last }
  }

  /** Skips all remaining keys below `bound`. A reverse scan skips the keys at or above `bound` instead. */
  seek(bound: KeyString): void {
    for (const cursor of this.#cursors) cursor.seek(bound)
  }

  #first(): KeyString | undefined {
    let key: KeyString | undefined
    for (const { head } of this.#cursors) {
      if (head !== undefined && (key === undefined || (this.#isReverse ? head > key : head < key))) key = head
    }
    return key
  }

  /** Advances all cursors past `key`. Returns its state if `isWanted` is set. */
  #take(key: KeyString, isWanted = true): KnownKey | undefined {
    let known: KnownKey | undefined
    for (const cursor of this.#cursors) {
      const isAtKey = cursor.head === key
      if (isWanted) known ??= isAtKey ? cursor.known() : cursor.findUnnamed?.(key)
      if (isAtKey) cursor.advance()
    }
    return known
  }
}

interface Cursor {
  /** The next key; undefined at the end, or if more rows must be fetched first. */
  readonly head: KeyString | undefined
  known(): KnownKey
  readonly findUnnamed?: Overlay['findUnnamed']
  advance(): void
  seek(bound: KeyString): void
}

class LayerCursor implements Cursor {
  readonly findUnnamed: Overlay['findUnnamed']
  readonly #layer: Overlay
  readonly #isReverse: boolean
  /** The remaining keys are at positions [low, high). */
  #low: number
  #high: number
  head: KeyString | undefined

  constructor(layer: Overlay, range: KeyRange, isReverse: boolean) {
    this.findUnnamed = layer.findUnnamed
    this.#layer = layer
    this.#isReverse = isReverse
    this.#low = lowerBound(layer.keys, range.from)
    this.#high = range.to === undefined ? layer.keys.length : lowerBound(layer.keys, range.to)
    this.head = this.#head()
  }

  known(): KnownKey {
    return this.#layer.known[this.#at()]!
  }

  advance(): void {
    if (this.#isReverse) this.#high--
    else this.#low++
    this.head = this.#head()
  }

  seek(bound: KeyString): void {
    const at = lowerBound(this.#layer.keys, bound)
    if (this.#isReverse) this.#high = Math.min(this.#high, at)
    else this.#low = Math.max(this.#low, at)
    this.head = this.#head()
  }

  #at(): number {
    return this.#isReverse ? this.#high - 1 : this.#low
  }

  #head(): KeyString | undefined {
    return this.#low < this.#high ? this.#layer.keys[this.#at()] : undefined
  }
}

class DiskCursor implements Cursor {
  readonly #source: ScanSource
  readonly #isReverse: boolean
  /** The part of the range that has not been fetched yet. */
  #rest: { readonly gte: Buffer; readonly lt: Buffer }
  #rows: readonly EngineRow[] = []
  #at = 0
  #isAtEnd: boolean
  #rowsMax = ROWS_MAX
  /** Whether the last key fetched was valid UTF-8. */
  #expectsText = false
  head: KeyString | undefined

  constructor(source: ScanSource, range: KeyRange, isReverse: boolean) {
    this.#source = source
    this.#rest = pointerRange(range)
    this.#isReverse = isReverse
    this.#isAtEnd = isEmptyRange(range)
  }

  get needsFetch(): boolean {
    return this.head === undefined && !this.#isAtEnd
  }

  known(): KnownKey {
    const [key, stored] = this.#rows[this.#at]!
    return { pointer: decodeStored(this.#source.where, key, stored, decodePointer), record: undefined }
  }

  advance(): void {
    this.#at++
    this.#settle()
  }

  seek(bound: KeyString): void {
    while (this.head !== undefined && (this.#isReverse ? this.head >= bound : this.head < bound)) this.advance()
    if (!this.needsFetch) return
    const { gte, lt } = this.#rest
    this.#rest = this.#isReverse ? { gte, lt: pointerKey(bound) } : { gte: pointerKey(bound), lt }
    this.#isAtEnd = Buffer.compare(this.#rest.gte, this.#rest.lt) >= 0
    this.#rowsMax = ROWS_AFTER_SEEK
  }

  /** Fetches no more than `rowsWanted`, because the scan may end with the current page. */
  async fetch(rowsWanted: number): Promise<void> {
    const { engine, run } = this.#source
    const range = { ...this.#rest, isReverse: this.#isReverse, expectsText: this.#expectsText }
    this.#rows = await run(() => engine.rows(range, Math.min(this.#rowsMax, rowsWanted)))
    this.#rowsMax = Math.min(this.#rowsMax * 2, ROWS_MAX)
    this.#at = 0
    const last = this.#rows.at(-1)?.[0]
    this.#isAtEnd = last === undefined
    if (last !== undefined) {
      this.#expectsText = !last.toString('utf8').includes('\uFFFD')
      const { gte, lt } = this.#rest
      this.#rest = this.#isReverse ? { gte, lt: last } : { gte: keyAfter(last), lt }
    }
    this.#settle()
  }

  #settle(): void {
    const row = this.#rows[this.#at]
    this.head = row === undefined ? undefined : userKeyOf(row[0])
  }
}

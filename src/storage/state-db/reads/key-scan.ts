// Scans a key range in either direction by merging the database with frozen layers of the write-behind table. A layer
// reflects the time it was frozen, whereas the database is read in chunks and may be newer. The scan can seek past a
// prefix without reading the keys under it.
//
// The scan advances in parts. A part is either a chunk of the database, or a span of the sparse index, whose keys are
// looked up by name.
import type { KeyRange } from '../../../api/commands.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { Revision } from '../../../kv/types.ts'
import { lowerBound, type Overlay } from '../table/overlay.ts'
import type { KnownKey } from '../format/known-key.ts'
import { CHUNK_ROWS_MAX, CHUNK_ROWS_MIN, type PointerChunks } from './pointer-chunks.ts'
import { END, isEmptySpan, overlapOf, spanAfter, spanOf, type KeySpan } from './spans.ts'
import type { SparseIndex } from './sparse-index.ts'

export interface ScanSource {
  readonly chunks: PointerChunks
  readonly index: SparseIndex
  /** The changes of the entry being applied, which the index does not have yet. */
  readonly staged: Overlay | undefined
  /** The frozen layers of the table, newest first. */
  readonly layers: readonly Overlay[]
  /** Looks up keys in all layers and on disk. */
  readonly findAll: (keys: readonly KeyString[]) => Promise<readonly (KnownKey | undefined)[]>
  /** Asks for the surroundings of a key to be indexed. */
  readonly probe: (key: KeyString) => void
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
  readonly #revision: Revision | undefined
  readonly #staged: readonly Cursor[]
  readonly #layers: readonly Cursor[]
  /** The cursors to merge in the current part, newest first. */
  #cursors: readonly Cursor[] = []
  /** What follows the current part, or undefined if it is the last. */
  #rest: KeySpan | undefined
  #rowsMax = CHUNK_ROWS_MAX
  /** Whether the last key fetched was valid UTF-8. */
  #expectsText = false
  /**
   * True if the last chunk ended in removed rows. LevelDB steps over all of them, whatever the bound, so the next chunk
   * does not stop at a segment. Otherwise each small span between segments would step over the same rows again.
   */
  #isAmongRemoved = false
  /** Keys pushed back by `unread`, in order. */
  #unread: ScannedKey[] = []
  /** True if more pages are expected, which enables read-ahead. */
  #isLong = false

  /** With a `revision`, the scan may omit keys that do not exist at that revision. */
  constructor(source: ScanSource, range: KeyRange, isReverse: boolean, revision: Revision | undefined) {
    const span = spanOf(range)
    this.#source = source
    this.#isReverse = isReverse
    this.#revision = revision
    this.#staged = source.staged === undefined ? [] : [new LayerCursor(source.staged, span, isReverse)]
    this.#layers = source.layers.map((layer) => new LayerCursor(layer, span, isReverse))
    this.#setRest(span)
  }

  /**
   * Returns up to `keysMax` keys. The result is empty only at the end of the range. Always yields to the event loop.
   */
  async next(keysMax: number): Promise<readonly ScannedKey[]> {
    const found = this.#unread.splice(0, keysMax)
    await this.#fill(this.#isLong ? CHUNK_ROWS_MAX : keysMax)
    while (found.length < keysMax) {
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
    await this.#fill(keysMax)
    const found: ScannedKey[] = []
    let count = 0
    let last = ''
    for (; count < keysMax; count++) {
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
    if (this.#rest === undefined || this.#first() !== undefined) return
    for (const cursor of this.#layers) cursor.seek(bound)
    this.#setRest(overlapOf(this.#rest, this.#isReverse ? { from: '', to: bound } : { from: bound, to: END }))
    // The next prefix may be skipped as well.
    this.#rowsMax = CHUNK_ROWS_MIN
  }

  /** Advances to a part that has a key left, unless the range ends first. Always yields to the event loop. */
  async #fill(keysWanted: number): Promise<void> {
    let hasYielded = false
    while (this.#rest !== undefined && this.#first() === undefined) {
      const rest = this.#rest
      // The scan may end with the current page, so it reads little more than that.
      const keysMax = Math.min(this.#rowsMax, keysWanted)
      this.#rowsMax = Math.min(this.#rowsMax * 2, CHUNK_ROWS_MAX)
      const { span, names } =
        this.#revision === undefined
          ? { span: rest, names: undefined }
          : this.#source.index.nextPart(rest, this.#isReverse, this.#revision, keysMax)
      const covered = await (names === undefined
        ? this.#readChunk(this.#isAmongRemoved ? rest : span, keysMax)
        : this.#lookUp(span, names))
      this.#setRest(spanAfter(rest, covered, this.#isReverse))
      hasYielded ||= names === undefined
    }
    if (!hasYielded) await this.#source.pause()
  }

  /** Starts a part with the first rows of `span`, and returns the span that they cover. */
  async #readChunk(span: KeySpan, keysMax: number): Promise<KeySpan> {
    const { chunks, layers, run, probe } = this.#source
    const [isReverse, expectsText] = [this.#isReverse, this.#expectsText]
    const rowsMax = Math.max(keysMax, CHUNK_ROWS_MIN)
    const chunk = await run(() => chunks.read({ span, isReverse, rowsMax, expectsText, layers }))
    const known = (nth: number): KnownKey => ({ pointer: chunks.pointerOf(chunk.rows[nth]!), record: undefined })
    this.#cursors = [...this.#staged, ...this.#layers, new ListCursor(chunk.keys, known, isReverse)]
    this.#expectsText = chunk.rows.at(-1)?.[0].toString('utf8').includes('\uFFFD') === false
    this.#isAmongRemoved = chunk.isLast && chunk.skipped > 0
    // The removed rows may extend far beyond this range, and slow down the scans of its neighbours.
    if (this.#isAmongRemoved) probe(span.from)
    return chunk.span
  }

  /** Starts a part with the keys that the index lists for `span`, and returns that span. */
  async #lookUp(span: KeySpan, names: readonly KeyString[]): Promise<KeySpan> {
    const found = await this.#source.findAll(names)
    // A key that was created after the layers were frozen may not be on disk yet.
    const keys = names.filter((_key, nth) => found[nth] !== undefined)
    const known = found.filter((one) => one !== undefined)
    for (const cursor of this.#layers) cursor.seek(this.#isReverse ? span.from : span.to)
    this.#cursors = [...this.#staged, new ListCursor(keys, (nth) => known[nth]!, this.#isReverse)]
    return span
  }

  #setRest(rest: KeySpan): void {
    this.#rest = isEmptySpan(rest) ? undefined : rest
  }

  /** The next key of the current part. */
  #first(): KeyString | undefined {
    let key: KeyString | undefined
    for (const { head } of this.#cursors) {
      if (head !== undefined && (key === undefined || (this.#isReverse ? head > key : head < key))) key = head
    }
    const rest = this.#rest
    if (key === undefined || rest === undefined) return key
    return (this.#isReverse ? key >= rest.to : key < rest.from) ? key : undefined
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
  /** The next key; undefined at the end. */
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

  constructor(layer: Overlay, span: KeySpan, isReverse: boolean) {
    this.findUnnamed = layer.findUnnamed
    this.#layer = layer
    this.#isReverse = isReverse
    this.#low = lowerBound(layer.keys, span.from)
    this.#high = lowerBound(layer.keys, span.to)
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

/** Iterates over keys that are already in scan order. */
class ListCursor implements Cursor {
  readonly #keys: readonly KeyString[]
  readonly #knownAt: (nth: number) => KnownKey
  readonly #isReverse: boolean
  #at = 0
  head: KeyString | undefined

  constructor(keys: readonly KeyString[], knownAt: (nth: number) => KnownKey, isReverse: boolean) {
    this.#keys = keys
    this.#knownAt = knownAt
    this.#isReverse = isReverse
    this.head = keys[0]
  }

  known(): KnownKey {
    return this.#knownAt(this.#at)
  }

  advance(): void {
    this.head = this.#keys[++this.#at]
  }

  seek(bound: KeyString): void {
    while (this.head !== undefined && (this.#isReverse ? this.head >= bound : this.head < bound)) this.advance()
  }
}

// Reads the committed timers (kv/tables/timer-rows.ts) from the cache, the write-behind table and the disk. Like a read
// of a key, a disk read marks the table first, and the table then corrects its result.
import {
  EXPIRY_PREFIX,
  numberOfTimerRow,
  readTimer,
  timeOfExpiryRow,
  timerRow,
  TIMER_PREFIX,
} from '../../../kv/tables/timer-rows.ts'
import type { RowKey, KeyTimer, TimerNumber } from '../../../kv/types.ts'
import { ByteReader } from '../../../lib/bytes.ts'
import type { StoredTimers, TimerExpiry } from '../../../node/ports.ts'
import { TimerCache } from '../cache/timer-cache.ts'
import { isLastChunk, type Engine } from '../disk/engine.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import type { PointReader } from '../disk/point-reader.ts'
import { decodeRow, type RowChange } from '../disk/rows.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { rowKeyBytes, rowKeyOf } from '../format/keys.ts'
import type { WriteBehindTable } from '../table/table.ts'

const INDEX_END: RowKey = 'tf'
/** A scan reads at least this many rows at a time, because the table may have deleted the first ones. */
const ROWS_PER_CALL_MIN = 256

export interface TimerReaderOptions {
  readonly engine: Engine
  readonly where: string
  readonly limiter: EngineLimiter
  readonly points: PointReader
  readonly table: WriteBehindTable
  readonly cacheBytes: number
  /** Runs a call that accesses the disk, and fails the store if it throws. */
  readonly run: <T>(call: () => Promise<T>) => Promise<T>
  readonly onReadEnded: () => void
}

export class TimerReader implements StoredTimers {
  readonly #options: TimerReaderOptions
  readonly #cache: TimerCache
  /** The index has no row below this one. A scan from its start would step over every row that LevelDB has deleted. */
  #firstRow = EXPIRY_PREFIX
  #nextMs = 0
  #isNextKnown = false

  constructor(options: TimerReaderOptions) {
    this.#options = options
    this.#cache = new TimerCache(options.cacheBytes)
  }

  get cacheBytes(): number {
    return this.#cache.sizeBytes
  }

  get nextExpiryMs(): number {
    return this.#nextMs
  }

  get isNextExpiryExact(): boolean {
    return this.#isNextKnown
  }

  /** Call for each timer row of an entry that is being committed. */
  onCommit({ row: { key }, value }: RowChange): void {
    if (key.startsWith(TIMER_PREFIX)) this.#cache.set(numberOfTimerRow(key), value)
    else if (value === undefined) this.#isNextKnown &&= key !== this.#firstRow
    else if (key < this.#firstRow) this.#setFirst(key)
  }

  known(numbers: readonly TimerNumber[]): readonly (KeyTimer | undefined)[] | undefined {
    const timers: (KeyTimer | undefined)[] = []
    for (const number of numbers) {
      const timer = this.#inMemory(number)
      if (timer === 'unknown') return undefined
      timers.push(timer)
    }
    return timers
  }

  read(numbers: readonly TimerNumber[]): Promise<readonly (KeyTimer | undefined)[]> {
    return this.#withMark(async (mark) => {
      const known = numbers.map((number) => this.#inMemory(number))
      const missing = numbers.filter((_number, nth) => known[nth] === 'unknown')
      const loaded = (await this.#load(missing, mark)).values()
      return known.map((timer) => (timer === 'unknown' ? loaded.next().value : timer))
    })
  }

  #inMemory(number: TimerNumber): KeyTimer | undefined | 'unknown' {
    const cached = this.#cache.get(number)
    if (cached !== undefined) return cached
    const change = this.#options.table.findTimerRow(timerRow(number))
    return change === undefined ? 'unknown' : timerOf(change.value)
  }

  async #load(numbers: readonly TimerNumber[], mark: number): Promise<readonly (KeyTimer | undefined)[]> {
    const { points, table, where } = this.#options
    const rows = numbers.map(timerRow)
    const names = rows.map(rowKeyBytes)
    const found = names.length === 0 ? [] : await points.getMany(names)
    return found.map((stored, nth) => {
      const newer = table.findTimerRow(rows[nth]!, mark)
      const value = newer === undefined ? stored && decodeStored(where, names[nth]!, stored, decodeRow) : newer.value
      this.#cache.set(numbers[nth]!, value)
      return timerOf(value)
    })
  }

  first(max: number): Promise<readonly TimerExpiry[]> {
    return this.#withMark((mark) => this.#scan(max, mark))
  }

  async #scan(max: number, mark: number): Promise<readonly TimerExpiry[]> {
    const { engine, limiter, table, where } = this.#options
    const rowsMax = Math.max(2 * max, ROWS_PER_CALL_MIN)
    const isUnchanged = (row: RowKey): boolean => table.findTimerRow(row, mark) === undefined
    let found: RowKey[] = []
    let end = this.#firstRow
    while (found.length < max && end !== INDEX_END) {
      const range = { gte: rowKeyBytes(end), lt: rowKeyBytes(INDEX_END) }
      const rows = await limiter.run(() => engine.rows(range, rowsMax))
      for (const [name, stored] of rows) {
        decodeStored(where, name, stored, decodeRow)
        found.push(rowKeyOf(name))
      }
      end = isLastChunk(rows, rowsMax) ? INDEX_END : `${found.at(-1)!}\0`
      found = found.filter(isUnchanged)
    }
    found = [...found, ...table.addedTimerRows(end, mark)].sort().slice(0, max)
    this.#setFirst(found[0] ?? INDEX_END)
    this.#isNextKnown = true
    return found.map((row) => ({ number: numberOfTimerRow(row), expiresAtMs: timeOfExpiryRow(row) }))
  }

  #setFirst(row: RowKey): void {
    this.#firstRow = row
    this.#nextMs = row === INDEX_END ? Infinity : timeOfExpiryRow(row)
  }

  async #withMark<T>(read: (mark: number) => Promise<T>): Promise<T> {
    const { table, run, onReadEnded } = this.#options
    const mark = table.mark()
    try {
      return await run(() => read(mark))
    } finally {
      table.release(mark)
      onReadEnded()
    }
  }
}

const timerOf = (row: Uint8Array | undefined): KeyTimer | undefined => row && readTimer(new ByteReader(row))

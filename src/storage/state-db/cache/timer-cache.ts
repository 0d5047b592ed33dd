// Holds the rows of the timers that were written or read most recently, outside the JavaScript heap. Rows are appended
// to a ring, which overwrites the oldest ones. Timers have consecutive numbers, so a number selects its slot directly.
import type { KeyTimer, TimerNumber } from '../../../kv/types.ts'
import { readTimer } from '../../../kv/tables/timer-rows.ts'
import { ByteReader } from '../../../lib/bytes.ts'

/** Each row is preceded by its number (8) and its length (2). */
const HEADER_BYTES = 10
/** There is one slot for this many bytes, which is a little less than a typical row takes. */
const BYTES_PER_SLOT = 48

export class TimerCache {
  readonly #ring: Buffer
  /** One more than the value of `#written` at which the slot's row starts, or 0 if the slot is empty. */
  readonly #slots: Float64Array
  /** The total number of bytes that have been appended or skipped. */
  #written = 0

  /** Untouched memory costs nothing, so a store without timers does not pay for this cache. */
  constructor(bytes: number) {
    this.#ring = Buffer.allocUnsafeSlow(Math.ceil(bytes))
    this.#slots = new Float64Array(Math.max(1, Math.ceil(bytes / BYTES_PER_SLOT)))
  }

  get sizeBytes(): number {
    return this.#written === 0 ? 0 : Math.min(this.#written, this.#ring.length) + this.#slots.byteLength
  }

  get(number: TimerNumber): KeyTimer | undefined {
    const at = this.#find(number)
    if (at === undefined) return undefined
    const from = at + HEADER_BYTES
    return readTimer(new ByteReader(this.#ring, from, from + this.#ring.readUInt16LE(at + 8)))
  }

  /** Replaces the cached row, or removes it if `row` is undefined. */
  set(number: TimerNumber, row: Uint8Array | undefined): void {
    const ring = this.#ring
    const slot = number % this.#slots.length
    if (row === undefined || HEADER_BYTES + row.length > ring.length) {
      if (this.#find(number) !== undefined) this.#slots[slot] = 0
      return
    }
    const bytes = HEADER_BYTES + row.length
    const left = ring.length - (this.#written % ring.length)
    if (bytes > left) this.#written += left
    const at = this.#written % ring.length
    ring.writeDoubleLE(number, at)
    ring.writeUInt16LE(row.length, at + 8)
    ring.set(row, at + HEADER_BYTES)
    this.#slots[slot] = this.#written + 1
    this.#written += bytes
  }

  #find(number: TimerNumber): number | undefined {
    const position = this.#slots[number % this.#slots.length]! - 1
    if (position < 0 || this.#written - position > this.#ring.length) return undefined
    const at = position % this.#ring.length
    return this.#ring.readDoubleLE(at) === number ? at : undefined
  }
}

// Holds the pages of a range until its response is sent, so that the range need not be read a second time. The first
// pages are kept as objects. Later ones are kept in their protobuf encoding, which for small values takes less than
// half of the memory, and only while the memory budget is mostly free.
import { ENTRY_BYTES } from '../budget/limits.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import { RangeResponse, type KeyValue } from './messages.ts'
import { encodedLength, encodeWithin } from './protobuf.ts'
import { DeferredField, type Encodable, type FieldPage } from './schema.ts'

export type KeyValues = readonly Encodable<KeyValue>[]

/** A call keeps at most this many bytes of entries as objects. */
export const KEPT_BYTES_MAX = 8 * 1_048_576
/** The largest encoded page. A larger one has few entries, so rereading it costs little more than copying it. */
const ENCODED_PAGE_BYTES_MAX = 512 * 1_024

/** The memory that entries occupy as objects. */
export const sizeOf = (kvs: KeyValues): number =>
  kvs.reduce((bytes, { key, value }) => bytes + ENTRY_BYTES + key!.length + (value?.length ?? 0), 0)

export class KeptPages {
  readonly #memory: Reservation
  readonly #mayEncode: boolean
  /** Undefined once a page did not fit. */
  #pages: FieldPage<Encodable<KeyValue>>[] | undefined = []
  #reservedBytes = 0
  #hasEncoded = false
  /** The encoded length of all pages that were added, including those that were not kept. */
  encodedLength = 0

  /** Without `mayEncode`, the reservation never grows beyond KEPT_BYTES_MAX. */
  constructor(memory: Reservation, { mayEncode }: { readonly mayEncode: boolean }) {
    this.#memory = memory
    this.#mayEncode = mayEncode
  }

  /** Keeps a page. If it does not fit, all pages are dropped. */
  add(kvs: KeyValues): void {
    if (kvs.length === 0) return
    const page = this.#pages && (this.#asObjects(kvs) ?? this.#asBytes(kvs))
    this.encodedLength += page instanceof Uint8Array ? page.length : encodedLength(RangeResponse, { kvs })
    if (page !== undefined) return void this.#pages?.push(page)
    this.#memory.release(this.#reservedBytes)
    this.#reservedBytes = 0
    this.#pages = undefined
  }

  /** Returns the `kvs` of the response, or undefined if the pages were dropped. Call it once. */
  take(): KeyValues | DeferredField<Encodable<KeyValue>> | undefined {
    const pages = this.#pages
    if (pages === undefined) return undefined
    if (!this.#hasEncoded) return (pages as KeyValues[]).flat()
    return new DeferredField(this.encodedLength, () => this.#releasing(pages))
  }

  #asObjects(kvs: KeyValues): KeyValues | undefined {
    if (this.#hasEncoded) return undefined
    const bytes = sizeOf(kvs)
    return this.#memory.bytes + bytes <= KEPT_BYTES_MAX && this.#reserve(bytes) ? kvs : undefined
  }

  #asBytes(kvs: KeyValues): Uint8Array | undefined {
    if (!this.#mayEncode || !this.#memory.budget.isMostlyFree) return undefined
    const bytes = encodeWithin(RangeResponse, { kvs }, 0, ENCODED_PAGE_BYTES_MAX)
    if (bytes === undefined || !this.#reserve(bytes.length)) return undefined
    this.#hasEncoded = true
    return bytes
  }

  #reserve(bytes: number): boolean {
    if (!this.#memory.tryReserve(bytes)) return false
    this.#reservedBytes += bytes
    return true
  }

  /** Yields the pages, and releases each one when the next is requested. */
  *#releasing(pages: FieldPage<Encodable<KeyValue>>[]): Generator<FieldPage<Encodable<KeyValue>>> {
    for (let page = pages.shift(); page !== undefined; page = pages.shift()) {
      yield page
      this.#memory.release(page instanceof Uint8Array ? page.length : sizeOf(page))
    }
  }
}

// Holds the pages of a range until its response is sent, so that the range need not be read a second time. The first
// pages are kept as they arrive. Later ones are kept in their protobuf encoding, which for small values takes less than
// half of the memory of objects, and only while the memory budget is mostly free.
import { ENTRY_BYTES } from '../budget/limits.ts'
import type { Reservation } from '../budget/memory-budget.ts'
import { RangeResponse, type KeyValue } from './messages.ts'
import { encodedLength, encodeWithin } from './protobuf.ts'
import { DeferredField, type Encodable, type FieldPage } from './schema.ts'

export type KeyValues = readonly Encodable<KeyValue>[]
export type KeyValuePage = FieldPage<Encodable<KeyValue>>

/** A call keeps at most this many bytes of entries as objects. */
export const KEPT_BYTES_MAX = 8 * 1_048_576
/** The largest encoded page. A larger one has few entries, so rereading it costs little more than copying it. */
const ENCODED_PAGE_BYTES_MAX = 512 * 1_024

/** The memory that a page occupies. */
export const sizeOf = (kvs: KeyValuePage): number =>
  kvs instanceof Uint8Array
    ? kvs.length
    : kvs.reduce((bytes, { key, value }) => bytes + ENTRY_BYTES + key!.length + (value?.length ?? 0), 0)

const lengthOf = (kvs: KeyValuePage): number =>
  kvs instanceof Uint8Array ? kvs.length : encodedLength(RangeResponse, { kvs })

export class KeptPages {
  readonly #memory: Reservation
  readonly #mayEncode: boolean
  /** Undefined once a page did not fit. */
  #pages: KeyValuePage[] | undefined = []
  #reservedBytes = 0
  /** The encoded length of all pages that were added, including those that were not kept. */
  encodedLength = 0

  /** Without `mayEncode`, the reservation never grows beyond KEPT_BYTES_MAX. */
  constructor(memory: Reservation, { mayEncode }: { readonly mayEncode: boolean }) {
    this.#memory = memory
    this.#mayEncode = mayEncode
  }

  /** Keeps a page. If it does not fit, all pages are dropped. */
  add(kvs: KeyValuePage): void {
    if (kvs.length === 0) return
    const page = this.#pages && (this.#unchanged(kvs) ?? this.#asBytes(kvs))
    this.encodedLength += lengthOf(page ?? kvs)
    if (page !== undefined) return void this.#pages?.push(page)
    this.#memory.release(this.#reservedBytes)
    this.#reservedBytes = 0
    this.#pages = undefined
  }

  /** Returns the `kvs` of the response, or undefined if the pages were dropped. Call it once. */
  take(): KeyValues | DeferredField<Encodable<KeyValue>> | undefined {
    const pages = this.#pages
    if (pages === undefined) return undefined
    if (!pages.some((page) => page instanceof Uint8Array)) return (pages as KeyValues[]).flat()
    return new DeferredField(this.encodedLength, () => this.#releasing(pages))
  }

  #unchanged(kvs: KeyValuePage): KeyValuePage | undefined {
    const bytes = sizeOf(kvs)
    return this.#memory.bytes + bytes <= KEPT_BYTES_MAX && this.#reserve(bytes) ? kvs : undefined
  }

  #asBytes(kvs: KeyValuePage): Uint8Array | undefined {
    if (!this.#mayEncode || !this.#memory.budget.isMostlyFree) return undefined
    const bytes = kvs instanceof Uint8Array ? kvs : encodeWithin(RangeResponse, { kvs }, 0, ENCODED_PAGE_BYTES_MAX)
    return bytes !== undefined && this.#reserve(bytes.length) ? bytes : undefined
  }

  #reserve(bytes: number): boolean {
    if (!this.#memory.tryReserve(bytes)) return false
    this.#reservedBytes += bytes
    return true
  }

  /** Yields the pages, and releases each one when the next is requested. */
  *#releasing(pages: KeyValuePage[]): Generator<KeyValuePage> {
    for (let page = pages.shift(); page !== undefined; page = pages.shift()) {
      yield page
      this.#memory.release(sizeOf(page))
    }
  }
}

// Reads the entries of a range request from the node, page by page.
import { callNode } from '../../api/call-node.ts'
import type { KeyRange } from '../../api/commands.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import { isInRange } from '../../api/ranges.ts'
import type { ReservedStream } from '../budget/values.ts'
import type { NodeListResult, ListedItem, ListRequest, NodeReadOptions } from '../../node/facade.ts'
import { keyValue, rangeOf, linearizable, readOptions, type RpcContext } from './context.ts'
import { sizeOf, type KeptPages, type KeyValuePage, type KeyValues } from './kept-pages.ts'
import { keyValueFormat } from './key-value-format.ts'
import { SORT_ORDER, SORT_TARGET, type KeyValue, type RangeRequest, type RangeResponse } from './messages.ts'
import { filtered, hasFilter } from './range-selection.ts'
import type { Encodable } from './schema.ts'

export type RangeReply = Encodable<RangeResponse>

/** The keys in `skipped` are omitted, which requires a scan without `mayEncode`. */
export type RangeScanRequest = RangeRequest & { readonly skipped?: readonly KeyRange[] }

export const optionsOf = (context: RpcContext, request: RangeRequest): NodeReadOptions =>
  readOptions(context, request.serializable ? 'stale' : 'linearizable')

export const listingOf = (request: RangeRequest): ListRequest => ({
  range: rangeOf(request.key, request.range_end),
  limit: 0,
  reverse: request.sort_target === SORT_TARGET.key && request.sort_order === SORT_ORDER.descend,
  countOnly: false,
  separator: undefined,
  revision: request.revision > 0 ? request.revision : undefined,
})

export const count = ({ values }: RpcContext, all: ListRequest, options: NodeReadOptions): Promise<NodeListResult> =>
  callNode((done) => values.list({ ...all, countOnly: true }, options, done))

interface ScannedPage {
  readonly parts: KeyValuePage[]
  /** The number of entries in the parts that are bytes. */
  readonly encoded: number
}

const bytesOfParts = ({ parts }: ScannedPage): number => parts.reduce((bytes, part) => bytes + sizeOf(part), 0)

/** Reads the entries of a range in key order at one revision, applying the filters and the limit of a request. */
export class RangeScanner {
  readonly #context: RpcContext
  readonly #request: RangeScanRequest
  readonly #stream: ReservedStream
  readonly #rewind: () => void
  readonly close: () => void
  /** The number of entries read, and the number that passed the filters. */
  #seen = 0
  #matched = 0

  /** The revision stays pinned until `close`, or until the call ends. Only with `mayEncode` can pages be bytes. */
  static async open(context: RpcContext, request: RangeScanRequest, { mayEncode = false } = {}): Promise<RangeScanner> {
    const options = optionsOf(context, request)
    const isCopied = mayEncode && request.limit <= 0 && !hasFilter(request)
    const listing = {
      ...listingOf(request),
      keysOnly: request.keys_only,
      format: isCopied ? keyValueFormat : undefined,
    }
    return new RangeScanner(context, request, await callNode((done) => context.values.stream(listing, options, done)))
  }

  private constructor(context: RpcContext, request: RangeScanRequest, stream: ReservedStream) {
    this.#context = context
    this.#request = request
    this.#stream = stream
    this.#rewind = stream.mark()
    const closeStream = (): void => void stream.close().catch((error: unknown) => context.store.report(error))
    const forget = context.memory.onClose(closeStream)
    this.close = () => {
      forget()
      closeStream()
    }
  }

  /** Adds the remaining pages to `kept`, which reserves each page or drops it immediately. */
  async addTo(kept: KeptPages): Promise<void> {
    const add = (items: readonly ListedItem[]): boolean => {
      for (const page of this.#accept(this.#convert(items))) kept.add(page)
      return !this.isPastLimit
    }
    while ((await this.#stream.next(0, add, () => 0)) === true);
  }

  /** Yields the remaining pages. The memory for each page stays reserved until the next one is requested. */
  async *reservedPages(waitMs = Infinity): AsyncGenerator<KeyValuePage> {
    const { memory } = this.#context
    while (!this.isPastLimit) {
      const read = await this.#stream.next(waitMs, (items) => this.#convert(items), bytesOfParts)
      if (read === undefined) return
      const bytes = bytesOfParts(read)
      const accepted = this.#accept(read)
      yield* accepted
      // Empty the arrays, because suspended generators still reference them while they wait for the next page.
      for (const array of [...read.parts, ...accepted, read.parts, accepted]) if (Array.isArray(array)) array.length = 0
      memory.release(bytes)
    }
  }

  /** Like `reservedPages`, for a scan that was opened without `mayEncode`. */
  reservedEntries(waitMs?: number): AsyncGenerator<KeyValues> {
    return this.reservedPages(waitMs) as AsyncGenerator<KeyValues>
  }

  get isPastLimit(): boolean {
    return this.#request.limit > 0 && this.#matched > this.#request.limit
  }

  rewind(): void {
    this.#rewind()
    this.#seen = this.#matched = 0
  }

  /** Returns the fields of the response other than the entries. Call it after the last page. */
  async summary(): Promise<RangeReply> {
    const { revision, listedRevision } = this.#stream
    const more = this.isPastLimit
    const all = { ...listingOf(this.#request), revision: listedRevision }
    const options = {
      ...linearizable(this.#context),
      consistency: 'stale',
      timeoutMs: WIRE_LIMITS.timeoutMsMax,
    } as const
    const total = more ? (await count(this.#context, all, options)).count : this.#seen
    return { header: this.#context.store.header(revision), more, count: total }
  }

  #convert(items: readonly ListedItem[]): ScannedPage {
    const parts: (Encodable<KeyValue>[] | Uint8Array)[] = []
    let encoded = 0
    for (const item of items) {
      if (item.kind === 'encoded') {
        parts.push(item.bytes)
        encoded += item.count
      } else if (item.kind === 'entry') {
        if (this.#request.skipped?.some((range) => isInRange(range, item.entry.key)) === true) continue
        const [last, entry] = [parts.at(-1), keyValue(item.entry, this.#request.keys_only)]
        if (Array.isArray(last)) last.push(entry)
        else parts.push([entry])
      }
    }
    return { parts, encoded }
  }

  /** Applies the filters and the limit. Entries are encoded only if the request has neither. */
  #accept({ parts, encoded }: ScannedPage): KeyValuePage[] {
    const { limit } = this.#request
    this.#seen += encoded
    return parts.map((part) => {
      if (part instanceof Uint8Array) return part
      const matching = filtered(this.#request, part)
      const accepted = matching.slice(0, limit > 0 ? Math.max(0, limit - this.#matched) : Infinity)
      this.#seen += part.length
      this.#matched += matching.length
      return accepted
    })
  }
}

// A page stores, for deduplication, the results of all commands that one session has in one log entry. Such results are
// usually acknowledged together, so they share a row: hundreds of results need only one key and one hash.
import type { CommandResult } from '../../api/command-results.ts'
import { appendResult } from '../../api/codec/result-codec.ts'
import { assert } from '../../lib/assert.ts'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import type { RowSource, RowWriter, TableRow } from './rows.ts'
import {
  filterPage,
  fromResident,
  RESIDENT_RESULT_BYTES_MAX,
  residentPartOf,
  toResident,
  type ResultFilter,
  type StoredResult,
} from './stored-results.ts'

/** Maximum size of the sequence number and length that precede a result. */
const HEADER_BYTES_MAX = 16

export class ResultPage {
  readonly row: TableRow
  /** The index of the entry that produced the results. */
  readonly index: number
  /** Number of unacknowledged results. */
  left = 0
  /** The size of the row. */
  sizeBytes = 0
  /** The lowest and highest sequence numbers in the page. */
  #lowest = Infinity
  #highest = -1
  /** Set while the page belongs to the entry that is being applied. */
  #writer: ByteWriter | undefined
  #resident = ''
  #mayHaveLargeResult = false

  /** Creates an empty page for the entry being applied or, with `stored`, loads the page of an earlier entry. */
  constructor(row: TableRow, index: number, stored?: { readonly resident: Uint8Array; readonly sizeBytes: number }) {
    this.row = row
    this.index = index
    if (stored === undefined) this.#writer = new ByteWriter()
    else {
      this.#resident = toResident(stored.resident)
      this.sizeBytes = stored.sizeBytes
      for (const sequence of this.#sequences()) this.#count(sequence)
    }
  }

  get highest(): number {
    return this.#highest
  }

  /** 0 while the page is open. */
  get residentBytes(): number {
    return this.#resident.length
  }

  /** Whether some results are only in the row. */
  get isPartial(): boolean {
    return this.#writer === undefined && this.#resident.length < this.sizeBytes
  }

  /** Adds a result. Returns the number of bytes added. */
  add(sequence: number, result: CommandResult): number {
    const writer = this.#writer!
    appendResult(writer.varint(sequence), result)
    const added = writer.length - this.sizeBytes
    if (added > KV_LIMITS.resultBytesMax + HEADER_BYTES_MAX)
      assert(false, `a result of about ${added} bytes is too large to store`)
    if (added > RESIDENT_RESULT_BYTES_MAX) this.#mayHaveLargeResult = true
    this.sizeBytes = writer.length
    this.#count(sequence)
    return added
  }

  /** Writes the row. Called at the end of the entry. */
  close(writer: RowWriter): void {
    const bytes = Buffer.from(this.#bytes)
    this.#writer = undefined
    this.#resident = toResident(this.#mayHaveLargeResult ? residentPartOf(this.row.key, bytes) : bytes)
    writer.write(this.row, bytes)
  }

  /** Acknowledges all sequence numbers below `below`. Returns the number of newly acknowledged results. */
  acknowledge(below: number): number {
    const before = this.left
    if (below > this.#highest) this.left = 0
    else if (below > this.#lowest) this.left = [...this.#sequences()].filter((sequence) => sequence >= below).length
    return before - this.left
  }

  /** Returns undefined if the page does not contain the sequence number. */
  result(sequence: number, rows: RowSource | undefined): StoredResult | undefined {
    if (sequence < this.#lowest || sequence > this.#highest) return undefined
    const resident = resultIn(this.#bytes, sequence)
    if (resident?.length !== 0) return resident
    const stored = rows?.read(this.row.key)
    return stored === undefined ? this.row.key : resultIn(stored, sequence)
  }

  /** Replaces results, including acknowledged ones. The row of a partial page must have been prefetched. */
  replace(filter: ResultFilter, writer: RowWriter): void {
    const bytes = filterPage(this.isPartial ? this.#joinedWith(writer.fetched(this.row.key)) : this.#bytes, filter)
    if (bytes === undefined) return
    this.sizeBytes = bytes.length
    if (this.#writer !== undefined) this.#writer = new ByteWriter(bytes.length).bytes(bytes)
    else {
      this.#resident = toResident(residentPartOf(this.row.key, bytes))
      writer.write(this.row, bytes)
    }
  }

  /**
   * Takes only the large results from `stored`. That row predates this entry, so it lacks the tombstones of the
   * entry's earlier purges.
   */
  #joinedWith(stored: Uint8Array): Uint8Array {
    const reader = new ByteReader(this.#bytes)
    const joined = filterPage(stored, () => {
      reader.varint()
      const resident = reader.bytes(reader.varint())
      return resident.length === 0 ? undefined : resident
    })
    return joined ?? stored
  }

  get #bytes(): Uint8Array {
    return this.#writer?.slice(0) ?? fromResident(this.#resident)
  }

  #count(sequence: number): void {
    this.left += 1
    if (sequence < this.#lowest) this.#lowest = sequence
    if (sequence > this.#highest) this.#highest = sequence
  }

  *#sequences(): Generator<number> {
    const reader = new ByteReader(this.#bytes)
    while (reader.remaining > 0) {
      yield reader.varint()
      reader.skip(reader.varint())
    }
  }
}

function resultIn(page: Uint8Array, sequence: number): Uint8Array | undefined {
  for (const reader = new ByteReader(page); reader.remaining > 0;) {
    const isMatch = reader.varint() === sequence
    const length = reader.varint()
    if (isMatch) return reader.bytes(length)
    reader.skip(length)
  }
  return undefined
}

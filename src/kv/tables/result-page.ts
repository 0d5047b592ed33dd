// A page stores, for deduplication, the results of all commands that one session has in one log entry. Such results are
// usually acknowledged together, so they share a row: hundreds of results need only one key and one hash.
import type { CommandResult } from '../../api/command-results.ts'
import { appendResult, decodeResultIn } from '../../api/codec/result-codec.ts'
import { assert } from '../../lib/assert.ts'
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import type { TableRow } from './rows.ts'

/** Maximum size of the sequence number and length that precede a result. */
const HEADER_BYTES_MAX = 16

/** Returns the replacement for an encoded result, or undefined to keep it. */
export type ResultFilter = (encoded: Uint8Array) => Uint8Array | undefined

export class ResultPage {
  readonly row: TableRow
  /** The index of the entry that produced the results. */
  readonly index: number
  /** Number of unacknowledged results. */
  left = 0
  /** The lowest and highest sequence numbers in the page. */
  #lowest = Infinity
  #highest = -1
  #writer: ByteWriter | undefined
  #bytes: Uint8Array | undefined

  /** Creates an empty page for the entry being applied or, with `bytes`, loads the page of an earlier entry. */
  constructor(row: TableRow, index: number, bytes?: Uint8Array) {
    this.row = row
    this.index = index
    this.#bytes = bytes
    if (bytes === undefined) this.#writer = new ByteWriter()
    else for (const sequence of this.#sequences()) this.#count(sequence)
  }

  get highest(): number {
    return this.#highest
  }

  get bytes(): Uint8Array {
    return this.#bytes ?? this.#writer!.slice(0)
  }

  /** Adds a result. Returns the number of bytes added. */
  add(sequence: number, result: CommandResult): number {
    const writer = this.#writer!
    const before = writer.length
    appendResult(writer.varint(sequence), result)
    const added = writer.length - before
    if (added > KV_LIMITS.resultBytesMax + HEADER_BYTES_MAX)
      assert(false, `a result of about ${added} bytes is too large to store`)
    this.#count(sequence)
    return added
  }

  /** Copies the page into a buffer of exactly its size. Called at the end of the entry. */
  close(): Uint8Array {
    this.#bytes = Buffer.from(this.bytes)
    this.#writer = undefined
    return this.#bytes
  }

  /** Acknowledges all sequence numbers below `below`. Returns the number of newly acknowledged results. */
  acknowledge(below: number): number {
    const before = this.left
    if (below > this.#highest) this.left = 0
    else if (below > this.#lowest) this.left = [...this.#sequences()].filter((sequence) => sequence >= below).length
    return before - this.left
  }

  /** Returns undefined if the page does not contain the sequence number. */
  result(sequence: number): CommandResult | undefined {
    if (sequence < this.#lowest || sequence > this.#highest) return undefined
    const reader = new ByteReader(this.bytes)
    while (reader.remaining > 0) {
      const isMatch = reader.varint() === sequence
      const length = reader.varint()
      if (isMatch) return decodeResultIn(reader, length)
      reader.skip(length)
    }
    return undefined
  }

  /** Whether the page belongs to the entry that is being applied. Its row is written at the end of the entry. */
  get isOpen(): boolean {
    return this.#writer !== undefined
  }

  /** Replaces results, including acknowledged ones. Returns whether any was replaced. */
  replace(filter: ResultFilter): boolean {
    const reader = new ByteReader(this.bytes)
    const writer = new ByteWriter(reader.remaining)
    let isChanged = false
    while (reader.remaining > 0) {
      const sequence = reader.varint()
      const stored = reader.bytes(reader.varint())
      const result = filter(stored) ?? stored
      isChanged ||= result !== stored
      writer.varint(sequence).varint(result.length).bytes(result)
    }
    if (!isChanged) return false
    if (this.isOpen) this.#writer = writer
    else this.#bytes = Buffer.from(writer.finish())
    return true
  }

  #count(sequence: number): void {
    this.left += 1
    if (sequence < this.#lowest) this.#lowest = sequence
    if (sequence > this.#highest) this.#highest = sequence
  }

  *#sequences(): Generator<number> {
    const reader = new ByteReader(this.bytes)
    while (reader.remaining > 0) {
      yield reader.varint()
      reader.skip(reader.varint())
    }
  }
}

// Holds the rows of a state between opening it and loading the tables. They are packed into buffers outside the
// JavaScript heap, and large stored results are left out. Objects for a million rows would be larger than the tables.
import { ByteReader, ByteWriter } from '../../lib/bytes.ts'
import type { Hash64 } from '../../lib/hash.ts'
import { residentPartOf } from './stored-results.ts'
import type { LoadedRow, RowKey } from '../types.ts'

const CHUNK_BYTES = 256 * 1024

export class PackedRows implements Iterable<LoadedRow> {
  readonly #chunks: Buffer[] = []
  readonly #writer = new ByteWriter()

  /** `share` is the row's contribution to the digest. */
  add(key: RowKey, value: Uint8Array, share: Hash64): void {
    const resident = residentPartOf(key, value)
    this.#writer.varint(key.length).latin1(key).varint(resident.length).bytes(resident)
    this.#writer.int32(share.hi).int32(share.lo).varint(value.length)
    if (this.#writer.length >= CHUNK_BYTES) this.#endChunk()
  }

  /** Removes the rows as it yields them. Each value is a view of a whole chunk. */
  *[Symbol.iterator](): Iterator<LoadedRow> {
    this.#endChunk()
    for (let chunk = this.#chunks.shift(); chunk !== undefined; chunk = this.#chunks.shift()) {
      for (const reader = new ByteReader(chunk); reader.remaining > 0;) {
        const [key, value] = [reader.latin1(reader.varint()), reader.bytes(reader.varint())]
        yield [key, value, { share: { hi: reader.int32(), lo: reader.int32() }, sizeBytes: reader.varint() }]
      }
    }
  }

  #endChunk(): void {
    this.#chunks.push(Buffer.from(this.#writer.finish()))
    this.#writer.reset()
  }
}

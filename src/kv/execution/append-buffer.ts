// Builds the values of consecutive appends to one key. Each value is a prefix of the next, so all of them can be views
// of one buffer. Otherwise an entry with 64 appends to a large value would hold 64 copies of it.
import { ByteWriter } from '../../lib/bytes.ts'

export class AppendBuffer {
  #writer: ByteWriter | undefined
  #latest: Uint8Array | undefined

  /** Returns `value` followed by `suffix`. Values returned earlier never change. */
  concat(value: Uint8Array, suffix: Uint8Array): Uint8Array {
    if (this.#writer === undefined || value !== this.#latest)
      this.#writer = new ByteWriter(value.length + suffix.length).bytes(value)
    this.#latest = this.#writer.bytes(suffix).slice(0)
    return this.#latest
  }
}

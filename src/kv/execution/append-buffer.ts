// Builds the values of repeated appends to one key. Each value is a prefix of the next, so all of them can be views
// of one buffer. Otherwise a transaction with 128 appends to large values would hold 128 copies.
import { ByteWriter } from '../../lib/bytes.ts'

export class AppendBuffer {
  /** The buffer that each value ends. It is freed along with the value. */
  readonly #writers = new WeakMap<Uint8Array, ByteWriter>()

  /** Returns `value` followed by `suffix`. Values returned earlier never change. */
  concat(value: Uint8Array, suffix: Uint8Array): Uint8Array {
    const writer = this.#writers.get(value) ?? new ByteWriter(value.length + suffix.length).bytes(value)
    this.#writers.delete(value)
    const longer = writer.bytes(suffix).slice(0)
    this.#writers.set(longer, writer)
    return longer
  }
}

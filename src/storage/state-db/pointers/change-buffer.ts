// Collects changes to the pointer index, so that they are applied in bulk. Between two log entries, other work evicts
// the pages from the CPU's caches, and fetching one costs more than changing it.
import type { KeyString } from '../../../lib/bytes.ts'
import type { PointerBytes } from '../cache/cache.ts'

/** The memory of a change, excluding its name and pointer. */
const CHANGE_OVERHEAD_BYTES = 40

export type ApplyChange = (key: KeyString, version: number, pointer: PointerBytes) => void

export class ChangeBuffer {
  readonly #apply: ApplyChange
  /** Pointers are copied, because their buffers also hold values, which must not stay in memory. */
  readonly #pointers: Buffer
  readonly #keys: KeyString[] = []
  readonly #versions: number[] = []
  readonly #pointerEnds: number[] = []
  #sizeBytes = 0

  constructor(bytesMax: number, apply: ApplyChange) {
    this.#apply = apply
    this.#pointers = Buffer.allocUnsafeSlow(bytesMax)
  }

  add(key: KeyString, version: number, pointer: PointerBytes): void {
    const { bytes, pointerAt, pointerEnd } = pointer
    const pointers = this.#pointers
    const sizeBytes = this.#sizeBytes + CHANGE_OVERHEAD_BYTES + key.length + pointerEnd - pointerAt
    if (sizeBytes > pointers.length) {
      this.flush()
      return this.#apply(key, version, pointer)
    }
    let end = this.#pointerEnds.at(-1) ?? 0
    for (let from = pointerAt; from < pointerEnd; from++) pointers[end++] = bytes[from]!
    this.#keys.push(key)
    this.#versions.push(version)
    this.#pointerEnds.push(end)
    this.#sizeBytes = sizeBytes
  }

  /** Applies the changes in the order in which they were added. */
  flush(): void {
    const keys = this.#keys
    if (keys.length === 0) return
    const pointer = { bytes: this.#pointers, pointerAt: 0, pointerEnd: 0 }
    for (let nth = 0; nth < keys.length; nth++) {
      pointer.pointerAt = pointer.pointerEnd
      pointer.pointerEnd = this.#pointerEnds[nth]!
      this.#apply(keys[nth]!, this.#versions[nth]!, pointer)
    }
    keys.length = this.#versions.length = this.#pointerEnds.length = this.#sizeBytes = 0
  }
}

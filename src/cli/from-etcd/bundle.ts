// Collects the keys that the import writes in one transaction.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { Wanted } from './wanted.ts'

/** Reserves two operations: one to write the checkpoint, and one to read it if a comparison fails. */
const KEYS_MAX = WIRE_LIMITS.txnOperationsMax - 2
/** Size limits for a batch of several revisions, and for a single revision, which should not be split. */
const BYTES_MAX = { many: 1_048_576, one: 1.9 * 1_048_576 } as const

/** Estimates the encoded size. The key appears in both a comparison and an operation. */
const bytesOf = ({ name, value }: Wanted): number => 3 * name.length + (value?.length ?? 0) + 64

export class Bundle {
  readonly #wanted = new Map<KeyString, Wanted>()
  #bytes = 0

  /** `isSingleRevision` applies the higher limit. It requires an empty batch and the keys of one revision. */
  hasRoomFor(wanted: readonly Wanted[], isOne = false): boolean {
    const bytes = wanted.reduce((sum, one) => sum + bytesOf(one), this.#bytes)
    return this.#wanted.size + wanted.length <= KEYS_MAX && bytes <= (isOne ? BYTES_MAX.one : BYTES_MAX.many)
  }

  /** A later state of the same key replaces the earlier one. */
  add(wanted: Wanted): void {
    const earlier = this.#wanted.get(wanted.name)
    this.#wanted.set(wanted.name, earlier === undefined ? wanted : { ...wanted, isNew: earlier.isNew })
    this.#bytes += bytesOf(wanted)
  }

  get isEmpty(): boolean {
    return this.#wanted.size === 0
  }

  /** Returns the keys and empties the batch. */
  take(): readonly Wanted[] {
    const wanted = [...this.#wanted.values()]
    this.#wanted.clear()
    this.#bytes = 0
    return wanted
  }
}

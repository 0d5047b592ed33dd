// Collects the keys that the import writes in one transaction.
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { DesiredKey } from './desired-key.ts'

/** Reserves two operations: one to write the checkpoint, and one to read it if a comparison fails. */
const KEYS_MAX = WIRE_LIMITS.txnOperationsMax - 2
/** Size limits for a batch of several revisions, and for a single revision, which should not be split. */
const BYTES_MAX = { many: 1_048_576, one: 1.9 * 1_048_576 } as const

/** Estimates the encoded size. The key appears in both a comparison and an operation. */
const bytesOf = ({ name, value }: DesiredKey): number => 3 * name.length + (value?.length ?? 0) + 64

export class ImportBatch {
  readonly #keys = new Map<KeyString, DesiredKey>()
  #bytes = 0

  /** `isSingleRevision` applies the higher limit. It requires an empty batch and the keys of one revision. */
  hasRoomFor(keys: readonly DesiredKey[], isSingleRevision = false): boolean {
    const bytes = keys.reduce((sum, one) => sum + bytesOf(one), this.#bytes)
    return this.#keys.size + keys.length <= KEYS_MAX && bytes <= (isSingleRevision ? BYTES_MAX.one : BYTES_MAX.many)
  }

  /** A later state of the same key replaces the earlier one. */
  add(keys: DesiredKey): void {
    const earlier = this.#keys.get(keys.name)
    this.#keys.set(keys.name, earlier === undefined ? keys : { ...keys, isNew: earlier.isNew })
    this.#bytes += bytesOf(keys)
  }

  get isEmpty(): boolean {
    return this.#keys.size === 0
  }

  /** Returns the keys and empties the batch. */
  take(): readonly DesiredKey[] {
    const keys = [...this.#keys.values()]
    this.#keys.clear()
    this.#bytes = 0
    return keys
  }
}

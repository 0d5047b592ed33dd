// Tracks which values have been purged. For each purged key, the state machine stores one row that names a change; the
// values of all earlier changes are erased. Readers must consult these rows, because each node removes the values from
// its files asynchronously. An erased record stays in the key's history and loses only its value.
import { ByteReader, ByteWriter, type KeyString } from '../../lib/bytes.ts'
import { compareIds } from './skip-list.ts'
import type { KeyRecord, RevisionId, RowKey } from '../types.ts'

export interface Purge {
  /** The values of all earlier changes of the key are erased. */
  readonly before: RevisionId
  /** The log index of the purge command. */
  readonly index: number
}

export const PURGE_ROW_PREFIX = 'sP'

export const purgeRow = (key: KeyString): RowKey => PURGE_ROW_PREFIX + key

export const encodePurge = ({ before, index }: Purge): Buffer =>
  new ByteWriter(24).varint(before.revision).varint(before.sub).varint(index).finish()

function decodePurge(value: Uint8Array): Purge {
  const reader = new ByteReader(value)
  const purge = { before: { revision: reader.varint(), sub: reader.varint() }, index: reader.varint() }
  reader.end()
  return purge
}

/** Read access to the purges of a state. */
export interface Purges {
  /** The log index of the latest purge, or 0 if there has been none. */
  readonly lastIndex: number
  /** The purge that erased the value of this record, if any. The `value` of such a record must not be used. */
  of(record: Pick<KeyRecord, 'key' | 'at' | 'value'>): Purge | undefined
}

export class PurgeIndex implements Purges {
  readonly #byKey = new Map<KeyString, Purge>()
  #lastIndex = 0

  get lastIndex(): number {
    return this.#lastIndex
  }

  /** Adds a stored row, ignoring it unless it is a purge row. Purge rows are never removed. */
  addRow(row: RowKey, value: Uint8Array | undefined): void {
    if (value === undefined || !row.startsWith(PURGE_ROW_PREFIX)) return
    const purge = decodePurge(value)
    this.#byKey.set(row.slice(PURGE_ROW_PREFIX.length), purge)
    this.#lastIndex = Math.max(this.#lastIndex, purge.index)
  }

  /** Returns a copy that later purges do not affect. */
  copy(): Purges {
    const copy = new PurgeIndex()
    for (const [key, purge] of this.#byKey) copy.#byKey.set(key, purge)
    copy.#lastIndex = this.#lastIndex
    return copy
  }

  of({ key, at, value }: Pick<KeyRecord, 'key' | 'at' | 'value'>): Purge | undefined {
    if (this.#lastIndex === 0 || value === undefined) return undefined
    const purge = this.#byKey.get(key)
    return purge !== undefined && compareIds(at, purge.before) < 0 ? purge : undefined
  }
}

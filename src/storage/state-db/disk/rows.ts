// Stores the state machine's rows: leases, sessions, locks and timers. Their content is opaque here. All except the
// timers are read when the state is opened. After that, only those that are too large to keep in memory are read again.
import { putLatin1 } from '../../../lib/bytes.ts'
import type { Hash64 } from '../../../lib/hash.ts'
import type { RowKey, StateRow } from '../../../kv/types.ts'
import type { EngineCallRunner } from './engine-limiter.ts'
import { corruptionAt, decodeStored } from '../format/decode-stored.ts'
import { scanRows, type Engine } from './engine.ts'
import { isTimerRow, keyspaceRange, rowKeyBytes, rowKeyOf } from '../format/keys.ts'
import { openValue, sealInto, storedLength } from '../format/stored-value.ts'

const ROWS_PER_CALL = 512

/** Memory overhead of a pending row, excluding its bytes. The state machine references the row as well. */
const ROW_BYTES = 160

export interface RowChange {
  readonly row: StateRow
  /** The new value, or undefined to remove the row. */
  readonly value: Uint8Array | undefined
  /** True if the row did not exist before the change. */
  readonly isNew: boolean
}

/**
 * Coalesces the row changes of one batch. A row that is created and removed within a batch is never written; most
 * session results are, because they are removed as soon as the client acknowledges them. Each row stores the position
 * of its change, because a Map would keep removed rows alive (src/lib/README.md#short-lived-objects).
 */
export class RowChanges {
  /** The changes in order. An element is undefined if a later change to the same row superseded it. */
  readonly #changes: (RowChange | undefined)[] = []
  /** Timers are not in memory, so their rows are identified by key, and readers look them up here. */
  readonly timers = new Map<RowKey, RowChange>()
  #sizeBytes = 0

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Yields the changes in the order in which they must be applied. */
  *all(): Generator<RowChange> {
    for (const change of this.#changes) if (change !== undefined) yield change
    yield* this.timers.values()
  }

  add({ row, value, isNew }: RowChange): void {
    const isTimer = isTimerRow(row.key)
    const before = isTimer ? this.#takeTimer(row) : this.#take(row)
    const wasNew = before?.isNew ?? isNew
    if (value === undefined && wasNew) return
    const change = { row, value, isNew: wasNew }
    if (isTimer) this.timers.set(row.key, change)
    else row.notedAt = this.#changes.push(change) - 1
    this.#sizeBytes += bytesOf(change)
  }

  #takeTimer({ key }: StateRow): RowChange | undefined {
    const change = this.timers.get(key)
    if (change === undefined) return undefined
    this.timers.delete(key)
    this.#sizeBytes -= bytesOf(change)
    return change
  }

  #take(row: StateRow): RowChange | undefined {
    // Reading index -1 of an array is slow: V8 looks for a property with that name.
    const change = row.notedAt < 0 ? undefined : this.#changes[row.notedAt]
    // The position may be left over from an earlier batch, in which case it holds another row.
    if (change?.row !== row) return undefined
    this.#changes[row.notedAt] = undefined
    this.#sizeBytes -= bytesOf(change)
    return change
  }
}

const bytesOf = ({ row, value }: RowChange): number => ROW_BYTES + row.key.length + (value?.length ?? 0)

/** Computes a row's contribution to the digest. Defined by the state machine. */
export type RowDigest = (key: RowKey, value: Uint8Array) => Hash64

export type StoredRow = readonly [key: RowKey, value: Uint8Array]

/** Rows up to this size are encoded without allocating. */
const REUSED_BYTES_MAX = 128

/** Encodes rows for a batch. Each result is valid until the next call of the same method. */
export class RowEncoder {
  readonly #keys = new ReusedBuffers()
  readonly #values = new ReusedBuffers()

  key(key: RowKey): Buffer {
    const bytes = this.#keys.ofLength(key.length)
    putLatin1(bytes, 0, key)
    return bytes
  }

  value(key: Buffer, value: Uint8Array): Buffer {
    return sealInto(this.#values.ofLength(storedLength(value)), key, value)
  }
}

/** Holds one buffer per length. The engine takes whole buffers, and a view costs more than encoding a short row. */
class ReusedBuffers {
  readonly #buffers = Array.from<Buffer | undefined>({ length: REUSED_BYTES_MAX + 1 })

  ofLength(length: number): Buffer {
    if (length > REUSED_BYTES_MAX) return Buffer.allocUnsafe(length)
    return (this.#buffers[length] ??= Buffer.allocUnsafe(length))
  }
}

/** The value is a view of `stored`. */
export function decodeRow(key: Buffer, stored: Buffer): Uint8Array {
  const reader = openValue(key, stored)
  return reader.bytes(reader.remaining)
}

/** Reads rows that must exist. */
export async function getRows(
  engine: Engine,
  where: string,
  keys: readonly RowKey[],
): Promise<Map<RowKey, Uint8Array>> {
  const names = keys.map(rowKeyBytes)
  const found = await engine.getMany(names)
  return new Map(
    names.map((name, nth) => {
      const stored = found[nth]
      if (stored === undefined) throw corruptionAt(where, name, 'a row is missing')
      return [keys[nth]!, decodeStored(where, name, stored, decodeRow)]
    }),
  )
}

/** Reads all rows of these keyspaces in chunks. */
export async function* readRows(
  engine: Engine,
  limiter: EngineCallRunner,
  where: string,
  keyspaces: readonly number[],
): AsyncGenerator<readonly StoredRow[]> {
  for (const keyspace of keyspaces) {
    for await (const rows of scanRows(engine, limiter, keyspaceRange(keyspace), ROWS_PER_CALL))
      yield rows.map(([key, stored]) => [rowKeyOf(key), decodeStored(where, key, stored, decodeRow)])
  }
}

// Stores idempotency keys, which make plain HTTP requests safe to retry, as sessions do for the TypeScript client. All
// keys have the same TTL, so the oldest expires first. Expired keys are evicted when new ones are added, and count as
// absent until then.
import { assert } from '../../lib/assert.ts'
import { rowHash } from '../digest.ts'
import type { ResultFilter } from './result-page.ts'
import { encodeIdempotency, idempotencyRow, rowOf } from './rows.ts'
import type { IdempotencyFields, RowWriter } from './rows.ts'
import { KEYS_PER_SLICE } from '../execution/slices.ts'
import type { Steps } from '../execution/slices.ts'

/**
 * The maximum number of expired keys to evict for each new key. It is above one so that expired keys cannot accumulate,
 * and small so that apply stays fast.
 */
const EVICTIONS_PER_KEY = 4

export class IdempotencyTable {
  /** Oldest first, ordered by the log index of first use and then by `ordinal`. */
  readonly #keys = new Map<string, IdempotencyFields>()
  #resultBytes = 0

  get resultBytes(): number {
    return this.#resultBytes
  }

  get size(): number {
    return this.#keys.size
  }

  find(key: string, nowMs: number): IdempotencyFields | undefined {
    const found = this.#keys.get(key)
    return found === undefined || found.expiresAtMs <= nowMs ? undefined : found
  }

  /** Call before storing a key. Evicts that key if it has expired, and a few other expired keys. */
  dropExpired(key: string, nowMs: number, writer: RowWriter): void {
    const same = this.#keys.get(key)
    if (same !== undefined && same.expiresAtMs <= nowMs) this.#drop(key, same, writer)
    let left = EVICTIONS_PER_KEY
    for (const [oldest, fields] of this.#keys) {
      if (fields.expiresAtMs > nowMs || left-- === 0) return
      this.#drop(oldest, fields, writer)
    }
  }

  remember(key: string, fields: IdempotencyFields, writer: RowWriter): void {
    assert(!this.#keys.has(key), `an idempotency key was executed twice, at entry ${fields.index}`)
    this.#keys.set(key, fields)
    this.#resultBytes += fields.result.length
    writer.write(rowOf(idempotencyRow(key)), encodeIdempotency(fields))
  }

  /** Replaces stored results in slices, including those of expired keys. The order of the keys is preserved. */
  *replaceResults(filter: ResultFilter, writer: RowWriter): Steps<void> {
    let searched = 0
    for (const [key, fields] of this.#keys) {
      if (++searched % KEYS_PER_SLICE === 0) yield 'pause'
      const result = filter(fields.result)
      if (result === undefined) continue
      const replaced = { ...fields, result }
      this.#keys.set(key, replaced)
      this.#resultBytes += result.length - fields.result.length
      const row = idempotencyRow(key)
      writer.write(rowOf(row, rowHash(row, encodeIdempotency(fields))), encodeIdempotency(replaced))
    }
  }

  /** Removes all keys, in slices. */
  *clear(writer: RowWriter): Steps<void> {
    let left = KEYS_PER_SLICE
    for (const [key, fields] of this.#keys) {
      if (left-- === 0) {
        yield 'pause'
        left = KEYS_PER_SLICE - 1
      }
      this.#drop(key, fields, writer)
    }
  }

  /** Loads the stored rows, which may be in any order. Called once, when the state is opened. */
  load(rows: readonly (readonly [key: string, fields: IdempotencyFields])[]): void {
    const inOrder = [...rows].sort(([, a], [, b]) => a.index - b.index || a.ordinal - b.ordinal)
    for (const [key, fields] of inOrder) {
      this.#keys.set(key, fields)
      this.#resultBytes += fields.result.length
    }
  }

  #drop(key: string, fields: IdempotencyFields, writer: RowWriter): void {
    this.#keys.delete(key)
    this.#resultBytes -= fields.result.length
    const row = idempotencyRow(key)
    writer.write(rowOf(row, rowHash(row, encodeIdempotency(fields))), undefined)
  }
}

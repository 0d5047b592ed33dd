// The table of idempotency keys, which make plain HTTP requests repeatable, as sessions do for the client. All keys live equally long, so the
// oldest expires first. New keys remove expired ones; an expired key that is still in the table counts as absent.
import { assert } from '../lib/assert.ts'
import { rowShare } from './digest.ts'
import type { ResultFilter } from './result-page.ts'
import { encodeIdempotency, idempotencyRow, rowOf } from './rows.ts'
import type { IdempotencyFields, RowWriter } from './rows.ts'
import { KEYS_PER_SLICE } from './slices.ts'
import type { Steps } from './slices.ts'

/** Expired keys removed for each new key. More than one, so that they do not accumulate; few, so that no entry takes long. */
const DROPPED_AT_ONCE = 4

export class IdempotencyTable {
  /** Oldest first: ordered by the entry of their first use, then by `ordinal`. */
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

  /** Must be called before a key is remembered. Removes this key if it has expired, and a few other expired ones. */
  dropExpired(key: string, nowMs: number, writer: RowWriter): void {
    const same = this.#keys.get(key)
    if (same !== undefined && same.expiresAtMs <= nowMs) this.#drop(key, same, writer)
    let left = DROPPED_AT_ONCE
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

  /** Replaces stored results, also expired ones, in slices. The keys keep their order. */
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
      writer.write(rowOf(row, rowShare(row, encodeIdempotency(fields))), encodeIdempotency(replaced))
    }
  }

  /** Forgets all keys, in slices. */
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

  /** Loads the rows of an opened state, in any order. Called once. */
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
    writer.write(rowOf(row, rowShare(row, encodeIdempotency(fields))), undefined)
  }
}

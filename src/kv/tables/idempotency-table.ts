// Stores idempotency keys, which make plain HTTP requests safe to retry, as sessions do for the TypeScript client. All
// keys have the same TTL, so the oldest expires first. Expired keys are evicted when new ones are added, and count as
// absent until then.
import { assert } from '../../lib/assert.ts'
import type { Hash64 } from '../../lib/hash.ts'
import {
  decodeIdempotency,
  encodeIdempotency,
  idempotencyRow,
  rowOf,
  type IdempotencyFields,
  type RowSource,
  type RowWriter,
} from './rows.ts'
import {
  filterIdempotency,
  fromResident,
  residentPartOf,
  toResident,
  type ResultRow,
  type StoredResult,
} from './stored-results.ts'
import { KEYS_PER_SLICE, type Steps } from '../execution/slices.ts'

/**
 * The maximum number of expired keys to evict for each new key. It is above one so that expired keys cannot accumulate,
 * and small so that apply stays fast.
 */
const EVICTIONS_PER_KEY = 4

interface StoredKey {
  readonly expiresAtMs: number
  /** The resident part of the row (stored-results.ts). */
  readonly resident: string
  readonly resultBytes: number
  /** Whether the result is only in the row. */
  readonly isPartial: boolean
  readonly share: Hash64
}

export class IdempotencyTable {
  /** Oldest first, ordered by the log index of first use and then by `ordinal`. */
  readonly #keys = new Map<string, StoredKey>()
  /** The keys loaded so far, until `endLoading`. */
  #loaded: { key: string; stored: StoredKey; index: number; ordinal: number }[] = []
  #resultBytes = 0

  get resultBytes(): number {
    return this.#resultBytes
  }

  get size(): number {
    return this.#keys.size
  }

  /** The number of keys that have not expired. After a burst, `size` stays high until new keys arrive. */
  countAt(nowMs: number): number {
    let expired = 0
    for (const { expiresAtMs } of this.#keys.values()) {
      if (expiresAtMs > nowMs) break
      expired++
    }
    return this.size - expired
  }

  find(key: string, nowMs: number, rows?: RowSource): { fingerprint: string; result: StoredResult } | undefined {
    const found = this.#keys.get(key)
    if (found === undefined || found.expiresAtMs <= nowMs) return undefined
    const row = idempotencyRow(key)
    const whole = found.isPartial ? rows?.read(row) : undefined
    const { fingerprint, result } = decodeIdempotency(whole ?? fromResident(found.resident))
    return { fingerprint, result: result.length === 0 ? row : result }
  }

  /** Call before storing a key. Evicts that key if it has expired, and a few other expired keys. */
  dropExpired(key: string, nowMs: number, writer: RowWriter): void {
    const same = this.#keys.get(key)
    if (same !== undefined && same.expiresAtMs <= nowMs) this.#drop(key, same, writer)
    let left = EVICTIONS_PER_KEY
    for (const [oldest, stored] of this.#keys) {
      if (stored.expiresAtMs > nowMs || left-- === 0) return
      this.#drop(oldest, stored, writer)
    }
  }

  remember(key: string, fields: IdempotencyFields, writer: RowWriter): void {
    assert(!this.#keys.has(key), `an idempotency key was executed twice, at entry ${fields.index}`)
    this.#write(key, fields, undefined, writer)
  }

  /** All rows, including those of expired keys. Replacing a result preserves the order of the keys. */
  *resultRows(): Generator<ResultRow> {
    for (const [key, stored] of this.#keys) {
      const wanted = stored.isPartial ? idempotencyRow(key) : undefined
      yield {
        wanted,
        sizeBytes: stored.resultBytes,
        replace: (filter, writer) => {
          const before = wanted === undefined ? fromResident(stored.resident) : writer.fetched(wanted)
          const after = filterIdempotency(before, filter)
          if (after !== undefined) this.#write(key, decodeIdempotency(after), stored, writer)
        },
      }
    }
  }

  /** Removes all keys, in slices. */
  *clear(writer: RowWriter): Steps<void> {
    let left = KEYS_PER_SLICE
    for (const [key, stored] of this.#keys) {
      if (left-- === 0) {
        yield 'pause'
        left = KEYS_PER_SLICE - 1
      }
      this.#drop(key, stored, writer)
    }
  }

  /** Loads the resident part of a row of `sizeBytes`. Rows may be loaded in any order. */
  load(key: string, resident: Uint8Array, share: Hash64, sizeBytes: number): void {
    const { expiresAtMs, index, ordinal, result } = decodeIdempotency(resident)
    const resultBytes = result.length + sizeBytes - resident.length
    const stored = { expiresAtMs, resident: toResident(resident), resultBytes, isPartial: result.length === 0, share }
    this.#loaded.push({ key, stored, index, ordinal })
    this.#resultBytes += resultBytes
  }

  endLoading(): void {
    this.#loaded.sort((a, b) => a.index - b.index || a.ordinal - b.ordinal)
    for (const { key, stored } of this.#loaded) this.#keys.set(key, stored)
    this.#loaded = []
  }

  #write(key: string, fields: IdempotencyFields, before: StoredKey | undefined, writer: RowWriter): void {
    const row = rowOf(idempotencyRow(key), before?.share)
    const value = encodeIdempotency(fields)
    const resident = residentPartOf(row.key, value)
    const isPartial = resident !== value
    writer.write(row, value)
    if (isPartial) writer.keep(row.key, value)
    const { expiresAtMs } = fields
    const resultBytes = fields.result.length
    this.#keys.set(key, { expiresAtMs, resident: toResident(resident), resultBytes, isPartial, share: row.share! })
    this.#resultBytes += resultBytes - (before?.resultBytes ?? 0)
  }

  #drop(key: string, stored: StoredKey, writer: RowWriter): void {
    this.#keys.delete(key)
    this.#resultBytes -= stored.resultBytes
    writer.write(rowOf(idempotencyRow(key), stored.share), undefined)
  }
}

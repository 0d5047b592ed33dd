// Holds what a transaction has read of the state before it. The names of its keys may not fit into memory, so ranges
// are read in slices. The first slices are kept, and the others are read again when they are needed.
import type { KeyRange } from '../../api/commands.ts'
import type { KeyEntry } from '../../api/command-results.ts'
import { present } from '../../lib/assert.ts'
import { EMPTY_BYTES, type KeyString } from '../../lib/bytes.ts'
import { KV_LIMITS } from '../limits.ts'
import type { KeyRecord, KvState, RangeRead } from '../types.ts'
import type { KeyCommands } from './key-commands.ts'
import { changeIdOf, type FoundKey, type KeyWriter } from './key-writer.ts'
import { recordBytesOf } from './read-plan.ts'
import { KEPT_NAME_BYTES_MAX, KEYS_PER_SLICE, type Steps } from './slices.ts'

/** Consecutive keys of a range, or the read that returns them. */
export type RangeSlice = FoundKey[] | RangeRead

type Content = Pick<KeyEntry, 'value' | 'contentType' | 'lease'>

export class TxnReads {
  readonly #state: KvState
  readonly #commands: KeyCommands
  readonly #keys: KeyWriter
  /** The loaded records without their names, by `changeIdOf`. */
  readonly #contents = new Map<string, Content>()
  #nameBytes = 0
  #valueBytesLeft: number = KV_LIMITS.txnReadBytesMax

  constructor(state: KvState, commands: KeyCommands) {
    this.#state = state
    this.#commands = commands
    this.#keys = commands.keys
  }

  /** True once names are no longer kept. From then on, reading a slice releases everything that was prefetched. */
  get isLarge(): boolean {
    return this.#nameBytes > KEPT_NAME_BYTES_MAX
  }

  /** True if the values exceed the limit of a transaction. No further records are loaded. */
  get isOverLimit(): boolean {
    return this.#valueBytesLeft < 0
  }

  /**
   * Reads a range for the first time, until it has found `whole.keysMax` keys or read `scannedMax`, which includes the
   * overdue ones. Passes the other keys of each slice to `visit`. Returns the slices, and the number of keys in them.
   */
  *scan(
    whole: RangeRead,
    scannedMax: number,
    visit: (found: readonly FoundKey[]) => Steps<void>,
  ): Steps<{ readonly slices: RangeSlice[]; readonly scanned: number }> {
    const slices: RangeSlice[] = []
    for (let [range, scanned, overdue] = [whole.range, 0, 0]; ;) {
      // The slices grow, because overdue keys may be followed by many more.
      const keysMax = Math.min(whole.keysMax + 2 * overdue - scanned, scannedMax - scanned, KEYS_PER_SLICE)
      const read = { range, reverse: whole.reverse, keysMax }
      const found = yield* this.keysOf(read)
      for (const { key } of found) this.#nameBytes += key.length
      slices.push(this.isLarge ? read : found)
      const live = this.withoutOverdue(found)
      scanned += found.length
      overdue += found.length - live.length
      yield* visit(live)
      if (found.length < keysMax || scanned - overdue >= whole.keysMax || scanned === scannedMax)
        return { slices, scanned }
      range = restAfter(found.at(-1)!.key, read)
      yield 'pause'
    }
  }

  *keysOf(slice: RangeSlice): Steps<FoundKey[]> {
    if (Array.isArray(slice)) return slice
    if (this.isLarge) this.#state.release()
    yield { pointers: [], records: [], ranges: [slice] }
    const found = this.#state.keysOf(slice).map((key) => ({ key, current: this.#state.pointer(key)! }))
    yield* this.#commands.fetchExpiries(found)
    return found
  }

  withoutOverdue(found: readonly FoundKey[]): FoundKey[] {
    return found.filter((one) => !this.#commands.isOverdue(one))
  }

  /** Prefetches single keys, and loads the records of those in `records`. */
  *fetch(pointers: readonly KeyString[], records: readonly KeyString[]): Steps<void> {
    // Record sizes are stored in the pointers, so fetch those first unless the records are certain to fit.
    const fits = records.length * KV_LIMITS.valueBytesMax <= this.#valueBytesLeft
    yield { pointers, records: fits ? records : [], ranges: [] }
    if (fits) for (const key of records) this.#keep(this.#state.latestRecord(key))
    else yield* this.load([...new Set(records)].flatMap((key) => this.#keys.found(key)))
  }

  /** Loads records. Each fetch has those that fit into the rest of the limit, plus one. */
  *load(found: readonly FoundKey[]): Steps<void> {
    const missing = found.filter(({ current }) => !this.#contents.has(changeIdOf(current)))
    for (let at = 0; at < missing.length && !this.isOverLimit;) {
      const records: KeyString[] = []
      for (let bytes = 0; at < missing.length && bytes <= this.#valueBytesLeft; at++) {
        bytes += recordBytesOf(missing[at]!.current)
        records.push(missing[at]!.key)
      }
      yield { pointers: records, records, ranges: [] }
      for (const key of records) this.#keep(this.#state.latestRecord(key))
    }
  }

  /** The content of a key that was loaded, or that the transaction has written. */
  contentOf({ key, current }: FoundKey): Content {
    if (this.#keys.isBuffered(key)) return this.#keys.record(key, current)
    return present(this.#contents.get(changeIdOf(current)), 'a record that a transaction reads')
  }

  entryOf(found: FoundKey, keysOnly: boolean): KeyEntry {
    const { value, contentType, lease } = this.contentOf(found)
    const { createRevision, at, version } = found.current
    const shown = keysOnly ? EMPTY_BYTES : value
    const entry = {
      key: found.key,
      value: shown,
      contentType,
      createRevision,
      modRevision: at.revision,
      version,
      lease,
    }
    const ttlMs = lease === '' ? undefined : this.#commands.remainingMsOf(found)
    return ttlMs === undefined ? entry : { ...entry, ttlMs }
  }

  #keep(record: KeyRecord | undefined): void {
    if (record?.value === undefined) return
    const { value, contentType, lease } = record
    const id = changeIdOf(record)
    if (this.#contents.has(id)) return
    this.#valueBytesLeft -= value.length
    // A value is a view of its stored record, which includes the name.
    this.#contents.set(id, { value: this.isLarge ? new Uint8Array(value) : value, contentType, lease })
  }
}

const restAfter = (key: KeyString, { range: { from, to }, reverse }: RangeRead): KeyRange =>
  reverse ? { from, to: key } : { from: `${key}\0`, to }

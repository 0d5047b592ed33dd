// Verifies an immutable state against its digest by reading every key, its latest record, and every row. This also
// detects corruption that no checksum reveals, such as a flipped bit in a key, which makes the key disappear.
import { DecodeError, type KeyString } from '../../../lib/bytes.ts'
import { HashSum, equalHash, hashToHex, type Hash64 } from '../../../lib/hash.ts'
import { UNIT_BYTES } from '../../../kv/history/retained-versions.ts'
import { timerId } from '../../../kv/tables/timer-rows.ts'
import type { KeyPointer, KeyRecord, KvMeta } from '../../../kv/types.ts'
import type { EngineCallRunner } from '../disk/engine-limiter.ts'
import { scanRows, type Engine, type EngineRow } from '../disk/engine.ts'
import { KEYSPACE, keyspaceRange, recordKey, ROW_KEYSPACES, userKeyOf } from '../format/keys.ts'
import { readRows, type RowDigest } from '../disk/rows.ts'
import { readStoredMeta } from '../disk/stored-state.ts'
import { StateCorruptionError } from '../format/errors.ts'
import { decodePointer, decodeRecord } from '../format/record-codec.ts'

const ROWS_PER_CALL = 256
const RECORD_BYTES_PER_CALL = 2 * 1_048_576
/** The assumed size of a value that was written before cluster version 5, whose pointer has no size. */
const UNSIZED_BYTES = RECORD_BYTES_PER_CALL / 32

/** Computes a live record's contribution to the digest. */
export type RecordDigest = (record: KeyRecord) => Hash64

/** The digest functions, which the state machine defines. */
export interface DigestShares {
  readonly recordDigest: RecordDigest
  readonly rowDigest: RowDigest
}

/** Receives the number of keys that have been verified so far, and the metadata of their state. */
export type VerifyProgress = (keys: number, meta: KvMeta) => void

export interface StateCheckOptions extends DigestShares {
  readonly onProgress?: VerifyProgress | undefined
}

export interface CheckedState extends StateCheckOptions {
  readonly engine: Engine
  /** Runs each engine call. */
  readonly limiter: EngineCallRunner
  /** The location of the state, for use in messages. */
  readonly where: string
}

/** Accumulates the key count and digest of a state's live keys and rows. */
export class LiveSum {
  readonly #sum = new HashSum()
  #keys = 0

  addKey(share: Hash64): void {
    this.#keys++
    this.#sum.add(share)
  }

  addRow(share: Hash64): void {
    this.#sum.add(share)
  }

  /** Throws if the count or digest differs from the metadata. */
  confirm({ liveKeys, digest }: KvMeta): void {
    if (this.#keys === liveKeys && equalHash(this.#sum.value, digest.live)) return
    throw new DecodeError(
      `the state should have ${liveKeys} keys with digest ${hashToHex(digest.live)}, ` +
        `but has ${this.#keys} keys with digest ${hashToHex(this.#sum.value)}`,
    )
  }
}

/** Throws if the state does not match its metadata. */
export async function checkState(state: CheckedState, meta: KvMeta): Promise<void> {
  const { engine, limiter, where, rowDigest } = state
  const live = new LiveSum()
  let checked = 0
  for await (const rows of scanRows(engine, limiter, keyspaceRange(KEYSPACE.pointers), ROWS_PER_CALL)) {
    for (const keys of portionsOf(rows)) {
      const shares = await sharesOf(state, keys)
      for (const share of shares) live.addKey(share)
      state.onProgress?.((checked += shares.length), meta)
    }
  }
  for await (const rows of readRows(engine, limiter, where, ROW_KEYSPACES))
    for (const [key, value] of rows) live.addRow(rowDigest(key, value))
  live.confirm(meta)
}

/** Checks a state against the metadata that it stores, and reports a mismatch as corruption. */
export async function checkStoredState(state: CheckedState): Promise<void> {
  const { engine, limiter, where } = state
  try {
    await checkState(state, (await limiter.run(() => readStoredMeta(engine, where))).meta)
  } catch (error) {
    throw error instanceof DecodeError ? new StateCorruptionError(where, error.message, error) : error
  }
}

interface CheckedKey {
  readonly key: KeyString
  readonly pointer: KeyPointer
}

/** Decodes pointers, in groups whose records are small enough to be read together. */
function* portionsOf(rows: readonly EngineRow[]): Generator<readonly CheckedKey[]> {
  const keys: CheckedKey[] = []
  let bytes = 0
  for (const [name, stored] of rows) {
    const pointer = decodePointer(name, stored)
    keys.push({ key: userKeyOf(name), pointer })
    if (!pointer.isTombstone) bytes += pointer.weight === undefined ? UNSIZED_BYTES : pointer.weight * UNIT_BYTES
    if (bytes < RECORD_BYTES_PER_CALL) continue
    yield keys.splice(0)
    bytes = 0
  }
  if (keys.length > 0) yield keys
}

/** Verifies the pointers against their records, and returns the digest contributions of the live keys. */
async function sharesOf(
  { engine, limiter, recordDigest }: CheckedState,
  keys: readonly CheckedKey[],
): Promise<readonly Hash64[]> {
  const recordKeys = keys.map(({ pointer }) => recordKey(pointer.at))
  const stored = await limiter.run(() => engine.getMany(recordKeys))
  const shares: Hash64[] = []
  for (const [index, { key, pointer }] of keys.entries()) {
    const found = stored[index]
    if (found === undefined) throw new DecodeError('the record of the latest change of a key is missing')
    const record = decodeRecord(recordKeys[index]!, found)
    if (record.key !== key || (record.value === undefined) !== pointer.isTombstone)
      throw new DecodeError('a pointer and its record contradict each other')
    if (pointer.isTombstone) continue
    if (pointer.timer !== undefined && timerId(pointer.timer) !== record.lease)
      throw new DecodeError('the timer in a pointer is not the lease of its record')
    const share = recordDigest(record)
    if (!equalHash(share, pointer.digest)) throw new DecodeError('a record does not match the digest in its pointer')
    shares.push(share)
  }
  return shares
}

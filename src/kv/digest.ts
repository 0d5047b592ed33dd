// The digest detects diverging replicas. It consists of two sums of hashes, modulo 2^64: `live` covers the existing
// keys and rows, and `history` covers every change ever made. The hash of a record depends only on its logical fields,
// not on how or where it is stored.
import { Hasher64, HashSum, ZERO_HASH, type Hash64 } from '../lib/hash.ts'
import type { KeyChange, Digest, KeyPointer, KeyRecord, RowKey } from './types.ts'

/** Increment this whenever a hash is computed differently. Digests of different versions are not comparable. */
export const DIGEST_VERSION = 3

export const ZERO_DIGEST: Digest = { live: ZERO_HASH, history: ZERO_HASH }

/** Domain separators, which keep a record and a row from ever having the same hash input. */
const RECORD_TAG = 0x72
const ROW_TAG = 0x6c
const RETAINED_TAG = 0x70

/** A record's contribution to both sums. A deletion hashes differently from an empty value. */
export function recordHash(record: KeyRecord): Hash64 {
  const hasher = new Hasher64(DIGEST_VERSION).number(RECORD_TAG).latin1(record.key)
  if (record.value === undefined) hasher.number(0)
  else hasher.number(1).bytes(record.value)
  hasher
    .latin1(record.contentType)
    .number(record.createRevision)
    .number(record.at.revision)
    .number(record.at.sub)
    .number(record.version)
    .latin1(record.lease)
  const { origin, retentionStep } = record
  if (origin !== undefined) {
    hasher.number(origin.atMs)
    for (const text of [origin.account, origin.client, origin.note]) hashText(hasher, text)
  }
  // If two nodes retain different versions of a key, this makes their digests differ at the key's next change.
  if (retentionStep !== undefined) {
    hasher.number(RETAINED_TAG + (retentionStep.keepsReplaced ? 1 : 0))
    for (const { revision, sub } of retentionStep.left) hasher.number(revision).number(sub)
  }
  return hasher.finish()
}

function hashText(hasher: Hasher64, text: string): void {
  if (text === '') hasher.number(0)
  else hasher.bytes(Buffer.from(text, 'utf8'))
}

/** A row's contribution to `live`. Rows (leases, sessions, locks and so on) do not count towards `history`. */
export const rowHash = (key: RowKey, value: Uint8Array): Hash64 =>
  new Hasher64(DIGEST_VERSION).number(ROW_TAG).latin1(key).bytes(value).finish()

/** Accumulates the digest while an entry is applied. */
export class RunningDigest {
  readonly #live: HashSum
  readonly #history: HashSum

  constructor({ live, history }: Digest) {
    this.#live = new HashSum(live)
    this.#history = new HashSum(history)
  }

  /** `share` is the hash of the change's record. `replaced` is the key's previous pointer. */
  add(change: KeyChange, share: Hash64, replaced: KeyPointer | undefined): void {
    // The digest in a tombstone's pointer is zero, so `live` needs no special case.
    if (replaced !== undefined) this.#live.subtract(replaced.digest)
    this.#live.add(change.pointer.digest)
    this.#history.add(share)
  }

  /** Returns the new digest. `rows` is the net change to `live` from the entry's row changes. */
  finish(rows: Hash64): Digest {
    this.#live.add(rows)
    return { live: this.#live.value, history: this.#history.value }
  }
}

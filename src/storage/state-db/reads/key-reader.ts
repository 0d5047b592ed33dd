// Reads keys from the cache, then the write-behind table, then the disk. A disk read first marks the current position
// in the table (see `WriteBehindTable.mark`). Its result is used and cached only if no commit has written the same key
// since the mark.
import type { KeyString } from '../../../lib/bytes.ts'
import { asError } from '../../../lib/errors.ts'
import type { KeyPointer, KeyRecord } from '../../../kv/types.ts'
import type { Cache, KeyBytes } from '../cache/cache.ts'
import { checkRecord, corruptionAt, decodeStored } from '../format/decode-stored.ts'
import { pointerKey, recordKey } from '../format/keys.ts'
import type { PointReader } from '../disk/point-reader.ts'
import { decodePointer, decodeRecord } from '../format/record-codec.ts'
import { isSameChange, isFullyLoaded, type KnownKey } from '../format/known-key.ts'
import { payloadAt, payloadEnd } from '../format/stored-value.ts'
import type { WriteBehindTable } from '../table/table.ts'

export interface KeyReaderOptions {
  readonly points: PointReader
  readonly table: WriteBehindTable
  readonly cache: Cache
  /** The location of the state, for use in messages. */
  readonly where: string
  /** Called after a disk read, which may have released generations of the table. */
  readonly onReadEnded: () => void
}

export class KeyReader {
  readonly #options: KeyReaderOptions

  constructor(options: KeyReaderOptions) {
    this.#options = options
  }

  /**
   * Returns the last committed state of a key if it is in memory. If `mark` is given, the search includes changes that
   * have been written to disk since the mark was taken.
   */
  known(key: KeyString, wantsRecord: boolean, mark?: number): KnownKey | undefined {
    const { table, cache } = this.#options
    const cached = cache.get(key, wantsRecord)
    if (cached === undefined) return table.find(key, mark)
    if (!wantsRecord || isFullyLoaded(cached)) return cached
    // A full cache keeps few records. Records that are not yet on disk are in the table.
    return { pointer: cached.pointer, record: table.recordAt(cached.pointer!.at) }
  }

  isInMemory(key: KeyString): boolean {
    const known = this.known(key, true)
    return known !== undefined && isFullyLoaded(known)
  }

  /**
   * Looks up the keys' pointers, as of some point during the call. If `wantsRecords` is set, records that are in memory
   * are included.
   */
  async lookUp(keys: readonly KeyString[], wantsRecords = false): Promise<readonly KnownKey[]> {
    const known = keys.map((key) => this.known(key, wantsRecords))
    const missing = keys.filter((_key, index) => known[index] === undefined)
    if (missing.length === 0) return known as readonly KnownKey[]
    const loaded = await this.#load(missing, wantsRecords)
    let next = 0
    return known.map((found) => found ?? loaded[next++]!)
  }

  async pointers(keys: readonly KeyString[]): Promise<readonly (KeyPointer | undefined)[]> {
    if (keys.length === 0) return []
    return (await this.lookUp(keys)).map(({ pointer }) => pointer)
  }

  /** Returns pointers and latest records. */
  async whole(keys: readonly KeyString[]): Promise<readonly KnownKey[]> {
    if (keys.length === 0) return []
    const known = await this.lookUp(keys, true)
    return await Promise.all(known.map((found, nth) => this.#withRecord(keys[nth]!, found)))
  }

  /**
   * Reads the latest record. Calls back synchronously if it is in memory. Otherwise the pointer is usually cached, so
   * one disk read is enough.
   */
  read(key: KeyString, done: (outcome: KeyRecord | Error | undefined) => void): void {
    const known = this.known(key, true)
    if (known !== undefined && isFullyLoaded(known)) return done(known.record)
    if (known === undefined) return void this.#readInSteps(key, done)
    const pointer = known.pointer!
    const engineKey = recordKey(pointer.at)
    this.#options.points.get(engineKey, (stored) => {
      if (stored instanceof Error) return done(stored)
      // Either history removal deleted the record in the meantime, or the state is corrupt.
      if (stored === undefined) return void this.#readInSteps(key, done)
      done(outcomeOf(() => this.#attach(key, pointer, this.decodeRecord(engineKey, stored), stored).record))
    })
  }

  async #readInSteps(key: KeyString, done: (outcome: KeyRecord | Error | undefined) => void): Promise<void> {
    done(await this.whole([key]).then(([known]) => known!.record, asError))
  }

  /** Loads the record from disk unless it is already in memory. */
  async #withRecord(key: KeyString, known: KnownKey): Promise<KnownKey> {
    for (let found = known; ;) {
      if (isFullyLoaded(found)) return found
      const pointer = found.pointer!
      const engineKey = recordKey(pointer.at)
      const [stored] = await this.#options.points.getMany([engineKey])
      if (stored !== undefined) return this.#attach(key, pointer, this.decodeRecord(engineKey, stored), stored)
      found = await this.#reload(key, pointer)
    }
  }

  decodeRecord(key: Buffer, stored: Buffer): KeyRecord {
    return decodeStored(this.#options.where, key, stored, decodeRecord)
  }

  async #load(keys: readonly KeyString[], wantsRecords: boolean): Promise<readonly KnownKey[]> {
    const { points, table, cache, where } = this.#options
    const mark = table.mark()
    try {
      const engineKeys = keys.map(pointerKey)
      const stored = await points.getMany(engineKeys)
      return keys.map((key, index) => {
        const newer = this.known(key, wantsRecords, mark)
        if (newer !== undefined) return newer
        const found = stored[index]
        const pointer = found === undefined ? undefined : decodeStored(where, engineKeys[index]!, found, decodePointer)
        cache.set(key, found && pointerBytes(found))
        return { pointer, record: undefined }
      })
    } finally {
      table.release(mark)
      this.#options.onReadEnded()
    }
  }

  #attach(key: KeyString, pointer: KeyPointer, record: KeyRecord, stored: Buffer): KnownKey {
    checkRecord(this.#options.where, key, pointer.at, record)
    this.#options.cache.attach(key, pointer.at, stored)
    return { pointer, record }
  }

  /**
   * Reloads a key whose record was not found. If history removal deleted the record, the pointer must have changed.
   * Otherwise the state is corrupt.
   */
  async #reload(key: KeyString, pointer: KeyPointer): Promise<KnownKey> {
    const [again] = await this.#load([key], true)
    if (again?.pointer !== undefined && isSameChange(again.pointer.at, pointer.at)) {
      throw corruptionAt(
        this.#options.where,
        recordKey(pointer.at),
        'the record of the latest change of a key is missing',
      )
    }
    return again!
  }
}

function outcomeOf<T>(call: () => T): T | Error {
  try {
    return call()
  } catch (error) {
    return asError(error)
  }
}

export const pointerBytes = (stored: Buffer): KeyBytes => ({
  bytes: stored,
  pointerAt: payloadAt(0),
  pointerEnd: payloadEnd(stored.length),
  recordAt: 0,
  recordEnd: 0,
})

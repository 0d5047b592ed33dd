// Receives a snapshot into a new, unused state and verifies it: frame and value checksums, key order, row counts, each
// key's record, and the digest. If the streaming check does not match, the state is read back, which gives a definite
// result and identifies the fault.
import { ByteWriter, DecodeError, type ByteReader } from '../../../lib/bytes.ts'
import { asError } from '../../../lib/errors.ts'
import type { KvMeta } from '../../../kv/types.ts'
import type { ReceivedSnapshot, SnapshotSink } from '../../../node/ports.ts'
import type { SnapshotMeta } from '../../../raft/types.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import type { Engine, EngineBatch, EngineStore } from '../disk/engine.ts'
import { SnapshotStreamError } from '../format/errors.ts'
import { KEYSPACE, META_KEY, ROW_KEYSPACES, isRecordKey, isRevisionBefore, rowKeyOf } from '../format/keys.ts'
import { purgeItemOf, PurgeListWriter } from '../disk/purge-list.ts'
import { decodePointer, decodeRecord } from '../format/record-codec.ts'
import { writeFencedIndex } from '../disk/fence-migration.ts'
import { decodeRow, type RowDigest } from '../disk/rows.ts'
import {
  FRAME_KIND,
  SnapshotFrameReader,
  STREAMED_KEYSPACES,
  compareTrailers,
  decodeHeader,
  decodeTrailer,
  type SnapshotFrame,
  type SnapshotHeader,
  type SnapshotTrailer,
} from './snapshot-format.ts'
import { LiveSum, checkState, type RecordDigest } from './state-check.ts'
import { openValue } from '../format/stored-value.ts'
import { readTrustedMeta } from '../disk/stored-state.ts'
import { StreamCheck } from './stream-check.ts'
import { NO_BATCH_MARKERS, addBatchMarker, type BatchRecords } from '../disk/batch-markers.ts'

const NO_KEY: Buffer = Buffer.alloc(0)

/**
 * The size of each write batch. Every batch is synced, because syncing a later batch does not make earlier ones
 * durable.
 */
const BATCH_BYTES = 4 * 1024 * 1024

export interface ReceiverOptions {
  readonly store: EngineStore
  readonly number: number
  readonly limiter: EngineLimiter
  readonly recordDigest: RecordDigest
  readonly rowDigest: RowDigest
}

/** A verified, durable and closed state. */
export class ReceivedState implements ReceivedSnapshot {
  readonly meta: SnapshotMeta
  readonly number: number
  readonly #store: EngineStore

  constructor(store: EngineStore, number: number, meta: SnapshotMeta) {
    this.#store = store
    this.number = number
    this.meta = meta
  }

  async discard(): Promise<void> {
    await this.#store.remove(this.number)
  }
}

export class StateReceiver implements SnapshotSink {
  readonly #options: ReceiverOptions
  readonly #engine: Engine
  readonly #frames = new SnapshotFrameReader()
  readonly #writer = new ByteWriter()
  #header: SnapshotHeader | undefined
  #trailer: SnapshotTrailer | undefined
  readonly #counts = { pointers: 0, records: 0, rows: 0, metas: 0 }
  /** Position in {@link STREAMED_KEYSPACES}. */
  #keyspace = 0
  #lastKey: Buffer = NO_KEY
  readonly #purgeLists = new PurgeListWriter()
  #batch: EngineBatch
  #batchBytes = 0
  #batchRecords: BatchRecords | undefined
  /** The write of the previous batch, which overlaps with filling the next one. */
  #writing: Promise<void> = Promise.resolve()
  readonly #streamCheck = new StreamCheck()
  readonly #live = new LiveSum()
  #batchMarkers = NO_BATCH_MARKERS
  #status: 'receiving' | 'finished' | 'aborted' = 'receiving'
  #busy: Promise<unknown> = Promise.resolve()

  constructor(options: ReceiverOptions, engine: Engine) {
    this.#options = options
    this.#engine = engine
    this.#batch = engine.batch()
  }

  get isOver(): boolean {
    return this.#status !== 'receiving'
  }

  async write(chunk: Uint8Array): Promise<void> {
    await this.#exclusively(async () => {
      for (const frame of this.#frames.push(chunk)) {
        this.#accept(frame)
        if (this.#batchBytes >= BATCH_BYTES) await this.#writeBatch()
      }
    })
  }

  async finish(): Promise<ReceivedSnapshot> {
    const { store, number } = this.#options
    try {
      return await this.#exclusively(async () => {
        const { meta, configuration } = this.#checkComplete()
        writeFencedIndex(this.#batch, this.#writer, meta.index)
        await this.#writeBatch()
        await this.#writing
        await this.#verify(meta)
        await this.#engine.close()
        await store.sync(number)
        this.#status = 'finished'
        const { term, index } = meta
        return new ReceivedState(store, number, { term, index, confState: configuration.confState })
      })
    } catch (error) {
      await this.abort()
      throw error
    }
  }

  async abort(): Promise<void> {
    if (this.#status !== 'receiving') return
    this.#status = 'aborted'
    await Promise.allSettled([this.#busy])
    await Promise.allSettled([this.#writing])
    await this.#engine.close()
    await this.#options.store.remove(this.#options.number)
  }

  async #exclusively<T>(work: () => Promise<T>): Promise<T> {
    if (this.#status !== 'receiving') throw new SnapshotStreamError(`this receiver is already ${this.#status}`)
    const running = work()
    this.#busy = running
    try {
      return await running
    } catch (error) {
      throw error instanceof DecodeError ? new SnapshotStreamError(error.message, { cause: error }) : asError(error)
    }
  }

  #accept({ kind, payload }: SnapshotFrame): void {
    if (this.#trailer !== undefined) throw new SnapshotStreamError('the stream continues after its trailer')
    if ((kind === FRAME_KIND.header) !== (this.#header === undefined)) {
      throw new SnapshotStreamError('the header of the stream is missing or repeated')
    }
    if (kind === FRAME_KIND.header) this.#header = decodeHeader(payload)
    else if (kind === FRAME_KIND.trailer) this.#trailer = decodeTrailer(payload)
    else this.#acceptRows(payload)
  }

  #acceptRows(payload: ByteReader): void {
    while (payload.remaining > 0) {
      const keyLength = payload.varint()
      const storedLength = payload.varint()
      const key = payload.bytes(keyLength)
      const stored = payload.bytes(storedLength)
      this.#acceptOrder(key)
      if (isRecordKey(key)) this.#acceptRecord(key, stored)
      else this.#acceptValue(key, stored)
      this.#batch.put(key, stored)
      this.#batchBytes += key.length + stored.length
    }
  }

  #acceptRecord(key: Buffer, stored: Buffer): void {
    const record = decodeRecord(key, stored)
    const { at, predecessor } = record
    if (predecessor !== undefined && !isRevisionBefore(predecessor, at))
      throw new SnapshotStreamError('the predecessor of a record does not precede it')
    this.#streamCheck.addRecord(record, this.#options.recordDigest)
    this.#purgeLists.add(purgeItemOf(record))
    this.#batchRecords = { last: at, bytes: (this.#batchRecords?.bytes ?? 0) + key.length + stored.length }
  }

  /** Metadata values are checked only for a known key and a valid envelope. */
  #acceptValue(key: Buffer, stored: Buffer): void {
    if (key[0] === KEYSPACE.pointers) {
      const pointer = decodePointer(key, stored)
      this.#streamCheck.addPointer(key, pointer)
      if (!pointer.isTombstone) this.#live.addKey(pointer.digest)
    } else if (ROW_KEYSPACES.includes(key[0]!)) {
      this.#live.addRow(this.#options.rowDigest(rowKeyOf(key), decodeRow(key, stored)))
    } else if (!Object.values(META_KEY).some((known) => known.equals(key))) {
      throw new SnapshotStreamError(`unknown metadata ${key.toString('latin1').slice(0, 64)}`)
    } else openValue(key, stored)
  }

  #acceptOrder(key: Buffer): void {
    while (STREAMED_KEYSPACES[this.#keyspace]?.[0] !== key[0]) {
      this.#keyspace++
      this.#lastKey = NO_KEY
      if (this.#keyspace >= STREAMED_KEYSPACES.length)
        throw new SnapshotStreamError(`keyspace ${key[0]} is unknown or out of order`)
    }
    if (Buffer.compare(this.#lastKey, key) >= 0) throw new SnapshotStreamError('keys are not in ascending order')
    this.#lastKey = key
    this.#counts[STREAMED_KEYSPACES[this.#keyspace]![1]]++
  }

  /** Starts writing the current batch. Resolves when the previous batch has been written. */
  async #writeBatch(): Promise<void> {
    await this.#writing
    const batch = this.#batch
    for (const [key, list] of this.#purgeLists.take()) batch.put(key, list)
    this.#batchMarkers = addBatchMarker(batch, this.#writer, this.#batchMarkers, this.#batchRecords)
    this.#batchRecords = undefined
    this.#batch = this.#engine.batch()
    this.#batchBytes = 0
    this.#writing = this.#options.limiter.run(() => batch.write())
    // The next `#writeBatch` or `finish` reports a failure.
    this.#writing.catch(() => {})
  }

  #checkComplete(): SnapshotHeader {
    this.#frames.end()
    const header = this.#header
    if (header === undefined || this.#trailer === undefined) {
      throw new SnapshotStreamError('the stream ends before its trailer')
    }
    const received = { ...this.#counts, live: header.meta.digest.live }
    const difference = compareTrailers(this.#trailer, received)
    if (difference !== undefined) throw new SnapshotStreamError(difference)
    return header
  }

  /** Reads the metadata back with the checks used for opening, and verifies the digest. */
  async #verify(meta: KvMeta): Promise<void> {
    const { store, number, limiter } = this.#options
    const stored = await readTrustedMeta(this.#engine, limiter, store.describe(number))
    if (stored.meta.index !== meta.index || stored.meta.term !== meta.term) {
      throw new SnapshotStreamError(
        `the header is at entry ${meta.index}, but the state is at entry ${stored.meta.index}`,
      )
    }
    if (this.#streamCheck.hasMatched) this.#live.confirm(stored.meta)
    else await checkState({ ...this.#options, engine: this.#engine, where: store.describe(number) }, stored.meta)
  }
}

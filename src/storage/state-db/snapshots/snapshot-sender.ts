// Streams a snapshot from a copy of the state's databases as of a completed batch. Later writes do not affect it, and
// its index comes from the copy's metadata. Value checksums and the digest are verified, so that corruption never
// reaches a peer or a backup. Purged values are omitted even if the copy still contains them.
//
// Chunks are read on demand. While the store is busy, the sender pauses after each chunk, because client requests take
// priority over a lagging follower. Otherwise it reads one chunk ahead.
import { afterPrefix } from '../../../api/ranges.ts'
import { ByteWriter, DecodeError } from '../../../lib/bytes.ts'
import { PURGE_ROW_PREFIX, PurgeIndex } from '../../../kv/history/purges.ts'
import type { KvMeta } from '../../../kv/types.ts'
import type { MemberInfo, StateSnapshot } from '../../../node/ports.ts'
import type { SnapshotMeta } from '../../../raft/types.ts'
import { BackgroundThrottle } from '../../background-throttle.ts'
import { ForegroundActivity } from '../disk/foreground-activity.ts'
import { keyAfter, scanRows, type EngineRow } from '../disk/engine.ts'
import { decodeStored } from '../format/decode-stored.ts'
import { withoutPurgedValue } from '../format/erased-record.ts'
import { StateClosedError, StateCorruptionError } from '../format/errors.ts'
import { KEYSPACE, ROW_KEYSPACES, describeKey, keyspaceRange, rowKeyBytes, rowKeyOf } from '../format/keys.ts'
import { decodePointer } from '../format/record-codec.ts'
import { decodeRow } from '../disk/rows.ts'
import {
  FRAME_BYTES,
  FRAME_KIND,
  STREAMED_KEYSPACES,
  encodeFrame,
  encodeHeader,
  encodeTrailer,
} from './snapshot-format.ts'
import { openValue } from '../format/stored-value.ts'
import { Scrub } from './scrub.ts'
import type { CopiedState, SnapshotSource } from './snapshot-source.ts'
import { LiveSum } from './state-check.ts'
import { readStoredMeta, type StoredMeta } from '../disk/stored-state.ts'

/**
 * The number of rows per engine call, which also determines the size of the receiver's chunks. Doubling it would save
 * calls but use 70 MiB more memory.
 */
const ROWS_PER_CALL = 512
const PAUSE_FACTOR = 2
/** Caps the pause, which after a stalled disk read could otherwise exceed the transfer timeout. */
const PAUSE_MS_MAX = 1_000

/** The open snapshots of one state. */
export class OpenSnapshots {
  readonly #source: SnapshotSource
  readonly #open = new Set<StateSnapshot>()

  readonly #scrub: Scrub

  constructor(source: SnapshotSource) {
    this.#source = source
    this.#scrub = new Scrub(source)
  }

  scrub(): Promise<void> {
    return this.#scrub.run()
  }

  /** Makes a scrub in progress release its copy of the state and start again. */
  restartScrub(): void {
    this.#scrub.restart()
  }

  async open(): Promise<StateSnapshot> {
    const copy = await this.#source.copy()
    try {
      const stored = await this.#source.run(() => readStoredMeta(copy.engine, copy.where))
      const purges = await readPurges(copy, this.#source.run)
      const snapshot = new StreamedSnapshot(
        this.#source,
        copy,
        { ...stored, purges },
        () => void this.#open.delete(snapshot),
      )
      this.#open.add(snapshot)
      return snapshot
    } catch (error) {
      await copy.dispose()
      throw error
    }
  }

  async close(): Promise<void> {
    await this.#scrub.stop()
    for (const snapshot of this.#open) await snapshot.close()
  }
}

type CopyContent = StoredMeta & { readonly purges: PurgeIndex }

async function readPurges({ engine, where }: CopiedState, run: SnapshotSource['run']): Promise<PurgeIndex> {
  const purges = new PurgeIndex()
  const range = { gte: rowKeyBytes(PURGE_ROW_PREFIX), lt: rowKeyBytes(afterPrefix(PURGE_ROW_PREFIX)!) }
  await run(async () => {
    for await (const rows of scanRows(engine, { run: (call) => call() }, range, ROWS_PER_CALL))
      for (const [key, stored] of rows) purges.addRow(rowKeyOf(key), decodeStored(where, key, stored, decodeRow))
  })
  return purges
}

class StreamedSnapshot implements StateSnapshot {
  readonly meta: SnapshotMeta
  readonly #source: SnapshotSource
  readonly #copy: CopiedState
  readonly #onClosed: () => void
  readonly #stored: CopyContent
  readonly #throttle: BackgroundThrottle
  readonly #foreground: ForegroundActivity
  #closing: Promise<void> | undefined
  /** The read in progress, which must finish before the copy is closed. */
  #reading: Promise<unknown> | undefined

  constructor(source: SnapshotSource, copy: CopiedState, stored: CopyContent, onClosed: () => void) {
    this.#source = source
    this.#onClosed = onClosed
    this.#copy = copy
    this.#stored = stored
    this.#throttle = new BackgroundThrottle(source.clock, PAUSE_FACTOR)
    this.#foreground = new ForegroundActivity(source.clock, source.operationCount)
    const { term, index } = stored.meta
    this.meta = { term, index, confState: stored.configuration.confState }
  }

  get state(): KvMeta {
    return this.#stored.meta
  }

  get members(): readonly MemberInfo[] {
    return this.#stored.configuration.members
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    const { meta, configuration, purges } = this.#stored
    let number = 0
    yield encodeFrame(FRAME_KIND.header, number++, encodeHeader({ meta, configuration }))
    const trailer = { pointers: 0, records: 0, rows: 0, metas: 0, live: meta.digest.live }
    const live = new LiveSum()
    const writer = new ByteWriter(FRAME_BYTES)
    for (const [prefix, counted] of STREAMED_KEYSPACES) {
      for await (const rows of this.#pieces(prefix, live)) {
        trailer[counted] += rows.length
        for (const payload of packRows(rows, writer, purges)) yield encodeFrame(FRAME_KIND.rows, number++, payload)
      }
    }
    await this.#confirm(live)
    yield encodeFrame(FRAME_KIND.trailer, number++, encodeTrailer(trailer))
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await Promise.allSettled([this.#reading])
    await this.#copy.dispose()
    this.#onClosed()
  }

  /** Reads and verifies the rows of one keyspace. */
  async *#pieces(prefix: number, live: LiveSum): AsyncGenerator<readonly EngineRow[]> {
    const { clock } = this.#source
    const { gte, lt } = keyspaceRange(prefix)
    let next: Promise<readonly EngineRow[]> | undefined
    for (let from = gte; ;) {
      const isBusy = this.#foreground.isActive()
      const startedMs = clock.now()
      const rows = await (next ?? this.#read(from, lt))
      const last = rows.at(-1)
      if (last === undefined) return
      from = keyAfter(last[0])
      next = isBusy ? undefined : this.#read(from, lt)
      await this.#verify(rows, live)
      const tookMs = clock.now() - startedMs
      yield rows
      if (isBusy) await this.#throttle.pauseAfter(tookMs, 0, PAUSE_MS_MAX)
    }
  }

  #read(gte: Buffer, lt: Buffer): Promise<readonly EngineRow[]> {
    if (this.#closing !== undefined) throw new StateClosedError()
    const reading = this.#source.run(() => this.#copy.engine.rows({ gte, lt }, ROWS_PER_CALL))
    // If the receiver disconnects, nothing awaits the read-ahead.
    reading.catch(() => {})
    this.#reading = reading
    return reading
  }

  /** Verifies the rows and adds them to the digest. If a row is corrupt, the store is marked as failed. */
  async #verify(rows: readonly EngineRow[], live: LiveSum): Promise<void> {
    for (const [key, stored] of rows) {
      try {
        this.#add(key, stored, live)
      } catch (error) {
        await this.#source.run(() => Promise.reject(this.#asCorruption(error, `${describeKey(key)}: `)))
      }
    }
  }

  #add(key: Buffer, stored: Buffer, live: LiveSum): void {
    if (key[0] === KEYSPACE.pointers) {
      const { isTombstone, digest } = decodePointer(key, stored)
      if (!isTombstone) live.addKey(digest)
    } else if (ROW_KEYSPACES.includes(key[0]!))
      live.addRow(this.#source.rowDigest(rowKeyOf(key), decodeRow(key, stored)))
    else openValue(key, stored)
  }

  /** Checks the digest, which is the only way to detect a missing key. */
  async #confirm(live: LiveSum): Promise<void> {
    try {
      live.confirm(this.#stored.meta)
    } catch (error) {
      await this.#source.run(() => Promise.reject(this.#asCorruption(error)))
    }
  }

  #asCorruption(error: unknown, location = ''): unknown {
    if (!(error instanceof DecodeError)) return error
    return new StateCorruptionError(this.#copy.where, location + error.message, error)
  }
}

/** Packs rows into payloads of about {@link FRAME_BYTES}. Each payload is valid until the next one is requested. */
function* packRows(rows: readonly EngineRow[], writer: ByteWriter, purges: PurgeIndex): Generator<Uint8Array> {
  writer.reset()
  for (const [key, read] of rows) {
    const stored = withoutPurgedValue(purges, key, read)
    writer.varint(key.length).varint(stored.length).bytes(key).bytes(stored)
    if (writer.length < FRAME_BYTES) continue
    yield writer.finish()
    writer.reset()
  }
  if (writer.length > 0) yield writer.finish()
}

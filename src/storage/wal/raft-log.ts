// The on-disk Raft log, which implements RaftStorage (see README.md and FORMAT.md). Each append is one frame and one
// durable write. Any failure is permanent, because it leaves the disk content unknown.
import { assert, present } from '../../lib/assert.ts'
import { asError } from '../../lib/errors.ts'
import type { Logger, LogWrite, RaftStorage, RecoveredLog } from '../../node/ports.ts'
import type { EntryId, HardState, LogIndex, LogSlice, SnapshotMeta } from '../../raft/index.ts'
import { LogFailedError } from '../errors.ts'
import { FRAME_FORMAT, FRAME_HEADER_BYTES, paddedFrameBytes, sealFrame, type Epoch } from './frame.ts'
import { readEntries, type ReadRange } from './log-reader.ts'
import type { FrameLocation, LogPositions } from './log-positions.ts'
import { checkCompaction, planWrite } from './plan-write.ts'
import { recordBytesMax, RecordWriter, segmentStartBytesMax, type LogRecord } from './records.ts'
import type { ReadyFile, Segment, SegmentFiles } from './segment-files.ts'
import type { VoteFile } from './vote-file.ts'

/** The largest write buffer that is reused. Larger buffers are released after the append. */
const KEPT_BUFFER_BYTES_MAX = 4 * 1024 * 1024

export interface RaftLogParts {
  readonly positions: LogPositions
  /** The segments in order, or none for a new log. The next frame goes to the last segment. */
  readonly segments: Segment[]
  readonly files: SegmentFiles
  readonly voteFile: VoteFile
  readonly hardState: HardState
  readonly lastWriteNumber: number
  readonly chain: number
  readonly logger: Logger
  readonly newEpoch: () => Epoch
}

const changesMembers = (record: LogRecord): boolean =>
  record.kind === 'entries' && record.entries.some(({ kind }) => kind === 'configuration')

/** The destination of the next frame. A new segment's start frame is part of the same write. */
interface Placement {
  readonly segment: Segment
  readonly isNew: boolean
  /** File offset of the write. */
  readonly position: number
}

export type LogEnd = Pick<HardState, 'term' | 'votedFor'> & { readonly last: EntryId }

export class DiskRaftLog implements RaftStorage {
  #recovered: RecoveredLog | undefined
  readonly #positions: LogPositions
  readonly #segments: Segment[]
  readonly #files: SegmentFiles
  readonly #voteFile: VoteFile
  readonly #logger: Logger
  readonly #newEpoch: () => Epoch
  #hardState: HardState
  #writeNumber: number
  #chain: number
  /** A new segment until its first write has succeeded. */
  #unlisted: Segment | undefined
  #buffer = Buffer.alloc(64 * 1024)
  /** A requested compaction, which becomes durable with the next append. */
  #compaction: SnapshotMeta | undefined
  #outstanding: Promise<void> | undefined
  /** An internal write made by an erasure. Appends wait for it. */
  #ownWrite: Promise<void> | undefined
  /** Forces the next write to start a new segment. */
  #mustRotate = false
  #reads = 0
  #readsDone: (() => void) | undefined
  #failure: LogFailedError | undefined
  #isClosed = false

  constructor(parts: RaftLogParts) {
    this.#positions = parts.positions
    this.#segments = parts.segments
    this.#files = parts.files
    this.#voteFile = parts.voteFile
    this.#hardState = parts.hardState
    this.#writeNumber = parts.lastWriteNumber
    this.#chain = parts.chain
    this.#logger = parts.logger
    this.#newEpoch = parts.newEpoch
  }

  get recovered(): RecoveredLog {
    return present(this.#recovered, 'the recovered log')
  }

  set recovered(recovered: RecoveredLog) {
    this.#recovered = recovered
  }

  releaseRecovered(): void {
    this.#recovered = undefined
  }

  get firstIndex(): LogIndex {
    return (this.#compaction ?? this.#positions.base).index + 1
  }

  get end(): LogEnd {
    const [{ last }, { term, votedFor }] = [this.#positions, this.#hardState]
    return { last: { index: last.index, term: last.term }, term, votedFor }
  }

  get sizeBytes(): number {
    let bytes = 0
    for (const segment of this.#segments) bytes += segment.usedBytes
    return bytes
  }

  append(write: LogWrite): Promise<void> {
    assert(!this.#isClosed, 'append to a closed log')
    assert(this.#outstanding === undefined, 'append while another one is outstanding')
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    const written = this.#ownWrite?.then(() => this.#start(write)) ?? this.#start(write)
    if (written === undefined) return Promise.resolve()
    this.#outstanding = written
    // This reaction is the first, so the caller can append again in its own.
    written.then(this.#onAppended, this.#onAppended)
    return written
  }

  readonly #onAppended = (): void => {
    this.#outstanding = undefined
  }

  async beginErasure(): Promise<LogIndex> {
    this.#assertUsable()
    this.#files.reusedFrom = Infinity
    await this.#files.discardSpares(this.#segments.at(-1)!.sequence + 1)
    await this.#writeOwn(() => {
      this.#mustRotate = true
      this.#files.reusedFrom = this.#segments.at(-1)!.sequence + 1
    })
    return this.#positions.last.index
  }

  async finishErasure(): Promise<boolean> {
    if (this.#compaction !== undefined) await this.#writeOwn(() => {})
    this.#assertUsable()
    this.#recycle()
    if (this.#segments[0]!.sequence < this.#files.reusedFrom) return false
    await this.#files.syncRemovals()
    return true
  }

  async read(range: ReadRange): Promise<LogSlice | undefined> {
    assert(!this.#isClosed, 'read from a closed log')
    if (this.#failure !== undefined) throw this.#failure
    if (range.first < this.firstIndex) return undefined
    this.#reads++
    try {
      return await readEntries(this.#positions, range)
    } catch (error) {
      throw this.fail(asError(error))
    } finally {
      this.#reads--
      this.#readsDone?.()
    }
  }

  compactTo(marker: SnapshotMeta): void {
    assert(!this.#isClosed, 'compaction of a closed log')
    if (this.#failure !== undefined) return
    const compaction = checkCompaction(this.#positions, marker)
    if (compaction !== undefined && compaction.index >= this.firstIndex) this.#compaction = compaction
  }

  /** Stores the first failure; all later calls reject with it. */
  fail(error: Error): LogFailedError {
    if (this.#failure === undefined) {
      this.#failure = error instanceof LogFailedError ? error : new LogFailedError(error)
      this.#logger.error({ error: error.message }, 'the Raft log has failed')
    }
    return this.#failure
  }

  /** Prepares the next segment in advance, so that the first rotation does not wait for it. */
  prepareNextSegment(): void {
    this.#files.prepareNext(this.#segments.at(-1)!.sequence + 1)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await Promise.allSettled([this.#outstanding, this.#ownWrite]) // Failures are reported to their callers.
    if (this.#reads > 0) {
      await new Promise<void>((resolve) => {
        this.#readsDone = () => {
          if (this.#reads === 0) resolve()
        }
      })
    }
    await this.#files.close()
    await this.#voteFile.close()
    await this.#unlisted?.handle.close()
    for (const segment of this.#segments) await segment.handle.close()
  }

  #assertUsable(): void {
    if (this.#isClosed) throw new Error('the log is closed')
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Starts a write. Returns undefined if there is nothing to write. */
  #start(write: LogWrite): Promise<void> | undefined {
    const records = planWrite(this.#positions, write, this.#compaction)
    if (records.length === 0) return undefined
    this.#compaction = undefined
    return this.#write(records).catch(this.#onWriteFailed)
  }

  /** Between appends, calls `prepare` and rewrites the hard state together with any requested compaction. */
  async #writeOwn(prepare: () => void): Promise<void> {
    const write = async (after: Promise<void> | undefined): Promise<void> => {
      await after
      this.#assertUsable()
      prepare()
      await this.#start({ hardState: this.#hardState, entries: [], snapshot: undefined })
    }
    assert(this.#ownWrite === undefined, 'two erasures of the log are running concurrently')
    this.#ownWrite = write(this.#outstanding).finally(() => (this.#ownWrite = undefined))
    await this.#ownWrite
  }

  readonly #onWriteFailed = (error: unknown): never => {
    throw this.fail(asError(error))
  }

  /** Writes one frame durably, then the vote file if term or vote changed. The append resolves after both. */
  async #write(records: readonly LogRecord[]): Promise<void> {
    let bodyBytesMax = 0
    for (const record of records) bodyBytesMax += recordBytesMax(record)
    const frameBytes = paddedFrameBytes(bodyBytesMax)
    // Avoid an await if the segment has space, so that the write starts before this iteration of the Ready loop sends
    // its messages.
    const { segment, isNew, position } = this.#currentSegment(frameBytes) ?? (await this.#nextSegment(frameBytes))

    const target = this.#bufferOf(frameBytes + (isNew ? this.#startBytesMax() : 0))
    const startBytes = isNew ? this.#encodeStart(target, segment) : 0
    const writer = new RecordWriter(target, startBytes + FRAME_HEADER_BYTES)
    for (const record of records) writer.record(record)
    const bodyBytes = writer.offset - startBytes - FRAME_HEADER_BYTES
    const writeNumber = this.#writeNumber + 1
    const chain = isNew ? target.readUInt32LE(28) : this.#chain
    const offset = position + startBytes
    const format = records.some(changesMembers) ? FRAME_FORMAT.reconfiguring : FRAME_FORMAT.plain
    const { epoch } = segment
    const frame = { kind: 'write' as const, writeNumber, bodyBytes, chain, epoch, segmentOffset: offset, format }
    const bodyChecksum = sealFrame(target, startBytes, frame)
    const endBytes = startBytes + paddedFrameBytes(bodyBytes)
    if (isNew) this.#unlisted = segment
    await segment.handle.write(target.subarray(0, endBytes), position)
    this.#unlisted = undefined

    if (isNew) this.#segments.push(segment)
    segment.usedBytes = position + endBytes
    this.#writeNumber = writeNumber
    this.#chain = bodyChecksum
    const { term, votedFor } = this.#hardState
    this.#take(records, { segment, offset, bodyBytes, bodyChecksum, chain })
    if (term !== this.#hardState.term || votedFor !== this.#hardState.votedFor)
      await this.#voteFile.write(this.#hardState)
    if (isNew) this.#files.prepareNext(segment.sequence + 1)
    this.#recycle()
  }

  /** Applies durable records to the state in memory. */
  #take(records: readonly LogRecord[], frame: FrameLocation): void {
    for (const record of records) {
      switch (record.kind) {
        case 'hard-state':
          this.#hardState = record.hardState
          break
        case 'entries':
          this.#positions.append(record.entries, frame)
          break
        case 'compaction':
          this.#positions.compactTo(record.marker)
          break
        case 'restart':
          this.#positions.restart(record.marker, record.keepsSuffix)
          this.#compaction = undefined // Any pending compaction referred to the old log.
          break
      }
    }
  }

  /** Returns undefined if the frame needs a new segment. */
  #currentSegment(frameBytes: number): Placement | undefined {
    const current = this.#segments.at(-1)
    if (current === undefined || this.#mustRotate || current.usedBytes + frameBytes > current.sizeBytes)
      return undefined
    return { segment: current, isNew: false, position: current.usedBytes }
  }

  async #nextSegment(frameBytes: number): Promise<Placement> {
    const current = this.#segments.at(-1)
    const sequence = (current?.sequence ?? 0) + 1
    this.#mustRotate = false
    const file: ReadyFile = await this.#files.take(sequence, frameBytes + this.#startBytesMax())
    const epoch = current?.nextEpoch ?? this.#newEpoch()
    const segment: Segment = { ...file, sequence, epoch, nextEpoch: this.#newEpoch(), usedBytes: 0, readers: 0 }
    return { segment, isNew: true, position: 0 }
  }

  #startBytesMax(): number {
    return paddedFrameBytes(segmentStartBytesMax(this.#positions.marker))
  }

  /**
   * Encodes a segment's start frame and returns its length on disk. The frame has the number of the write that follows
   * it.
   */
  #encodeStart(target: Buffer, segment: Segment): number {
    const writer = new RecordWriter(target, FRAME_HEADER_BYTES)
    writer.segmentStart({
      sequence: segment.sequence,
      nextEpoch: segment.nextEpoch,
      chain: this.#chain,
      hardState: this.#hardState,
      marker: this.#positions.marker,
      last: this.#positions.last,
    })
    const bodyBytes = writer.offset - FRAME_HEADER_BYTES
    const { epoch } = segment
    const writeNumber = this.#writeNumber + 1
    const location = { epoch, segmentOffset: 0, format: FRAME_FORMAT.plain }
    sealFrame(target, 0, { kind: 'segment', writeNumber, bodyBytes, chain: 0, ...location })
    return paddedFrameBytes(bodyBytes)
  }

  #bufferOf(bytes: number): Buffer {
    if (bytes <= this.#buffer.length) return this.#buffer
    const buffer = Buffer.alloc(Math.ceil(bytes / (64 * 1024)) * 64 * 1024)
    if (buffer.length <= KEPT_BUFFER_BYTES_MAX) this.#buffer = buffer
    return buffer
  }

  /**
   * Recycles the oldest segments that have no needed entries and no readers. This is safe because a later segment holds
   * the durable marker.
   */
  #recycle(): void {
    const needed = this.#positions.extents[0]?.frame?.segment ?? this.#segments.at(-1)
    while (this.#segments[0] !== needed && this.#segments[0]!.readers === 0) {
      this.#files.recycle(this.#segments.shift()!)
    }
  }
}

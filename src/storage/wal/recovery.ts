// Recovers the log: finds the live segments, replays their frames, and determines where the log ends. A bad frame is
// either a torn last write, which was never acknowledged, or corruption of an acknowledged write. A write starts only
// after the previous one is durable, so a bad frame followed by any later write is corruption.
//
// After a failed or interrupted sync, Linux keeps the data in the page cache and marks it clean, so a read may return
// data that is not on disk. Recovery therefore rewrites the last write durably before relying on it. All earlier writes
// were durable before it started.
import { DecodeError } from '../../lib/bytes.ts'
import { messageOf } from '../../lib/errors.ts'
import type { HardState } from '../../raft/index.ts'
import { CorruptionError, DataDirectoryError } from '../errors.ts'
import type { FileHandle, FileSystem } from '../file-system.ts'
import {
  describeFormat,
  paddedFrameBytes,
  readFrameBody,
  readFrameHeader,
  resemblesHeader,
  SECTOR_BYTES,
  type Epoch,
  type FrameHeader,
} from './frame.ts'
import { LogPositions, type FrameLocation } from './log-positions.ts'
import { readRecords, readSegmentStart, type LogRecord, type SegmentStart } from './records.ts'
import { usualPathOf, type Segment } from './segment-files.ts'

/** A torn write at the end of the log, which recovery removed. */
export interface TornTail {
  readonly file: string
  readonly offset: number
  readonly writeNumber: number
}

export interface RecoveredFiles {
  /** The segments in order. The next frame goes to the last one. Empty for a new log. */
  readonly segments: Segment[]
  readonly spares: { readonly path: string; readonly sizeBytes: number }[]
  readonly positions: LogPositions
  readonly hardState: HardState
  readonly lastWriteNumber: number
  /** The body checksum of the last frame. */
  readonly chain: number
  readonly tornTail: TornTail | undefined
}

/** A copy of the verified bytes at the end of the log. Reading the file again might return different data. */
interface LastWrite {
  readonly handle: FileHandle
  readonly offset: number
  readonly bytes: Buffer
}

/** A file that begins with an intact start frame. */
interface Candidate {
  readonly path: string
  readonly sizeBytes: number
  readonly header: FrameHeader
  readonly start: SegmentStart
}

export const INITIAL_HARD_STATE: HardState = { term: 0, votedFor: undefined, commitIndex: 0 }

/**
 * The maximum size of a start frame, which is enough for the largest configuration. A start frame usually fits into one
 * sector.
 */
const START_BYTES_MAX = 64 * 1024

/** The page size of the page cache. A failed write of the last frame may have corrupted the whole page on disk. */
const PAGE_BYTES = 4096

export async function recoverSegments(fileSystem: FileSystem, directory: string): Promise<RecoveredFiles> {
  const replay = new Replay(fileSystem)
  try {
    return await replay.run(directory)
  } catch (error) {
    await replay.abandon()
    throw error
  }
}

class Replay {
  readonly #fileSystem: FileSystem
  readonly #positions = new LogPositions()
  readonly #segments: Segment[] = []
  readonly #handles: FileHandle[] = []
  #hardState = INITIAL_HARD_STATE
  #writeNumber = 0
  #chain = 0
  #tornTail: TornTail | undefined
  #lastWrite: LastWrite | undefined
  #memory: Buffer = Buffer.alloc(0)

  constructor(fileSystem: FileSystem) {
    this.#fileSystem = fileSystem
  }

  async run(directory: string): Promise<RecoveredFiles> {
    const paths = (await this.#fileSystem.readDirectory(directory)).map((name) => `${directory}/${name}`)
    const candidates: Candidate[] = []
    for (const path of paths) {
      const candidate = await this.#examine(path)
      if (candidate !== undefined) candidates.push(candidate)
    }
    const live = liveCandidates(candidates)
    for (const [at, candidate] of live.entries()) await this.#replaySegment(candidate, live[at + 1])
    const others = paths.filter((path) => !live.some((candidate) => candidate.path === path))
    await this.#examineOthers(others)
    this.#checkNoneMissing(directory, others)
    if (this.#lastWrite !== undefined) await this.#lastWrite.handle.write(this.#lastWrite.bytes, this.#lastWrite.offset)
    if (this.#tornTail !== undefined) await this.#cut(this.#tornTail)
    return {
      segments: this.#segments,
      spares: await this.#makeSpares(others),
      positions: this.#positions,
      hardState: this.#hardState,
      lastWriteNumber: this.#writeNumber,
      chain: this.#chain,
      tornTail: this.#tornTail,
    }
  }

  /** Throws if the oldest segment refers to needed entries in an earlier segment. */
  #checkNoneMissing(directory: string, others: readonly string[]): void {
    const missing = this.#positions.missing()
    if (missing === undefined) return
    const sequence = this.#segments[0]!.sequence - 1
    const file = usualPathOf(directory, sequence)
    const lost = `it or earlier segments contained the entries ${missing.first} to ${missing.last}`
    throw others.includes(file)
      ? new CorruptionError({ file, offset: 0 }, `the start of segment ${sequence} cannot be read, and ${lost}`)
      : new CorruptionError({ file, offset: undefined }, `segment ${sequence} of the log is missing, and ${lost}`)
  }

  async abandon(): Promise<void> {
    for (const handle of this.#handles) await handle.close()
  }

  /**
   * Reads a file's first frame. A file without an intact start frame is a spare, or its start frame was torn or lost.
   */
  async #examine(path: string): Promise<Candidate | undefined> {
    const handle = await this.#fileSystem.open(path, { mode: 'read', isDurable: false })
    try {
      const sizeBytes = await handle.sizeBytes()
      const beginning = Buffer.alloc(Math.min(sizeBytes, START_BYTES_MAX))
      await handle.read(beginning, 0)
      const reading = readFrameHeader(beginning, 0)
      if (reading.kind === 'unknown-format') throw unknownFormat(path, 0, reading.format)
      if (reading.kind === 'none' || reading.header.kind !== 'segment') return undefined
      const body = readFrameBody(beginning, 0, reading.header, 0)
      if (body === undefined) return undefined
      return { path, sizeBytes, header: reading.header, start: decoded(path, 0, () => readSegmentStart(body)) }
    } finally {
      await handle.close()
    }
  }

  async #replaySegment(candidate: Candidate, next: Candidate | undefined): Promise<void> {
    const { path, header, start } = candidate
    if (this.#segments.length === 0) {
      this.#positions.begin(start.marker, start.last)
      this.#writeNumber = header.writeNumber - 1
    }
    this.#hardState = start.hardState
    this.#chain = header.bodyChecksum
    const handle = await this.#fileSystem.open(path, { mode: 'update', isDurable: true })
    this.#handles.push(handle)
    const segment: Segment = {
      path,
      handle,
      sizeBytes: candidate.sizeBytes,
      sequence: start.sequence,
      epoch: header.epoch,
      nextEpoch: start.nextEpoch,
      usedBytes: paddedFrameBytes(header.bodyBytes),
      readers: 0,
    }
    this.#segments.push(segment)
    const content = this.#bufferOf(candidate.sizeBytes)
    await handle.read(content, 0)
    let lastOffset = 0
    for (let offset = segment.usedBytes; this.#replayFrame(segment, content); offset = segment.usedBytes)
      lastOffset = offset
    this.#checkEnd(segment, content, next)
    // A segment's start frame and the frame after it are one write.
    const isFirstWrite = this.#writeNumber <= header.writeNumber
    const from = isFirstWrite ? 0 : lastOffset - (lastOffset % PAGE_BYTES)
    if (next === undefined)
      this.#lastWrite = { handle, offset: from, bytes: Buffer.from(content.subarray(from, segment.usedBytes)) }
  }

  /** Replays the segment's next frame. Returns false if there is none. */
  #replayFrame(segment: Segment, content: Buffer): boolean {
    const offset = segment.usedBytes
    const reading = readFrameHeader(content, offset)
    if (reading.kind === 'unknown-format' && reading.epoch === segment.epoch) {
      throw unknownFormat(segment.path, offset, reading.format)
    }
    if (reading.kind !== 'valid' || reading.header.epoch !== segment.epoch) return false
    const { header } = reading
    if (header.kind !== 'write' || header.writeNumber !== this.#writeNumber + 1) return false
    const body = readFrameBody(content, offset, header, this.#chain)
    if (body === undefined) return false
    const { bodyBytes, bodyChecksum } = header
    const frame: FrameLocation = { segment, offset, bodyBytes, bodyChecksum, chain: this.#chain }
    decoded(segment.path, offset, () => {
      for (const record of readRecords(body)) this.#replayRecord(record, frame)
    })
    this.#chain = header.bodyChecksum
    this.#writeNumber = header.writeNumber
    segment.usedBytes = offset + paddedFrameBytes(header.bodyBytes)
    return true
  }

  #replayRecord(record: LogRecord, frame: FrameLocation): void {
    switch (record.kind) {
      case 'hard-state':
        this.#hardState = record.hardState
        return
      case 'entries':
        return this.#positions.append(record.entries, frame)
      case 'compaction':
        return this.#positions.compactTo(record.marker)
      case 'restart':
        return this.#positions.restart(record.marker, record.keepsSuffix)
    }
  }

  /** Called after the last valid frame of a segment. Throws if a durable frame was lost, and detects a torn tail. */
  #checkEnd(segment: Segment, content: Buffer, next: Candidate | undefined): void {
    const expected = this.#writeNumber + 1
    const highest = highestWrite(content, segment.usedBytes, segment.epoch)
    if (highest > expected) throw corruptWriteError(segment, expected, `write ${highest} follows in the same file`)
    if (next === undefined) {
      if (resemblesHeader(content, segment.usedBytes, { epoch: segment.epoch, writeNumber: expected })) {
        this.#tornTail = { file: segment.path, offset: segment.usedBytes, writeNumber: expected }
      }
      return
    }
    if (next.header.epoch !== segment.nextEpoch) {
      throw new CorruptionError({ file: next.path, offset: 0 }, `it does not continue ${segment.path}`)
    }
    if (next.header.writeNumber !== expected || next.start.chain !== this.#chain) {
      throw corruptWriteError(segment, expected, `${next.path} continues after write ${next.header.writeNumber - 1}`)
    }
  }

  /** Looks for a new segment whose start frame was lost. Its frames carry the epoch that the last segment announced. */
  async #examineOthers(paths: readonly string[]): Promise<void> {
    const last = this.#segments.at(-1)
    if (last === undefined) return
    const expected = this.#writeNumber + 1
    for (const path of paths) {
      const highest = await this.#highestWriteIn(path, last.nextEpoch)
      if (highest > expected) {
        throw new CorruptionError(
          { file: path, offset: 0 },
          `the start of the segment was durable but is damaged: write ${highest} follows it`,
        )
      }
      if (highest === expected) this.#tornTail = { file: path, offset: 0, writeNumber: expected }
    }
  }

  async #highestWriteIn(path: string, epoch: Epoch): Promise<number> {
    const handle = await this.#fileSystem.open(path, { mode: 'read', isDurable: false })
    try {
      const content = this.#bufferOf(await handle.sizeBytes())
      await handle.read(content, 0)
      return highestWrite(content, 0, epoch)
    } finally {
      await handle.close()
    }
  }

  /**
   * Returns a shared buffer that holds one file at a time. The next call overwrites it, so callers must not retain it.
   */
  #bufferOf(bytes: number): Buffer {
    if (this.#memory.length < bytes) this.#memory = Buffer.allocUnsafeSlow(bytes)
    return this.#memory.subarray(0, bytes)
  }

  /** Zeroes the header of a torn write, so that no later write can accidentally complete it. */
  async #cut(tail: TornTail): Promise<void> {
    const handle = await this.#fileSystem.open(tail.file, { mode: 'update', isDurable: true })
    try {
      await handle.write(Buffer.alloc(SECTOR_BYTES), tail.offset)
    } finally {
      await handle.close()
    }
  }

  /**
   * Turns files that are not live segments into spares by zeroing their first sector, so that it cannot be mistaken for
   * a start frame. The sector is written even if it already reads as zeros, because those zeros may exist only in the
   * page cache.
   */
  async #makeSpares(paths: readonly string[]): Promise<{ path: string; sizeBytes: number }[]> {
    const spares: { path: string; sizeBytes: number }[] = []
    for (const path of paths) {
      const handle = await this.#fileSystem.open(path, { mode: 'update', isDurable: false })
      try {
        await handle.write(Buffer.alloc(SECTOR_BYTES), 0)
        await handle.sync() // Also makes the file length durable, in case its creator crashed first.
        spares.push({ path, sizeBytes: await handle.sizeBytes() })
      } finally {
        await handle.close()
      }
    }
    return spares
  }
}

/**
 * Returns the contiguous run of segments that ends with the newest one. Replay later checks that the run contains all
 * needed entries.
 */
function liveCandidates(candidates: readonly Candidate[]): Candidate[] {
  const sorted = [...candidates].sort((a, b) => a.start.sequence - b.start.sequence)
  let begin = Math.max(0, sorted.length - 1)
  for (; begin > 0; begin--) {
    const [before, after] = [sorted[begin - 1]!, sorted[begin]!]
    if (before.start.sequence === after.start.sequence) {
      throw new CorruptionError(
        { file: after.path, offset: 0 },
        `this file and ${before.path} both claim to be segment ${after.start.sequence}`,
      )
    }
    if (before.start.sequence !== after.start.sequence - 1) break
  }
  return sorted.slice(begin)
}

/**
 * Returns the highest write number of any intact frame header with this epoch at or after `from`, or 0 if there is
 * none.
 */
function highestWrite(content: Buffer, from: number, epoch: Epoch): number {
  let highest = 0
  for (let at = from; at < content.length; at += SECTOR_BYTES) {
    const reading = readFrameHeader(content, at)
    if (reading.kind !== 'valid' || reading.header.epoch !== epoch) continue
    highest = Math.max(highest, reading.header.writeNumber)
  }
  return highest
}

const corruptWriteError = (segment: Segment, writeNumber: number, evidence: string): CorruptionError =>
  new CorruptionError(
    { file: segment.path, offset: segment.usedBytes },
    `write ${writeNumber} was durable but is missing or damaged: ${evidence}`,
  )

const unknownFormat = (path: string, offset: number, format: number): DataDirectoryError =>
  new DataDirectoryError('NEWER_FORMAT', `the frame at offset ${offset} of ${path} has ${describeFormat(format)}`)

/**
 * Runs `decode` and reports any error as corruption. The checksum is valid at this point, so the invalid content was
 * written by faulty software or by another program.
 */
function decoded<T>(file: string, offset: number, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    const message = messageOf(error)
    const what = error instanceof DecodeError ? 'its content is invalid' : 'its content contradicts the log before it'
    throw new CorruptionError({ file, offset }, `${what} (${message})`)
  }
}

// Encodes frame bodies (FORMAT.md): the records of one write in the order in which they take effect, and the start
// frame of a segment. Decoding validates every byte. Decoded entry data is a view of the frame.
import { unreachable } from '../../lib/assert.ts'
import { DecodeError, ByteReader, varintLength, writeVarint } from '../../lib/bytes.ts'
import type { ConfState, LogEntry, EntryId, EntryKind, HardState, NodeId, SnapshotMeta } from '../../raft/index.ts'
import type { Epoch } from './frame.ts'

export type LogRecord =
  | { readonly kind: 'hard-state'; readonly hardState: HardState }
  | { readonly kind: 'entries'; readonly entries: readonly LogEntry[] }
  /** Drops entries up to the marker. */
  | { readonly kind: 'compaction'; readonly marker: SnapshotMeta }
  /** The log restarts from the marker. `keepsSuffix` records whether the entries after it were kept. */
  | { readonly kind: 'restart'; readonly marker: SnapshotMeta; readonly keepsSuffix: boolean }

/** The first frame of a segment. It holds everything that recovery needs to start here without earlier segments. */
export interface SegmentStart {
  readonly sequence: number
  /**
   * The epoch of the next segment. Frames with this epoch prove that the segment existed, even if its start frame is
   * lost.
   */
  readonly nextEpoch: Epoch
  /** The body checksum of the last frame in the previous segment; 0 in the first one. */
  readonly chain: number
  readonly hardState: HardState
  readonly marker: SnapshotMeta | undefined
  /** The last entry of the log. If the log has no entries, this is the marker, or term 0 and index 0 for a new log. */
  readonly last: EntryId
}

const TAGS = { 'hard-state': 1, entries: 2, compaction: 3, restart: 4 } as const
const ENTRY_KINDS: readonly EntryKind[] = ['normal', 'no-op', 'configuration']

/** Writes into a preallocated buffer of sufficient size, so that entry data is copied only once. */
export class RecordWriter {
  readonly #target: Buffer
  #at: number

  constructor(target: Buffer, at: number) {
    this.#target = target
    this.#at = at
  }

  get offset(): number {
    return this.#at
  }

  record(record: LogRecord): void {
    this.#byte(TAGS[record.kind])
    switch (record.kind) {
      case 'hard-state':
        return this.#hardState(record.hardState)
      case 'entries':
        return this.#entries(record.entries)
      case 'compaction':
        return this.#marker(record.marker)
      case 'restart':
        this.#byte(record.keepsSuffix ? 1 : 0)
        return this.#marker(record.marker)
    }
  }

  segmentStart(start: SegmentStart): void {
    this.#varint(start.sequence)
    this.#hex(start.nextEpoch)
    this.#at = this.#target.writeUInt32LE(start.chain, this.#at)
    this.#hardState(start.hardState)
    this.#byte(start.marker === undefined ? 0 : 1)
    if (start.marker !== undefined) this.#marker(start.marker)
    this.#varint(start.last.term)
    this.#varint(start.last.index)
  }

  #hardState(hardState: HardState): void {
    this.#varint(hardState.term)
    this.#byte(hardState.votedFor === undefined ? 0 : 1)
    if (hardState.votedFor !== undefined) this.#hex(hardState.votedFor)
    this.#varint(hardState.commitIndex)
  }

  /** Indexes are contiguous, so only the first is written. */
  #entries(entries: readonly LogEntry[]): void {
    this.#varint(entries[0]!.index)
    this.#varint(entries.length)
    for (const entry of entries) {
      this.#varint(entry.term)
      this.#byte(ENTRY_KINDS.indexOf(entry.kind))
      this.#varint(entry.data.length)
      this.#target.set(entry.data, this.#at)
      this.#at += entry.data.length
    }
  }

  #marker(marker: SnapshotMeta): void {
    this.#varint(marker.term)
    this.#varint(marker.index)
    const { voters, votersOutgoing, learners, learnersNext, autoLeave } = marker.confState
    for (const ids of [voters, votersOutgoing, learners, learnersNext]) {
      this.#varint(ids.length)
      for (const id of ids) this.#hex(id)
    }
    this.#byte(autoLeave ? 1 : 0)
  }

  #byte(value: number): void {
    this.#target[this.#at++] = value
  }

  /** Writes a node id or an epoch, given as 16 hex digits. */
  #hex(id: string): void {
    this.#at += this.#target.write(id, this.#at, 8, 'hex')
  }

  #varint(value: number): void {
    this.#at = writeVarint(this.#target, this.#at, value)
  }
}

const HARD_STATE_BYTES_MAX = 8 + 1 + 8 + 8

/**
 * Returns an upper bound on the bytes that {@link RecordWriter.record} writes. The size of each entry is computed
 * exactly.
 */
export function recordBytesMax(record: LogRecord): number {
  switch (record.kind) {
    case 'hard-state':
      return 1 + HARD_STATE_BYTES_MAX
    case 'entries': {
      let bytes = 1 + 8 + 8
      for (const { term, data } of record.entries) {
        bytes += varintLength(term) + 1 + varintLength(data.length) + data.length
      }
      return bytes
    }
    case 'compaction':
      return 1 + markerBytesMax(record.marker)
    case 'restart':
      return 2 + markerBytesMax(record.marker)
    default:
      return unreachable(record)
  }
}

export const segmentStartBytesMax = (marker: SnapshotMeta | undefined): number =>
  8 + 8 + 4 + HARD_STATE_BYTES_MAX + 1 + (marker === undefined ? 0 : markerBytesMax(marker)) + 16

function markerBytesMax({ confState }: SnapshotMeta): number {
  const { voters, votersOutgoing, learners, learnersNext } = confState
  return 16 + 4 * 8 + 1 + 8 * (voters.length + votersOutgoing.length + learners.length + learnersNext.length)
}

/** Decodes all records of a write. Throws {@link DecodeError} for anything that the writer could not have produced. */
export function readRecords(body: Uint8Array): LogRecord[] {
  const reader = new ByteReader(body)
  const records: LogRecord[] = []
  while (reader.remaining > 0) records.push(readRecord(reader))
  return records
}

function readRecord(reader: ByteReader): LogRecord {
  const tag = reader.uint8()
  switch (tag) {
    case TAGS['hard-state']:
      return { kind: 'hard-state', hardState: readHardState(reader) }
    case TAGS.entries:
      return { kind: 'entries', entries: readEntries(reader) }
    case TAGS.compaction:
      return { kind: 'compaction', marker: readMarker(reader) }
    case TAGS.restart: {
      const keepsSuffix = readFlag(reader)
      return { kind: 'restart', keepsSuffix, marker: readMarker(reader) }
    }
    default:
      throw new DecodeError(`an unknown record with tag ${tag}`)
  }
}

export function readSegmentStart(body: Uint8Array): SegmentStart {
  const reader = new ByteReader(body)
  const start = {
    sequence: reader.varint(),
    nextEpoch: reader.bytes(8).toString('hex'),
    chain: reader.uint32(),
    hardState: readHardState(reader),
    marker: readFlag(reader) ? readMarker(reader) : undefined,
    last: { term: reader.varint(), index: reader.varint() },
  }
  reader.end()
  return start
}

function readHardState(reader: ByteReader): HardState {
  const term = reader.varint()
  const votedFor = readFlag(reader) ? reader.bytes(8).toString('hex') : undefined
  return { term, votedFor, commitIndex: reader.varint() }
}

function readEntries(reader: ByteReader): LogEntry[] {
  const first = reader.varint()
  const count = reader.varint()
  if (first < 1 || count < 1) throw new DecodeError(`${count} entries from index ${first}`)
  const entries: LogEntry[] = []
  for (let index = first; index < first + count; index++) {
    const term = reader.varint()
    const kind = ENTRY_KINDS[reader.uint8()]
    if (kind === undefined) throw new DecodeError(`entry ${index} is of an unknown kind`)
    entries.push({ index, term, kind, data: reader.bytes(reader.varint()) })
  }
  return entries
}

function readMarker(reader: ByteReader): SnapshotMeta {
  const term = reader.varint()
  const index = reader.varint()
  const confState: ConfState = {
    voters: readIds(reader),
    votersOutgoing: readIds(reader),
    learners: readIds(reader),
    learnersNext: readIds(reader),
    autoLeave: readFlag(reader),
  }
  return { term, index, confState }
}

function readIds(reader: ByteReader): NodeId[] {
  const count = reader.varint()
  const ids: NodeId[] = []
  for (let i = 0; i < count; i++) ids.push(reader.bytes(8).toString('hex'))
  return ids
}

function readFlag(reader: ByteReader): boolean {
  const flag = reader.uint8()
  if (flag > 1) throw new DecodeError(`a flag has the value ${flag}`)
  return flag === 1
}

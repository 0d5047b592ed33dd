// Stores a second copy of term and vote, because a node that forgets its vote could vote twice in a term (Raft thesis,
// §3.4). The file has two slots that are written alternately, so a torn write leaves the other intact. It does not
// contain the commit index.
import { crc32 } from '../../lib/checksum.ts'
import type { NodeId, Term } from '../../raft/index.ts'
import { CorruptionError, DataDirectoryError } from '../errors.ts'
import { createFilled, directoryOf, readWholeFile, type FileHandle, type FileSystem } from '../file-system.ts'

/** "QVOT" as it appears in a hex dump. */
const MAGIC = 0x544f5651
const FORMAT = 1
const SLOT_BYTES = 48
/** The slots are on separate pages, so that one corrupt page cannot affect both. */
const SLOT_DISTANCE = 4096
const FILE_BYTES = 2 * SLOT_DISTANCE
const SECTOR_BYTES = 512

export interface Vote {
  readonly term: Term
  readonly votedFor: NodeId | undefined
}

interface VoteSlot extends Vote {
  readonly sequence: number
}

type SlotReading = VoteSlot | 'blank' | 'damaged'

export class VoteFile {
  readonly #handle: FileHandle
  #sequence: number
  /** The latest vote in the file; undefined if no slot is intact. */
  readonly recovered: Vote | undefined
  /** True if neither slot has ever been written. */
  readonly isBlank: boolean

  private constructor(handle: FileHandle, slots: readonly SlotReading[]) {
    const intact = slots.filter((slot): slot is VoteSlot => typeof slot === 'object')
    this.#handle = handle
    this.#sequence = Math.max(0, ...intact.map((slot) => slot.sequence))
    this.recovered = intact.length === 0 ? undefined : intact.reduce((a, b) => laterVote(handle.path, a, b))
    this.isBlank = slots.every((slot) => slot === 'blank')
  }

  /** Opens the file, or creates it. */
  static async open(fileSystem: FileSystem, path: string): Promise<VoteFile> {
    let bytes = await readWholeFile(fileSystem, path)
    if (bytes === undefined) {
      await createFilled(fileSystem, path, FILE_BYTES)
      bytes = Buffer.alloc(FILE_BYTES)
    }
    await fileSystem.syncDirectory(directoryOf(path))
    const slots = [readSlot(path, bytes, 0), readSlot(path, bytes, 1)]
    const handle = await fileSystem.open(path, { mode: 'update', isDurable: true })
    try {
      const file = new VoteFile(handle, slots)
      await file.#rewrite(bytes)
      return file
    } catch (error) {
      await handle.close()
      throw error
    }
  }

  /**
   * Rewrites the latest slot, which may have been read from the page cache without being on disk. Writing in place is
   * safe, because the other slot is not touched.
   */
  async #rewrite(bytes: Buffer): Promise<void> {
    const at = (this.#sequence % 2) * SLOT_DISTANCE
    if (this.#sequence > 0) await this.#handle.write(bytes.subarray(at, at + SECTOR_BYTES), at)
  }

  /** Writes the vote to the older slot, and resolves when it is durable. */
  async write(vote: Vote): Promise<void> {
    this.#sequence++
    const bytes = Buffer.alloc(SECTOR_BYTES)
    writeSlot(bytes, { ...vote, sequence: this.#sequence })
    await this.#handle.write(bytes, (this.#sequence % 2) * SLOT_DISTANCE)
  }

  close(): Promise<void> {
    return this.#handle.close()
  }
}

/**
 * Returns the vote with the higher term or, for equal terms, the one that names a candidate. Two different votes in one
 * term are corruption.
 */
export function laterVote<T extends Vote>(file: string, a: T, b: T): T {
  if (a.term !== b.term) return a.term > b.term ? a : b
  if (a.votedFor === undefined) return b
  if (b.votedFor !== undefined && a.votedFor !== b.votedFor) {
    throw new CorruptionError(
      { file, offset: 0 },
      `it has two different votes in term ${a.term}: ${a.votedFor} and ${b.votedFor}`,
    )
  }
  return a
}

function writeSlot(bytes: Buffer, slot: VoteSlot): void {
  bytes.writeUInt32LE(MAGIC, 0)
  bytes[4] = FORMAT
  bytes[5] = slot.votedFor === undefined ? 0 : 1
  bytes.writeBigUInt64LE(BigInt(slot.sequence), 8)
  bytes.writeBigUInt64LE(BigInt(slot.term), 16)
  if (slot.votedFor !== undefined) bytes.write(slot.votedFor, 24, 8, 'hex')
  bytes.writeUInt32LE(crc32(bytes.subarray(0, SLOT_BYTES - 4)), SLOT_BYTES - 4)
}

function readSlot(path: string, file: Buffer, position: number): SlotReading {
  const bytes = file.subarray(position * SLOT_DISTANCE, position * SLOT_DISTANCE + SLOT_BYTES)
  if (bytes.every((byte) => byte === 0)) return 'blank'
  if (bytes.length < SLOT_BYTES || bytes.readUInt32LE(0) !== MAGIC) return 'damaged'
  if (bytes.readUInt32LE(SLOT_BYTES - 4) !== crc32(bytes.subarray(0, SLOT_BYTES - 4))) return 'damaged'
  if (bytes[4] !== FORMAT) {
    throw new DataDirectoryError(
      'NEWER_FORMAT',
      `${path} has format ${bytes[4]}, but this release supports only format ${FORMAT}. Use the release that wrote it`,
    )
  }
  const sequence = Number(bytes.readBigUInt64LE(8))
  if (sequence % 2 !== position || bytes[5]! > 1) return 'damaged'
  return {
    sequence,
    term: Number(bytes.readBigUInt64LE(16)),
    votedFor: bytes[5] === 1 ? bytes.toString('hex', 24, 32) : undefined,
  }
}

// Reads the list of SSTables from a LevelDB manifest.
//
// The log format is described in LevelDB's doc/log_format.md, and the manifest tags in its db/version_edit.cc.
import { promises as fs } from 'node:fs'
import { ByteReader } from '../../../lib/bytes.ts'

export interface ManifestVersion {
  /** The manifest's file name. `edits` is its content. */
  readonly manifest: string
  readonly edits: Buffer
  /** Maps SSTable names to their sizes in bytes. */
  readonly tables: ReadonlyMap<string, number>
}

export async function readVersion(where: string): Promise<ManifestVersion> {
  const manifest = (await fs.readFile(`${where}/CURRENT`, 'latin1')).trim()
  const edits = await fs.readFile(`${where}/${manifest}`)
  return { manifest, edits, tables: tablesOf(edits) }
}

const tableName = (number: number): string => `${String(number).padStart(6, '0')}.ldb`

const BLOCK_BYTES = 32 * 1024
const HEADER_BYTES = 7
/** Fragment types: a complete record, and the last fragment of a longer one. */
const FULL = 1
const LAST = 4

/** Reassembles log records from their fragments. Ignores an incomplete record at the end. */
function* logRecords(bytes: Buffer): Generator<Buffer> {
  let parts: Buffer[] = []
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const left = BLOCK_BYTES - (at % BLOCK_BYTES)
    if (left < HEADER_BYTES) {
      at += left
      continue
    }
    const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4)
    if (end > bytes.length) return
    parts.push(bytes.subarray(at + HEADER_BYTES, end))
    const type = bytes[at + 6]
    if (type === FULL || type === LAST) {
      yield Buffer.concat(parts)
      parts = []
    }
    at = end
  }
}

const TAG = {
  comparator: 1,
  log: 2,
  nextFile: 3,
  lastSequence: 4,
  mergedUpTo: 5,
  removed: 6,
  added: 7,
  lastLog: 9,
} as const

/** Returns the SSTables of the latest version, with their sizes in bytes. */
function tablesOf(manifest: Buffer): ReadonlyMap<string, number> {
  const tables = new Map<string, number>()
  for (const edit of logRecords(manifest)) {
    const reader = new ByteReader(edit)
    while (reader.remaining > 0) readChange(reader, tables)
  }
  return tables
}

function readChange(reader: ByteReader, tables: Map<string, number>): void {
  const skip = (): void => void reader.bytes(reader.varint())
  const tag = reader.varint()
  switch (tag) {
    case TAG.comparator:
      return skip()
    case TAG.log:
    case TAG.lastLog:
    case TAG.nextFile:
    case TAG.lastSequence:
      return void reader.varint()
    case TAG.mergedUpTo:
      reader.varint()
      return skip()
    case TAG.removed:
      reader.varint()
      return void tables.delete(tableName(reader.varint()))
    case TAG.added:
      reader.varint()
      tables.set(tableName(reader.varint()), reader.varint())
      skip()
      return skip()
    default:
      throw new Error(`the manifest has the unknown tag ${tag}`)
  }
}

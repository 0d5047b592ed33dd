// Makes LevelDB read its files instead of mapping them into memory.
//
// LevelDB maps the first thousand SSTables that a process opens and reads all others with `pread`; this is not
// configurable. Mapped pages count towards the memory of the process, and mapping and unmapping a file costs more than
// reading from it. Only a few files could stay open, so most reads would have to open one
// (src/storage/state-db/disk/README.md#unmapped-files). This module exhausts the thousand mappings with a database of
// empty SSTables, which stays open. Its files are removed as soon as they are mapped.
//
// The formats are described in LevelDB's doc/table_format.md and doc/log_format.md, and the manifest tags in its
// db/version_edit.cc.
import { linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { Level } from 'level'
import { ByteWriter } from '../../../lib/bytes.ts'
import { FileSystemError } from '../../errors.ts'
import { maskedCrc32c } from './leveldb-manifest.ts'

/** The number of SSTables that LevelDB maps (`MaxMmaps` in its util/env_posix.cc). */
const MAPS = 1000
/**
 * The open file limit is twice the number of mappings, because LevelDB distributes open files over sixteen cache
 * shards, which fill unevenly.
 */
const OPEN_FILES = 2 * MAPS
const MANIFEST = 'MANIFEST-000001'
const TABLE_NUMBER_FIRST = 2
/** LevelDB never compacts SSTables of the last level on their own. */
const LEVEL_LAST = 6

let held: Promise<unknown> | undefined

/**
 * After this call LevelDB maps no further files in this process. `directory` is created and removed; its file system
 * must support hard links.
 * @throws FileSystemError if LevelDB still maps files.
 */
export async function keepFilesUnmapped(directory: string): Promise<void> {
  held ??= openEmptyTables(directory)
  try {
    await held
  } catch (error) {
    held = undefined
    throw new FileSystemError((error as NodeJS.ErrnoException).code ?? 'EIO', 'use', directory, error)
  }
}

async function openEmptyTables(directory: string): Promise<unknown> {
  rmSync(directory, { recursive: true, force: true })
  try {
    mkdirSync(directory)
    const tables = Array.from({ length: MAPS }, (_, nth) => `${directory}/${tableName(TABLE_NUMBER_FIRST + nth)}`)
    writeFileSync(tables[0]!, emptyTable())
    // Creating a thousand files would take twenty times as long as linking them.
    for (const table of tables.slice(1)) linkSync(tables[0]!, table)
    writeFileSync(`${directory}/${MANIFEST}`, logRecord(manifest()))
    writeFileSync(`${directory}/CURRENT`, `${MANIFEST}\n`)
    const db = new Level<Buffer, Buffer>(directory, { keyEncoding: 'buffer', valueEncoding: 'buffer' })
    const options = { createIfMissing: false, maxOpenFiles: OPEN_FILES }
    await db.open(options)
    await db.getMany(Array.from({ length: MAPS }, (_, nth) => keyOf(nth)))
    return db
  } catch (error) {
    // Another thread has already used up the mappings with a database at this path.
    // This is LevelDB's text for a lock of this process.
    if (String((error as Error).cause).endsWith('already held by process')) return undefined
    throw error
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

const tableName = (number: number): string => `${String(number).padStart(6, '0')}.ldb`

/** Returns the only key in the range of the nth SSTable. Looking it up forces LevelDB to open the file. */
const keyOf = (nth: number): Buffer =>
  new ByteWriter(2)
    .uint8(nth >> 8)
    .uint8(nth & 0xff)
    .finish()

/** Builds an SSTable from a footer and one empty block, which serves as both index and meta index. */
function emptyTable(): Buffer {
  const block = new ByteWriter().uint32(0).uint32(1).finish()
  const handle = Buffer.of(0, block.length)
  const trailer = new ByteWriter()
    .uint8(0)
    .uint32(maskedCrc32c(Buffer.concat([block, Buffer.of(0)])))
    .finish()
  const handles = Buffer.concat([handle, handle], 40)
  const magic = Buffer.from('57fb808b247547db', 'hex')
  return Buffer.concat([block, trailer, handles, magic])
}

/** Builds a manifest whose SSTables are all in the last level and each cover one key. */
function manifest(): Buffer {
  const comparator = 'leveldb.BytewiseComparator'
  const edit = new ByteWriter()
  edit.varint(1).varint(comparator.length).latin1(comparator)
  edit.varint(2).varint(0)
  edit.varint(3).varint(TABLE_NUMBER_FIRST + MAPS)
  edit.varint(4).varint(0)
  const size = emptyTable().length
  for (let nth = 0; nth < MAPS; nth++) {
    const internalKey = new ByteWriter().bytes(keyOf(nth)).uint64(1).finish()
    edit
      .varint(7)
      .varint(LEVEL_LAST)
      .varint(TABLE_NUMBER_FIRST + nth)
      .varint(size)
    for (let bound = 0; bound < 2; bound++) edit.varint(internalKey.length).bytes(internalKey)
  }
  return edit.finish()
}

/** Wraps `body` in a single log record, which must fit into the first 32 KiB block. */
function logRecord(body: Buffer): Buffer {
  const type = Buffer.of(1)
  const checksum = maskedCrc32c(Buffer.concat([type, body]))
  const header = new ByteWriter()
    .uint32(checksum)
    .uint8(body.length & 0xff)
    .uint8(body.length >> 8)
    .bytes(type)
  return Buffer.concat([header.finish(), body])
}

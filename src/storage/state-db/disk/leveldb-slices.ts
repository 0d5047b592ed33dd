// Compacts a LevelDB database in slices of a few SSTables. A manual compaction cannot be interrupted, and a full disk
// would make it fail the database, so each slice is small and starts only if it fits.
import { promises as fs, unwatchFile, watchFile } from 'node:fs'
import type { ClassicLevel } from 'classic-level'
import { nodeFileSystem } from '../../node-file-system.ts'
import { isRecordKey, KEYSPACE } from '../format/keys.ts'
import { keyAfter, type CompactedSlice, type EngineRange, type SliceRequest } from './engine.ts'
import { currentManifest, ManifestReader, type SsTable } from './leveldb-manifest.ts'

const MiB = 1024 * 1024

// These three are multiples of the size of an SSTable.
const SLICE_TABLES = { min: 4, max: 64 }
/** LevelDB lets a file overlap ten files of the next level, which can extend a slice at both ends. */
const OVERLAP_TABLES = 20
/** Left free for the Raft log and for the compactions of other databases. */
const SPARE_TABLES = 16

/** A slice grows beyond its minimum only within this fraction of the free space, so that it can still start. */
const FREE_SHARE_MAX = 1 / 4

const PROGRESS_EVERY_MS = 500

/**
 * An unused key that sorts before all records. LevelDB never rewrites an SSTable that overlaps no other, so
 * one that contains both a record and its deletion could stay forever. Deleting this key too makes it overlap.
 */
export const BEFORE_RECORDS = Buffer.of(KEYSPACE.records)

/** All databases of a process share one compaction thread, so a slice may have to wait for any of them. */
const openDirectories = new Set<string>()

type NamedTable = readonly [name: string, table: SsTable]

const bytesOf = (tables: readonly NamedTable[]): number => tables.reduce((sum, [, { bytes }]) => sum + bytes, 0)

export class SliceCompactor {
  readonly #db: ClassicLevel<Buffer, Buffer>
  readonly #tableBytes: number
  #manifest: ManifestReader | undefined

  constructor(db: ClassicLevel<Buffer, Buffer>, tableBytes: number) {
    this.#db = db
    this.#tableBytes = tableBytes
    openDirectories.add(db.location)
  }

  close(): void {
    openDirectories.delete(this.#db.location)
  }

  /** Implements `Engine.compactSlice`. `logBytes` is the size of the writes that are in no SSTable yet. */
  async compact(
    { gte, lt }: EngineRange,
    logBytes: number,
    { wantedBytes, onProgress }: SliceRequest,
  ): Promise<CompactedSlice> {
    const where = this.#db.location
    this.#manifest ??= new ManifestReader(`${where}/${await currentManifest(where)}`)
    const tables = [...(await this.#manifest.readTables())]
    const [from, to] = [gte.toString('latin1'), lt.toString('latin1')]
    const within = tables.filter(([, { firstKey, lastKey }]) => lastKey >= from && firstKey < to)
    within.sort(([, a], [, b]) => (a.lastKey < b.lastKey ? -1 : 1))
    const free = await nodeFileSystem.freeBytes(where)
    const allowedBytes = Math.min(wantedBytes, SLICE_TABLES.max * this.#tableBytes, free * FREE_SHARE_MAX)
    const sliceBytes = Math.max(SLICE_TABLES.min * this.#tableBytes, allowedBytes)
    const slice: NamedTable[] = []
    for (const table of within) if (bytesOf(slice) < sliceBytes) slice.push(table)
    const end = slice.length < within.length ? slice.at(-1)![1].lastKey : to
    const last = end < to ? Buffer.from(end, 'latin1') : undefined
    await this.#checkSpace(tables, slice, logBytes, free)
    // Each file that LevelDB creates or deletes changes its directory.
    const watched = [...openDirectories]
    for (const directory of watched) watchFile(directory, { interval: PROGRESS_EVERY_MS }, onProgress)
    try {
      if (isRecordKey(gte) && tables.length <= 1) await this.#rewriteFirstTable()
      await this.#db.compactRange(gte, last ?? lt)
    } finally {
      for (const directory of watched) unwatchFile(directory, onProgress)
    }
    return { bytes: bytesOf(slice), rest: last && { gte: keyAfter(last), lt } }
  }

  /**
   * The first SSTable has no older one to overlap, so this puts a newer one above it. The read fence ignores that
   * write, which is harmless for a key that has no value.
   */
  async #rewriteFirstTable(): Promise<void> {
    await this.#db.compactRange(BEFORE_RECORDS, BEFORE_RECORDS)
    await this.#db.del(BEFORE_RECORDS, { sync: true })
    await this.#db.compactRange(BEFORE_RECORDS, BEFORE_RECORDS)
  }

  /** LevelDB compacts one level at a time, and deletes the inputs of a step only after writing its outputs. */
  async #checkSpace(
    tables: readonly NamedTable[],
    slice: readonly NamedTable[],
    logBytes: number,
    free: number,
  ): Promise<void> {
    const where = this.#db.location
    const firstStep = logBytes + bytesOf(tables.filter(([, { level }]) => level <= 1))
    const laterStep = bytesOf(slice) + OVERLAP_TABLES * this.#tableBytes
    // A snapshot or a scrub keeps the inputs through hard links, so the slices can add up to a second database.
    const files = await Promise.allSettled(slice.map(([name]) => fs.stat(`${where}/${name}`)))
    const isLinked = files.some((file) => file.status === 'fulfilled' && file.value.nlink > 1)
    const needed = Math.max(firstStep, laterStep) + SPARE_TABLES * this.#tableBytes + (isLinked ? bytesOf(tables) : 0)
    if (free >= needed) return
    throw new Error(
      `rewriting files in ${where} needs ${Math.ceil(needed / MiB)} MiB of free disk space, but only ${Math.floor(free / MiB)} MiB is free. ` +
        `Free up space or enlarge the disk${isLinked ? ', or wait until the snapshot, backup or scrub has finished' : ''}`,
    )
  }
}

// Implements Engine on a LevelDB database. Keys and values are always byte arrays: with string keys, the binding's
// synchronous read may return another key's value if a multi-byte character crosses the end of its buffer.
import { promises as fs } from 'node:fs'
import type { ClassicLevel } from 'classic-level'
import { Level } from 'level'
import { explainLockFailure } from '../../leveldb-lock-error.ts'
import {
  bytesOfRows,
  ROWS_BYTES,
  type CompactedSlice,
  type Engine,
  type EngineBatch,
  type EngineRow,
  type EngineRange,
  type SliceRequest,
} from './engine.ts'
import { StateCorruptionError, StateDirectoryError } from '../format/errors.ts'
import { isRecordKey } from '../format/keys.ts'
import { withCorruptFile } from './leveldb-corruption.ts'
import { DatabaseFiles } from './leveldb-files.ts'
import { keepLogs, releaseLogs } from './leveldb-logs.ts'
import { BEFORE_RECORDS, SliceCompactor } from './leveldb-slices.ts'
import { checkOpenLogs } from './log-damage.ts'
import type { DatabaseOptions } from './leveldb-options.ts'

type Database = ClassicLevel<Buffer, Buffer>

/** Returns keys as strings. The bounds of a range need not be UTF-8, so they are passed to the binding as bytes. */
const TEXT_KEYS = {
  name: 'text-keys',
  format: 'utf8',
  encode: (bound: Buffer | string) => bound as string,
  decode: (key: string) => key,
} as const

class LevelDbBatch implements EngineBatch {
  readonly #batch: ReturnType<Database['batch']>
  readonly #where: string
  #deletesRecords = false

  constructor(db: Database, where: string) {
    this.#batch = db.batch()
    this.#where = where
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.#batch.put(key as Buffer, value as Buffer)
  }

  delete(key: Uint8Array): void {
    this.#batch.del(key as Buffer)
    this.#deletesRecords ||= isRecordKey(key)
  }

  async write(): Promise<void> {
    if (this.#batch.length === 0) return await this.#batch.close()
    if (this.#deletesRecords) this.#batch.del(BEFORE_RECORDS)
    try {
      await this.#batch.write({ sync: true })
    } catch (error) {
      throw await withCorruptFile(this.#where, error)
    }
  }
}

const logsIn = async (directory: string): Promise<string[]> =>
  (await fs.readdir(directory)).filter((name) => name.endsWith('.log'))

async function logBytesIn(directory: string): Promise<number> {
  const logs = await logsIn(directory)
  const files = await Promise.all(logs.map((name) => fs.stat(`${directory}/${name}`)))
  return files.reduce((sum, { size }) => sum + size, 0)
}

/** The size of a log record that deletes `BEFORE_RECORDS`, even if it spans two blocks. */
const DELETION_BYTES_MAX = 32

class LevelDbEngine implements Engine {
  readonly #db: Database
  readonly #where: string
  readonly #onClose: (() => void) | undefined
  readonly #slices: SliceCompactor
  readonly #files: DatabaseFiles
  #logBytes = 0
  #hasWritten = false

  constructor(db: Database, where: string, maxFileSize: number, onClose: (() => void) | undefined) {
    this.#db = db
    this.#files = new DatabaseFiles(where)
    this.#slices = new SliceCompactor(db, maxFileSize)
    this.#onClose = onClose
    this.#where = where
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    try {
      return await this.#db.getMany([...keys])
    } catch (error) {
      throw await withCorruptFile(this.#where, error)
    }
  }

  batch(): EngineBatch {
    this.#hasWritten = true
    return new LevelDbBatch(this.#db, this.#where)
  }

  async rows(range: EngineRange, rowsMax: number): Promise<readonly EngineRow[]> {
    if (range.expectsText === true) {
      // Each buffer that the binding returns has its own allocation, which costs several times as much as a string.
      // Decoding is lossless unless it has inserted a replacement character.
      const rows = await this.#read<string>(range, rowsMax, TEXT_KEYS)
      if (!rows.some(([key]) => key.includes('\uFFFD'))) return rows.map(([key, value]) => [Buffer.from(key), value])
    }
    return await this.#read<Buffer>(range, rowsMax, 'buffer')
  }

  async #read<Key extends Buffer | string>(
    { gte, lt, isReverse = false }: EngineRange,
    rowsMax: number,
    keyEncoding: 'buffer' | typeof TEXT_KEYS,
  ): Promise<readonly (readonly [Key, Buffer])[]> {
    const iterator = this.#db.iterator<Buffer | string, Buffer>({
      keyEncoding,
      gte,
      lt,
      reverse: isReverse,
      highWaterMarkBytes: ROWS_BYTES,
      fillCache: false,
    })
    try {
      const rows = (await iterator.nextv(rowsMax)) as [Key, Buffer][]
      // A closed iterator keeps a native copy of its last rows until it is collected, and V8 does not count that
      // memory. An empty read frees the copy.
      if (bytesOfRows(rows) >= ROWS_BYTES / 4) {
        iterator.seek(lt)
        await iterator.nextv(1)
      }
      return rows
    } catch (error) {
      throw await withCorruptFile(this.#where, error)
    } finally {
      await iterator.close()
    }
  }

  async approximateSize(range?: EngineRange): Promise<number> {
    if (range !== undefined) return await this.#db.approximateSize(range.gte, range.lt)
    // LevelDB counts only its tables, but recent writes are in its log.
    return (await this.#measureLogs()) + (await this.#db.approximateSize(Buffer.of(0), Buffer.of(255)))
  }

  /** Keeps the previous size if a log has just been deleted, or if no file descriptor is free. */
  async #measureLogs(): Promise<number> {
    this.#logBytes = await logBytesIn(this.#db.location).catch(() => this.#logBytes)
    return this.#logBytes
  }

  async compactSlice(range: EngineRange, request: SliceRequest): Promise<CompactedSlice> {
    return await this.#slices.compact(range, await this.#measureLogs(), request)
  }

  /** Compacting an empty key range only flushes the memtable. */
  async flushMemtable(): Promise<void> {
    await this.#db.compactRange(Buffer.of(255), Buffer.of(255))
  }

  /** A flush could take seconds on a slow disk, so it is skipped unless the logs would lose batches. */
  async saveUnlogged(): Promise<void> {
    if (!this.#hasWritten) return
    // A second log means that a full memtable is being flushed, perhaps because of this check. `close` would abort that
    // flush, and the check can miss a truncation of the earlier log.
    if ((await this.#hasIntactLogs()) && (await logsIn(this.#where)).length === 1) return
    // If the path now leads to a copy, a flush would delete the logs that the copy needs.
    if (await this.#files.isDisplaced()) return
    await this.flushMemtable()
    // The binding does not report that a flush has failed.
    if (!(await this.#hasIntactLogs()))
      throw new Error(`the logs in ${this.#where} are damaged, and saving their contents from memory has failed`)
  }

  /** One more record reveals a log that was replaced, which does not grow, or truncated, which grows by a gap. */
  async #hasIntactLogs(): Promise<boolean> {
    try {
      await checkOpenLogs(this.#where)
      const before = await logBytesIn(this.#where)
      // A full disk is no damage.
      const isWritten = await this.#db.del(BEFORE_RECORDS).then(
        () => true,
        () => false,
      )
      const growth = (await logBytesIn(this.#where)) - before
      return !isWritten || (growth > 0 && growth <= DELETION_BYTES_MAX)
    } catch {
      return false
    }
  }

  async close(): Promise<void> {
    this.#onClose?.()
    this.#slices.close()
    await this.#db.close()
  }
}

export async function openDatabase(
  where: string,
  mode: 'existing' | 'new',
  { onOpen, ...options }: DatabaseOptions,
): Promise<Engine> {
  if (mode === 'existing') await keepLogs(where)
  // The object is a ClassicLevel, but the types of `level` omit some of its methods.
  const db = new Level<Buffer, Buffer>(where, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  }) as unknown as Database
  try {
    await db.open({ ...options, createIfMissing: mode === 'new', errorIfExists: mode === 'new' })
    const ignored = await releaseLogs(where)
    if (ignored !== undefined) throw new Error(`${ignored}. Nothing was lost; check the disk and start again`)
  } catch (error) {
    await db.close()
    if (mode === 'existing') await releaseLogs(where)
    throw await openError(where, error)
  }
  return new LevelDbEngine(db, where, options.maxFileSize, onOpen?.(where))
}

async function openError(where: string, error: unknown): Promise<unknown> {
  const cause = error instanceof Error ? (error.cause ?? error) : error
  const { code, message } = cause as { code?: string; message?: string }
  if (code === 'LEVEL_LOCKED') {
    const failure = explainLockFailure(where, message ?? '')
    if (failure !== undefined) return new StateDirectoryError('UNREADABLE', failure, error)
    return new StateDirectoryError('LOCKED', `the state in ${where} is in use by another process`, error)
  }
  if (code === 'LEVEL_CORRUPTION') return await withCorruptFile(where, cause)
  // LevelDB gives only the system's text for ENOENT.
  if (code === 'LEVEL_IO_ERROR' && message?.includes('No such file') === true)
    return new StateCorruptionError(where, `a file is missing (${message})`, error)
  return new StateDirectoryError('UNREADABLE', `the state in ${where} cannot be opened: ${message ?? code}`, error)
}

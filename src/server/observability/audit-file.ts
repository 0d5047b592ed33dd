// Writes the audit log to a file as JSON lines. While the disk is slow or full, lines are buffered in memory up to a
// limit. Lines dropped beyond that limit are counted in a `gap` record.
import { closeSync, openSync, readSync, renameSync, statSync } from 'node:fs'
import type { AuditSink, Logger } from '../../node/ports.ts'
import { LineQueue } from './line-queue.ts'
import { openLogSink } from './log-sink.ts'

const WAITING_BYTES_MAX = 16 * 1024 * 1024
/** The file is rotated at this size: it is renamed with the suffix `.1`, replacing the previous one. */
const FILE_BYTES_MAX = 256 * 1024 * 1024
/** Paths that are never rotated, even if they resolve to a regular file. */
const STREAMS = /^\/(?:proc|dev\/(?:fd|stdout|stderr)\b)/

export class AuditFile implements AuditSink {
  readonly #path: string
  readonly #logger: Logger
  readonly #bytesMax: number
  readonly #queue: LineQueue
  #bytes: number
  #closing: Promise<void> | undefined

  /** Throws if the file cannot be opened. */
  constructor(path: string, logger: Logger, bytesMax = FILE_BYTES_MAX) {
    this.#path = path
    this.#logger = logger
    const sink = openLogSink(path)
    const found = statSync(path)
    this.#bytes = found.size
    // Renaming a device such as /dev/stdout would break it for every other process.
    this.#bytesMax = found.isFile() && !STREAMS.test(path) ? bytesMax : Infinity
    this.#queue = new LineQueue(sink, {
      bytesMax: WAITING_BYTES_MAX,
      onRoom: (lines) => this.write({ op: 'gap', lines, outcome: 'left out, because the disk was slow or full' }),
      onFailing: (error) =>
        logger.error(
          { path, error: String(error) },
          'the audit trail cannot be written; buffering its lines in memory',
        ),
      onEmpty: () => this.#rotate(),
    })
    if (found.isFile() && endsMidLine(path, found.size)) this.#queue.write('\n')
  }

  write(record: Readonly<Record<string, unknown>>): void {
    const line = `${JSON.stringify({ time: new Date().toISOString(), ...record })}\n`
    this.#bytes += line.length
    this.#queue.write(line)
  }

  /** Resolves when all lines are written or writing has failed. Repeated calls return the same promise. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  async #close(): Promise<void> {
    await this.#queue.close()
    const lines = this.#queue.missing
    if (lines > 0) this.#logger.error({ path: this.#path, lines }, `${lines} lines of the audit trail were lost`)
  }

  #rotate(): void {
    if (this.#bytes < this.#bytesMax) return
    this.#bytes = 0
    const [path, old] = [this.#path, `${this.#path}.1`]
    try {
      renameSync(path, old)
      try {
        this.#queue.replaceSink(openLogSink(path))
      } catch (error) {
        renameSync(old, path)
        throw error
      }
    } catch (error) {
      // The node may have write access to the file but not to its directory. Rotation is retried after another
      // `bytesMax` bytes.
      const { message } = error as Error
      this.#logger.error(
        { path },
        `the audit trail cannot be rotated and keeps growing (${message}). Give the node write access to its directory`,
      )
    }
  }
}

/** Detects a partial last line, left by a killed process or a full disk. */
function endsMidLine(path: string, size: number): boolean {
  if (size === 0) return false
  const fd = openSync(path, 'r')
  try {
    const last = Buffer.alloc(1)
    return readSync(fd, last, 0, 1, size - 1) === 1 && last.toString() !== '\n'
  } finally {
    closeSync(fd)
  }
}

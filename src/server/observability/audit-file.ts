// Writes the audit log to a file as JSON lines. While the disk is slow or full, lines are buffered in memory up to a
// limit. Lines dropped beyond that limit are counted in a `gap` record.
import { closeSync, openSync, readSync, renameSync, statSync } from 'node:fs'
import type { AuditSink, Logger } from '../../node/ports.ts'
import { LineQueue } from './line-queue.ts'
import { FollowingSink, openLogSink } from './log-sink.ts'

const WAITING_BYTES_MAX = 16 * 1024 * 1024
/** The file is rotated at this size: it is renamed with the suffix `.1`, replacing the previous one. */
const FILE_BYTES_MAX = 256 * 1024 * 1024
/** Paths that are never rotated or reopened, even if they resolve to a regular file. */
const STREAMS = /^\/(?:proc|dev\/(?:fd|stdout|stderr)\b)/

export class AuditFile implements AuditSink {
  readonly #path: string
  readonly #logger: Logger
  readonly #bytesMax: number
  readonly #queue: LineQueue
  /** Undefined for a device or a pipe. Renaming one, such as /dev/stdout, would break it for every other process. */
  readonly #file: FollowingSink | undefined
  #rotateAtBytes: number
  #closing: Promise<void> | undefined

  /** Throws if the file cannot be opened. */
  constructor(path: string, logger: Logger, bytesMax = FILE_BYTES_MAX) {
    this.#path = path
    this.#logger = logger
    this.#bytesMax = bytesMax
    this.#rotateAtBytes = bytesMax
    // The path may be a pipe, which needs `bigint` for the same reason as in `statDescriptor`.
    const found = statSync(path, { bigint: true, throwIfNoEntry: false })
    this.#file = found?.isFile() === false || STREAMS.test(path) ? undefined : new FollowingSink(path)
    this.#queue = new LineQueue(this.#file ?? openLogSink(path), {
      bytesMax: WAITING_BYTES_MAX,
      onRoom: (lines) => this.write({ op: 'gap', lines, outcome: 'left out, because the disk was slow or full' }),
      onFailing: (error) =>
        logger.error(
          { path, error: String(error) },
          'the audit trail cannot be written; buffering its lines in memory',
        ),
      onEmpty: () => this.#rotate(),
    })
    if (found?.isFile() === true && endsMidLine(path, Number(found.size))) this.#queue.write('\n')
  }

  write(record: Readonly<Record<string, unknown>>): void {
    this.#queue.write(`${JSON.stringify({ time: new Date().toISOString(), ...record })}\n`)
  }

  /** Switches to the file that now has the path, without waiting for the next record. Any write does that. */
  reopen(): void {
    if (this.#queue.missing === 0) this.#queue.write('')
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
    const file = this.#file
    if (file === undefined || file.bytes < this.#rotateAtBytes) return
    const [path, old] = [this.#path, `${this.#path}.1`]
    try {
      renameSync(path, old)
      try {
        file.reopen()
        this.#rotateAtBytes = this.#bytesMax
      } catch (error) {
        renameSync(old, path)
        throw error
      }
    } catch (error) {
      // The node may have write access to the file but not to its directory. Rotation is retried after another
      // `bytesMax` bytes.
      this.#rotateAtBytes = file.bytes + this.#bytesMax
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

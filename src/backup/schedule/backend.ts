// The interface of a storage backend for scheduled backups (a directory or an S3 bucket), and its errors.
import { BackupError } from '../format/errors.ts'

export interface ArchiveBackend {
  /** The location, for use in messages. It contains no secrets. */
  readonly name: string
  /** Writes an object atomically and resolves when it is durable. Names are never reused. */
  put(name: string, content: Uint8Array): Promise<void>
  get(name: string): Promise<Buffer>
  /** Lists the names that start with `prefix` and sort after `after`, in byte order. */
  list(prefix: string, after?: string): AsyncGenerator<string, void>
  /** Lists the top-level directories without their contents, which may be any number of unrelated files. */
  folders(): Promise<string[]>
  /** Returns false if the backend forbids deletion, for example by policy. */
  remove(name: string): Promise<boolean>
}

export type ArchiveErrorCode =
  | 'NO_BACKUP'
  | 'SEVERAL_CLUSTERS'
  | 'DAMAGED'
  | 'MISSING_OBJECT'
  | 'NO_FOLDER'
  | 'NO_KEYS'
  | 'BAD_KEY'
  | 'BAD_PLACE'
  | 'PLACE_FAILED'

/** An archive failure. Its message is shown to the operator and says what to do. */
export class ArchiveError extends Error {
  override readonly name = 'ArchiveError'
  readonly code: ArchiveErrorCode

  constructor(code: ArchiveErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

const DAMAGE: ReadonlySet<string> = new Set(['DAMAGED', 'INCOMPLETE', 'NOT_A_BACKUP', 'MISSING_OBJECT'])

/** Whether an error means that a backup is damaged or missing, as opposed to an unavailable backend or a wrong key. */
export const isBackupDamage = (error: unknown): error is ArchiveError | BackupError =>
  (error instanceof ArchiveError || error instanceof BackupError) && DAMAGE.has(error.code)

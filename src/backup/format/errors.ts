// Errors for unusable backups and archives. Their messages are shown to the operator and say what to do.
export type BackupErrorCode = 'NOT_A_BACKUP' | 'INCOMPLETE' | 'DAMAGED' | 'NEWER_FORMAT' | 'KEY_NEEDED' | 'WRONG_KEY'

export class BackupError extends Error {
  override readonly name = 'BackupError'
  readonly code: BackupErrorCode

  constructor(code: BackupErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** None of the given keys decrypts a backup. */
export class BackupKeyError extends BackupError {
  /** Identifies the key that it needs. Undefined for backups of releases up to 0.5.0. */
  readonly keyId: string | undefined

  constructor(code: 'KEY_NEEDED' | 'WRONG_KEY', message: string, keyId: string | undefined) {
    super(code, message)
    this.keyId = keyId
  }
}

export const isKeyMismatch = (error: unknown): error is BackupKeyError => error instanceof BackupKeyError

export type ArchiveErrorCode =
  | 'NO_BACKUP'
  | 'SEVERAL_CLUSTERS'
  | 'AMBIGUOUS_TIME'
  | 'BAD_REVISION'
  | 'OLD_ACCESS'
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
  /** The object is in an archival storage class. It is not damaged, but cannot be read until it is retrieved. */
  readonly isCold: boolean = false

  constructor(code: ArchiveErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

export const isColdObject = (error: unknown): error is ArchiveError & { readonly isCold: true } =>
  error instanceof ArchiveError && error.isCold

const DAMAGE: ReadonlySet<string> = new Set(['DAMAGED', 'INCOMPLETE', 'NOT_A_BACKUP', 'MISSING_OBJECT'])

/** Whether an error means that a backup is damaged or missing, as opposed to an unavailable backend or a wrong key. */
export const isBackupDamage = (error: unknown): error is ArchiveError | BackupError =>
  (error instanceof ArchiveError || error instanceof BackupError) && DAMAGE.has(error.code)

/** Whether an error means that a restore could not read an object, although the backend is available. */
export const isUnreadableObject = (error: unknown): error is ArchiveError | BackupError =>
  isBackupDamage(error) || isColdObject(error)

// Errors for unusable backups. Their messages are shown to the operator and say what to do.
export type BackupErrorCode = 'NOT_A_BACKUP' | 'INCOMPLETE' | 'DAMAGED' | 'NEWER_FORMAT' | 'KEY_NEEDED' | 'WRONG_KEY'

export class BackupError extends Error {
  override readonly name = 'BackupError'
  readonly code: BackupErrorCode

  constructor(code: BackupErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

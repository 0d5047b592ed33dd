// Helpers for thrown values, which need not be errors.

/** libuv has no name for EDQUOT, so Node.js shows its number, which differs between Linux and macOS. */
const UNNAMED_QUOTA = /Unknown system error -(?:122|69)\b(?:: Unknown system error -\d+)?/

export const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message.replace(UNNAMED_QUOTA, 'EDQUOT: disk quota exceeded') : String(error)

/** LevelDB's errors have only the text of the system's error. */
const LEVELDB_NO_SPACE = /No space left on device|quota exceeded/i

/** Whether the error, or one of its causes, is a full disk or an exceeded quota. */
export function isOutOfSpace(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, message, cause } = error as Error & { readonly code?: unknown }
  const isFull =
    code === 'ENOSPC' || code === 'EDQUOT' || UNNAMED_QUOTA.test(String(code)) || LEVELDB_NO_SPACE.test(message)
  return isFull || isOutOfSpace(cause)
}

export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))

// Interprets LevelDB's lock error, which has the same code whether the lock is held or the file system has no locks.

/** The descriptions of EAGAIN and EACCES, LevelDB's text for a lock of this process, and its prefix on Windows. */
const HELD = /(?:Resource temporarily unavailable|Permission denied|already held by process)$|^IO error: LockFile /

/** Explains why `path` cannot be locked. Returns undefined if the cause is that somebody holds the lock. */
export function explainLockFailure(path: string, message: string): string | undefined {
  if (HELD.test(message)) return undefined
  return (
    `${path} cannot be locked, because its file system does not provide file locks (${message.split(': ').at(-1)}). ` +
    'Use a directory on a local disk, or enable locks for this mount'
  )
}

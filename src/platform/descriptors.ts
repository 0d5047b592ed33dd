// Inspects and reopens the file descriptors of this process.
import { constants, fstatSync, openSync, readSync, statSync, type BigIntStats } from 'node:fs'

/** Device and inode numbers are compared, so they must be exact. */
export const statDescriptor = (fd: number): BigIntStats => fstatSync(fd, { bigint: true })

/** Also true for a standard stream that was closed at startup, because Node.js reopens it as /dev/null. */
export function isNullDevice(fd: number): boolean {
  const found = statDescriptor(fd)
  return (
    found.isCharacterDevice() && found.rdev === statSync('/dev/null', { bigint: true, throwIfNoEntry: false })?.rdev
  )
}

/**
 * Opens an output again, so that its non-blocking mode does not affect other processes that share `fd`. Returns
 * undefined for a socket, and on systems without /proc.
 */
export function reopenNonBlocking(fd: number): number | undefined {
  try {
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY)
  } catch {
    return undefined
  }
}

/** The file stays open, so that the limit can be read even when no more files can be opened. */
let limitsFile: number | undefined

/**
 * Returns the current limit, or Infinity if none is known. Node.js raises the soft limit to the hard limit at startup.
 * On Linux, another process can change it at any time.
 */
export function openFilesLimit(): number {
  try {
    limitsFile ??= openSync('/proc/self/limits', 'r')
  } catch {
    // `process.report` has the limit too, but it blocks the process on a DNS query for each open socket.
    return Infinity
  }
  const bytes = Buffer.alloc(4_096)
  const text = bytes.toString('latin1', 0, readSync(limitsFile, bytes, 0, bytes.length, 0))
  return Number(/^Max open files +(\d+)/m.exec(text)?.[1] ?? Infinity)
}

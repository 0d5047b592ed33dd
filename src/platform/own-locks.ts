// Asks Linux which files this process has locked. Unlike a module's variables, the result covers all threads.
import { readdirSync, readFileSync, type BigIntStats } from 'node:fs'
import { statDescriptor } from './descriptors.ts'
import { IS_LINUX } from './os.ts'

const DETAILS = '/proc/self/fdinfo'

/** A descriptor that was inherited from the lock's holder does not count. Always false on systems without /proc. */
export function holdsLockOn(file: BigIntStats): boolean {
  try {
    return IS_LINUX && readdirSync(DETAILS).some((fd) => isLockOn(file, Number(fd)))
  } catch {
    return false
  }
}

function isLockOn(file: BigIntStats, fd: number): boolean {
  try {
    const { dev, ino } = statDescriptor(fd)
    return dev === file.dev && ino === file.ino && readFileSync(`${DETAILS}/${fd}`, 'latin1').includes('\nlock:')
  } catch {
    // The descriptor has been closed since the listing.
    return false
  }
}

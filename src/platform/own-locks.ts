// Asks Linux which files this process has locked. Unlike a module's variables, the result covers all threads.
import { existsSync, readdirSync, readFileSync, type BigIntStats } from 'node:fs'
import { statDescriptor } from './descriptors.ts'
import { IS_LINUX } from './os.ts'

const DETAILS = '/proc/self/fdinfo'

/** False for a descriptor that was inherited from the lock's holder. */
export const holdsLock = (fd: number): boolean =>
  existsSync(`${DETAILS}/${fd}`) && readFileSync(`${DETAILS}/${fd}`, 'latin1').includes('\nlock:')

/** Returns undefined if this process has no lock on the file, or if the system does not report locks. */
export function lockedDescriptorOf(file: BigIntStats): number | undefined {
  const isMatch = (fd: number): boolean => {
    try {
      const { dev, ino } = statDescriptor(fd)
      return dev === file.dev && ino === file.ino && holdsLock(fd)
    } catch {
      // The descriptor has been closed since the listing.
      return false
    }
  }
  try {
    return IS_LINUX ? readdirSync(DETAILS).map(Number).find(isMatch) : undefined
  } catch {
    return undefined
  }
}

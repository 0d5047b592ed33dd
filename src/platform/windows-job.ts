// Tracks and terminates the descendants of this process with a Windows job object. Windows has no process groups, and
// the job that Node.js creates contains only direct children.
import { loadLibrary } from './koffi.ts'

export interface WindowsJob {
  /** The ids of all running descendants, including orphans. */
  descendants(): number[]
  /** Lets the descendants outlive this process. */
  release(): void
}

// Values and 64-bit layouts of the Windows API.
const CURRENT_PROCESS = -1
const KILL_ON_JOB_CLOSE = 0x2000
const EXTENDED_LIMITS = { kind: 9, bytes: 144, flagsAt: 16 }
const PROCESS_LIST = { kind: 3, bytes: 65_536, countAt: 4, idsAt: 8 }

/**
 * Moves this process into a new job, which all its later descendants inherit. However this process exits, Windows then
 * terminates them. Throws if the optional package `koffi` is missing.
 */
export function enterJob(): WindowsJob {
  const kernel = loadLibrary('kernel32.dll')
  const bind = (signature: string) => {
    const call = kernel.func(signature)
    return (...args: unknown[]): number => {
      const result = call(...args)
      if (result === 0) throw new Error(`the system call ${signature} failed`)
      return result
    }
  }
  const create = bind('intptr_t CreateJobObjectW(void*, void*)')
  const assign = bind('int AssignProcessToJobObject(intptr_t, intptr_t)')
  const set = bind('int SetInformationJobObject(intptr_t, int, void*, uint32_t)')
  const query = bind('int QueryInformationJobObject(intptr_t, int, void*, uint32_t, void*)')

  const job = create(null, null)
  const setFlags = (flags: number): void => {
    const limits = Buffer.alloc(EXTENDED_LIMITS.bytes)
    limits.writeUInt32LE(flags, EXTENDED_LIMITS.flagsAt)
    set(job, EXTENDED_LIMITS.kind, limits, limits.length)
  }
  setFlags(KILL_ON_JOB_CLOSE)
  assign(job, CURRENT_PROCESS)
  return {
    descendants() {
      const list = Buffer.alloc(PROCESS_LIST.bytes)
      query(job, PROCESS_LIST.kind, list, list.length, null)
      const length = list.readUInt32LE(PROCESS_LIST.countAt)
      const ids = Array.from({ length }, (_, at) => list.readUInt32LE(PROCESS_LIST.idsAt + 8 * at))
      return ids.filter((pid) => pid !== process.pid)
    },
    release: () => setFlags(0),
  }
}

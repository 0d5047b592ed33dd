// CPU time, memory and disk writes as counted by the kernel. Linux only. Counters are cumulative: take two readings and
// subtract.
import { execFileSync } from 'node:child_process'
import { readFileSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'

const TICKS_PER_SECOND = Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }))
/** The unit of the kernel's counter, independent of the device's sector size. */
const SECTOR_BYTES = 512

/** Returns the user and system time of all threads of a process, including exited threads, in microseconds. */
export const cpuMicros = (pid: number): number => statMicros(`/proc/${pid}/stat`)

/** Returns the user and system time of the main thread, which runs JavaScript in Node.js, in microseconds. */
export const mainThreadMicros = (pid: number): number => statMicros(`/proc/${pid}/task/${pid}/stat`)

/**
 * Returns how long the main thread has waited in the run queue, in milliseconds. Returns undefined if the kernel does
 * not track this time or the process has exited.
 */
export function mainThreadWaitMs(pid: number): number | undefined {
  try {
    return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}

function statMicros(path: string): number {
  const stat = readFileSync(path, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return ((Number(fields[11]) + Number(fields[12])) * 1_000_000) / TICKS_PER_SECOND
}

/** Resident memory, including shared pages and mapped files. */
export const residentBytes = (pid: number): number => statusBytes(pid, 'VmRSS')

/** Resident memory without mapped files, such as the Node.js binary, which processes share. */
export const anonymousBytes = (pid: number): number => statusBytes(pid, 'RssAnon')

/** Peak of the resident memory. */
export const residentPeakBytes = (pid: number): number => statusBytes(pid, 'VmHWM')

function statusBytes(pid: number, field: string): number {
  const line = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  if (line === null) throw new Error(`process ${pid} has no ${field}: it has exited`)
  return Number(line[1]) * 1024
}

/**
 * Bytes written by any process to the block device that holds a directory, so measure on an otherwise idle disk.
 * /proc/<pid>/io cannot be used, because it counts whole folios for each small O_DSYNC write. Undefined if the
 * directory is not on a block device (tmpfs, some overlays).
 */
export function deviceBytesWritten(folder: string): number | undefined {
  const { dev } = statSync(folder)
  // The encoding of major and minor numbers in stat(2).
  const major = (dev >> 8) & 0xfff
  const minor = (dev & 0xff) | ((dev >> 12) & 0xfff00)
  try {
    const fields = readFileSync(`/sys/dev/block/${major}:${minor}/stat`, 'utf8').trim().split(/\s+/)
    return Number(fields[6]) * SECTOR_BYTES
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** Disk space used by a directory. Files may disappear during the walk. */
export function folderBytes(folder: string): number {
  let sum = 0
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    const stat = statSync(join(entry.parentPath, entry.name), { throwIfNoEntry: false })
    sum += (stat?.blocks ?? 0) * SECTOR_BYTES
  }
  return sum
}

/** Measures the CPU time that several processes have used since the meter was created. */
export class CpuMeter {
  readonly #before: ReadonlyMap<string, { readonly pid: number; readonly micros: number }>

  constructor(processes: readonly { readonly role: string; readonly pid: number }[]) {
    this.#before = new Map(processes.map(({ role, pid }) => [role, { pid, micros: cpuMicros(pid) }]))
  }

  /** Returns the CPU time of each role, in microseconds. */
  spent(): Record<string, number> {
    const spent: Record<string, number> = {}
    for (const [role, { pid, micros }] of this.#before) spent[role] = cpuMicros(pid) - micros
    return spent
  }
}

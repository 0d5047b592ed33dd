// CPU time, memory, connections and disk space as counted by the kernel. Linux only. CPU time is cumulative: take two
// readings and subtract.
import { execFileSync } from 'node:child_process'
import { readFileSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'

const TICKS_PER_SECOND = Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }))
/** The unit of the kernel's counter, independent of the device's sector size. */
const SECTOR_BYTES = 512
const TCP_ESTABLISHED = '01'

/** Returns the user and system time of all threads of a process, including exited threads, in microseconds. */
export const cpuMicros = (pid: number): number => statMicros(`/proc/${pid}/stat`)

/** Returns the user and system time of the main thread, which runs JavaScript in Node.js, in microseconds. */
export const mainThreadMicros = (pid: number): number => statMicros(`/proc/${pid}/task/${pid}/stat`)

/** Returns the user and system time of this process's children that have exited, in microseconds. */
export const exitedChildrenMicros = (): number => statMicros('/proc/self/stat', 13)

/** `userField` counts from the field after the process name. The system time follows it. */
function statMicros(path: string, userField = 11): number {
  const stat = readFileSync(path, 'utf8')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return ((Number(fields[userField]) + Number(fields[userField + 1])) * 1_000_000) / TICKS_PER_SECOND
}

/** Resident memory, including shared pages and mapped files. */
export const residentBytes = (pid: number): number => statusBytes(pid, 'VmRSS')

/** Resident memory without mapped files, such as the Node.js binary, which processes share. */
export const anonymousBytes = (pid: number): number => statusBytes(pid, 'RssAnon')

function statusBytes(pid: number, field: string): number {
  const line = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  if (line === null) throw new Error(`process ${pid} has no ${field}: it has exited`)
  return Number(line[1]) * 1024
}

/** Returns the remote port of each established IPv4 connection of these processes. */
export function connectedPorts(pids: readonly number[]): number[] {
  const inodes = new Set<number>()
  for (const folder of pids.map((pid) => `/proc/${pid}/fd`))
    for (const descriptor of readdirSync(folder)) {
      const stat = statSync(join(folder, descriptor), { throwIfNoEntry: false })
      if (stat?.isSocket() === true) inodes.add(stat.ino)
    }
  return readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter((fields) => fields[3] === TCP_ESTABLISHED && inodes.delete(Number(fields[9])))
    .map((fields) => Number.parseInt(fields[2]!.split(':')[1]!, 16))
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

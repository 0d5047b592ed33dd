// Reads memory limits and memory use from the Linux kernel. Other systems report neither.
import { openSync, readFileSync, readSync } from 'node:fs'
import { totalmem } from 'node:os'
import { posix } from 'node:path'

/** Returns '' if the system has no such file or denies access to it, or if the file's process has exited. */
function readKernelFile(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return ''
  }
}

/** Parses /proc/PID/status. Mapped files do not count, because the kernel reclaims them before it kills a process. */
const privateBytesIn = (status: string): number => 1_024 * Number(/^RssAnon:\s*(\d+)/m.exec(status)?.[1] ?? 0)

/** Returns 0 if the size is unknown. */
export const privateBytesOf = (pid: number): number => privateBytesIn(readKernelFile(`/proc/${pid}/status`))

/** The file stays open, because opening it costs more than reading it. */
let statusFile: number | undefined
const status = Buffer.allocUnsafeSlow(16_384)

/** A faster `privateBytesOf` for this process. */
export function ownPrivateBytes(): number {
  try {
    statusFile ??= openSync('/proc/self/status', 'r')
    return privateBytesIn(status.toString('latin1', 0, readSync(statusFile, status, 0, status.length, 0)))
  } catch {
    return 0
  }
}

/** Whether this process allocates with glibc, and not with musl or the library of another system. */
export const usesGlibc = (read = readKernelFile): boolean =>
  /\/libc(?:\.so\.6|-2\.\d+\.so)/.test(read('/proc/self/maps'))

const withParents = (path: string): string[] => (path === '/' ? [''] : [path, ...withParents(posix.dirname(path))])

/**
 * Returns the lowest limit of this process's cgroup and its parents, or Infinity. `process.constrainedMemory` would
 * miss the parents, and take a reservation of cgroup v1 for a limit.
 */
export function containerLimit(read = readKernelFile): number {
  const membership = read('/proc/self/cgroup')
  const version1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(\/.*)$/m.exec(membership)?.[1]
  const version2 = /^0::(\/.*)$/m.exec(membership)?.[1]
  const limitsOf = (group: string): (string | undefined)[] =>
    version1 === undefined
      ? // Above `memory.high`, the kernel throttles a process until it is unusable.
        [read(`/sys/fs/cgroup${group}/memory.max`), read(`/sys/fs/cgroup${group}/memory.high`)]
      : [
          read(`/sys/fs/cgroup/memory${group}/memory.limit_in_bytes`),
          /^hierarchical_memory_limit (\d+)/m.exec(read(`/sys/fs/cgroup/memory${group}/memory.stat`))?.[1],
        ]
  const limits = withParents(version1 ?? version2 ?? '/').flatMap(limitsOf)
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0 && bytes < totalmem()))
}

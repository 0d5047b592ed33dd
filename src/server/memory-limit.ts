// Divides the memory limit of a machine among its processes.
import { containerLimit, privateBytesOf } from '../platform/memory.ts'

/** How long a measurement of the other processes is used. */
const MEASURE_MS = 100

/**
 * The limit that the processes of a machine share: that of `main`, and one for each store. Each may use what the others
 * leave, because equal parts would starve a busy store among idle ones.
 */
export class SharedLimit {
  /** All processes that share the limit. It may include this one. */
  pids: readonly number[] = []
  readonly totalBytes: number
  #othersBytes = 0
  #measuredAtMs = -Infinity

  constructor(totalBytes: number) {
    this.totalBytes = totalBytes
  }

  /** The most that this process may use now, including what it already uses. */
  availableBytes(): number {
    if (this.pids.length === 0) return this.totalBytes
    if (performance.now() - this.#measuredAtMs >= MEASURE_MS) {
      this.#measuredAtMs = performance.now()
      this.#othersBytes = this.pids
        .filter((pid) => pid !== process.pid)
        .reduce((sum, pid) => sum + privateBytesOf(pid), 0)
    }
    return Math.max(0, this.totalBytes - this.#othersBytes)
  }
}

/**
 * The connection limit of a node with a certificate. A TLS connection takes about 56 KiB, so these nearly fill 512 MiB.
 * Each of the `plain` connections counts as half of one.
 */
export const tlsConnectionsMax = (limitBytes: number, plain: number): number =>
  7_500 * Math.max(1, limitBytes / (512 * 1_048_576)) + plain / 2

/** What a node gets from the owner of its process. Only the executable measures the process or frees its memory. */
export interface ProcessMemory {
  readonly limit: SharedLimit
  /** Whether the process is near its limit. The argument is the size of a requested reservation. */
  readonly isShort: (bytes: number) => boolean
  /** Set by the running node, and called when memory stays short. Returns whether it released anything. */
  releaseCache?: () => boolean
}

/** For a process that belongs to an application, or that has no limit. */
export const unguardedMemory = (limitBytes = containerLimit()): ProcessMemory => ({
  limit: new SharedLimit(limitBytes),
  isShort: () => false,
})

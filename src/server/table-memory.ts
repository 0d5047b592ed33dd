// Decides how much memory a node may spend on the tables of leases, locks and sessions. They live in the JavaScript
// heap, which Node.js limits to half of a small container.
import { getHeapStatistics } from 'node:v8'

/** The part of a container that a node needs for everything else. */
const OTHER_BYTES = 256 * 1_048_576
/** The garbage collector needs as much again. */
const LIVE_SHARE = 1 / 2
const BYTES_MIN = 32 * 1_048_576

export function tableMemoryBytes(
  containerBytes = process.constrainedMemory() || Infinity,
  heapBytes = getHeapStatistics().heap_size_limit,
): number {
  return Math.max(BYTES_MIN, LIVE_SHARE * Math.min(containerBytes - OTHER_BYTES, heapBytes))
}

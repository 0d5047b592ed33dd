// Decides how much memory a node may spend on the tables of leases, locks and sessions. They live in the JavaScript
// heap, which Node.js limits to half of a small container.
//
// Only a limit that the operator has set counts. Without one, the replicated limits apply in full.
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

/** The part of a container that a node needs for everything else. */
const OTHER_BYTES = 256 * 1_048_576
/** The garbage collector needs as much again. */
const LIVE_SHARE = 1 / 2
const BYTES_MIN = 32 * 1_048_576

export function tableMemoryBytes(
  containerBytes = containerLimit(),
  heapBytes = getHeapStatistics().heap_size_limit,
  nodeOptions = `${process.execArgv.join(' ')} ${process.env['NODE_OPTIONS'] ?? ''}`,
): number {
  if (containerBytes === Infinity && !/--max[-_](old[-_]space|heap)[-_]size/.test(nodeOptions)) return Infinity
  return Math.max(BYTES_MIN, LIVE_SHARE * Math.min(containerBytes - OTHER_BYTES, heapBytes))
}

/** The limit for a response that cannot be sent in parts. Encoding it takes several times as much memory. */
export const responseBytesMax = (): number => Math.max(BYTES_MIN, tableMemoryBytes() / 4)

/** Node.js reports the absence of a limit as undefined, 0 or a huge number, depending on its version. */
export function containerLimit(): number {
  const bytes = process.constrainedMemory()
  return bytes > 0 && bytes < totalmem() ? bytes : Infinity
}

// Generates session and lease IDs, which are chosen by the client.
import type { Prng } from '../../lib/prng.ts'

/** Returns a positive int64 as 16 hexadecimal digits. */
export function randomId(prng: Prng): string {
  const high = prng.uint32() & 0x7fffffff
  const low = prng.uint32() | 1
  return hex8(high) + hex8(low >>> 0)
}

const hex8 = (word: number): string => word.toString(16).padStart(8, '0')

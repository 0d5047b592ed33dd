// Generates the IDs of sessions, leases and lock owners, which are chosen by the client.
import { randomBytes } from 'node:crypto'
import type { Prng } from '../../lib/prng.ts'

/**
 * Returns a positive int64 as 16 hexadecimal digits. Without `prng`, each call asks the system: clones of a process
 * would share a seed, and also the cache behind `randomUUID` and `randomInt`.
 */
export function randomId(prng?: Prng): string {
  const word = (): number => prng?.uint32() ?? randomBytes(4).readUInt32LE()
  return hex8(word() & 0x7fffffff) + hex8((word() | 1) >>> 0)
}

const hex8 = (word: number): string => word.toString(16).padStart(8, '0')

// Generates the IDs of sessions, leases and lock owners, which are chosen by the client.
import { randomBytes } from 'node:crypto'
import type { Prng } from '../../lib/prng.ts'

/**
 * Returns a positive int64 as 16 hexadecimal digits. Without `prng`, each call asks the system: clones of a process
 * would share a seed, and also the cache behind `randomUUID` and `randomInt`.
 */
export function randomId(prng?: Prng): string {
  const bytes = prng === undefined ? randomBytes(8) : seededBytes(prng)
  bytes[0]! &= 0x7f
  bytes[7]! |= 1
  return bytes.toString('hex')
}

function seededBytes(prng: Prng): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeUInt32BE(prng.uint32())
  bytes.writeUInt32BE(prng.uint32(), 4)
  return bytes
}

// Compresses each part of a backup separately, which bounds memory use and keeps the work off the main thread.
import { promisify } from 'node:util'
import { constants, gunzip, gzip } from 'node:zlib'
import { prefetchMap } from '../../lib/prefetch.ts'
import { BackupError } from './errors.ts'
import type { BackupPart } from './frames.ts'

const pack = promisify(gzip)
const unpack = promisify(gunzip)
/** Values are typically short text, which compresses well even at the fastest level. */
const LEVEL = constants.Z_BEST_SPEED
/** Output buffer size. It fits most parts, so each needs only one round trip to the thread pool. */
const CHUNK_BYTES = 128 * 1024

export const compressed = (kind: BackupPart['kind'], pieces: AsyncIterable<Uint8Array>): AsyncGenerator<BackupPart> =>
  prefetchMap(pieces, async (piece) => ({ kind, payload: await pack(piece, { level: LEVEL, chunkSize: CHUNK_BYTES }) }))

export async function decompressed({ payload }: BackupPart): Promise<Buffer> {
  try {
    return await unpack(payload, { chunkSize: CHUNK_BYTES })
  } catch (error) {
    throw new BackupError('DAMAGED', 'part of the backup cannot be decompressed. Use another copy', { cause: error })
  }
}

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

const PARTS_PER_TRIAL = 32
/** Compression ratios that differ by less than this count as equal. */
const RATIO_TOLERANCE = 0.06

/**
 * In encrypted or compressed values, the search for repetitions takes two thirds of the time and finds next to nothing.
 * An occasional trial detects that. The following parts then skip the search, as long as they compress equally well.
 */
export function compressed(kind: BackupPart['kind'], pieces: AsyncIterable<Uint8Array>): AsyncGenerator<BackupPart> {
  let count = 0
  /** The ratio with the search at the last trial. Undefined once a part has had another ratio without it. */
  let expectedRatio: number | undefined
  return prefetchMap(pieces, async (piece) => {
    const packWith = (strategy: number): Promise<Buffer> =>
      pack(piece, { level: LEVEL, chunkSize: CHUNK_BYTES, strategy })
    // The ratio of a small part says little, and its search costs little.
    if (piece.length < CHUNK_BYTES) return { kind, payload: await packWith(constants.Z_DEFAULT_STRATEGY) }
    const trial = ++count % PARTS_PER_TRIAL === 0 ? await packWith(constants.Z_DEFAULT_STRATEGY) : undefined
    if (trial !== undefined) expectedRatio = trial.length / piece.length
    const ratio = expectedRatio
    if (ratio !== undefined) {
      const payload = await packWith(constants.Z_HUFFMAN_ONLY)
      if (Math.abs(payload.length / piece.length - ratio) < RATIO_TOLERANCE) return { kind, payload }
      expectedRatio = undefined
    }
    return { kind, payload: trial ?? (await packWith(constants.Z_DEFAULT_STRATEGY)) }
  })
}

export async function decompressed({ payload }: BackupPart): Promise<Buffer> {
  try {
    return await unpack(payload, { chunkSize: CHUNK_BYTES })
  } catch (error) {
    throw new BackupError('DAMAGED', 'part of the backup cannot be decompressed. Use another copy', { cause: error })
  }
}

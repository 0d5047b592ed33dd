// Checks that a copy of a state's files has everything that was written. The state reads its latest batches from
// memory, so only a copy shows that their files are damaged.
import { isOutOfSpace, messageOf } from '../../../lib/errors.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import type { Engine } from '../disk/engine.ts'
import { readTrustedMeta, recoverWrites } from '../disk/stored-state.ts'
import { StateCorruptionError } from '../format/errors.ts'
import type { CopiedState } from './snapshot-source.ts'

/** A lack of descriptors, memory or permissions. LevelDB reports all of these with the last two codes. */
const NOT_DAMAGE = /^(?:EMFILE|ENFILE|ENOMEM|EACCES|EPERM|EROFS|UNREADABLE|LEVEL_IO_ERROR)$/

/** Unlike after a corruption, the state still works. */
export class DamagedCopyError extends Error {
  override readonly name = 'DamagedCopyError'
}

export interface OriginalState {
  readonly engine: Engine
  readonly limiter: EngineLimiter
  /** All batches below this number are on disk. */
  readonly nextBatch: number
  /** The last record that history removal has moved to the first partition. Batch markers do not cover those. */
  readonly lastKept: Buffer | undefined
}

/** Like the state after a crash, a copy may have a part of a further batch. */
export async function checkedCopy(makeCopy: () => Promise<CopiedState>, original: OriginalState): Promise<CopiedState> {
  const { limiter, nextBatch, lastKept } = original
  const hasKept = async (engine: Engine): Promise<boolean> =>
    lastKept !== undefined && (await limiter.run(() => engine.getMany([lastKept])))[0] !== undefined
  let copy: CopiedState | undefined
  try {
    copy = await makeCopy()
    await recoverWrites(copy.engine, limiter, copy.where)
    const { batchMarkers } = await readTrustedMeta(copy.engine, limiter, copy.where)
    const lacksKept = !(await hasKept(copy.engine)) && (await hasKept(original.engine))
    if (batchMarkers.next < nextBatch || lacksKept) throw new Error('the latest writes are missing')
    return copy
  } catch (error) {
    await copy?.dispose()
    if (isOutOfSpace(error) || NOT_DAMAGE.test((error as NodeJS.ErrnoException).code ?? '')) throw error
    const detail = error instanceof StateCorruptionError ? error.detail : messageOf(error)
    throw new DamagedCopyError(`the state cannot be copied, because its files are damaged (${detail})`)
  }
}

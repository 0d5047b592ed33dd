// Finds and verifies the backup chain of a cluster: a base backup and the log after it. A drive can be unmounted or a
// directory emptied at any time, so the chain is verified before each new log segment.
import { isColdObject, isUnreadableObject } from '../format/errors.ts'
import { chainFrom, isComplete, type Archive, type BaseBackup, type VerifiedLogSegment } from './archive.ts'
import { chunkName } from './names.ts'

export interface BackupChain {
  /** Undefined until there is a complete base backup. */
  readonly base: BaseBackup | undefined
  /** The last log segment after the base backup. */
  readonly log: VerifiedLogSegment | undefined
}

export const EMPTY_CHAIN: BackupChain = { base: undefined, log: undefined }

/** Base backups up to this size are reread in full at each verification. */
const READ_BYTES_MAX = 256 * 1024
const KEY_MISMATCH: ReadonlySet<unknown> = new Set(['KEY_NEEDED', 'WRONG_KEY'])

/**
 * Returns the newest chain that can be continued with this archive's key. Newer chains that are unusable are reported
 * to `onDamage`.
 */
export async function findChain(
  archive: Archive,
  cluster: string,
  onDamage: (error: Error) => void,
): Promise<BackupChain> {
  // Older base backups may be in cold storage on purpose, and the scheduler's survey reports the newest one.
  const bases = await archive.bases(cluster, (error) => (isColdObject(error) ? undefined : onDamage(error)))
  for (const base of bases.toReversed()) {
    try {
      // Reading the first chunk checks the key.
      await archive.openBase(base)
      const { index } = base.preamble
      const last = chainFrom(index, await archive.logs(cluster, index)).at(-1)
      return { base, log: last && { ...last, sha256: (await archive.readLog(last)).sha256 } }
    } catch (error) {
      if (!isUnreadableObject(error) && !KEY_MISMATCH.has((error as { code?: unknown }).code)) throw error
      onDamage(error as Error)
    }
  }
  return EMPTY_CHAIN
}

/**
 * Returns the index after which the log must be continued. A base backup is written while the log catches up, so the
 * previous writer may have stopped before the log reached it. Without those entries, the time before the base backup
 * could not be restored. Entries that precede a purge are left out.
 */
export async function resumeIndexOf(
  archive: Archive,
  cluster: string,
  { base, log }: BackupChain,
  purgeIndex: number,
): Promise<number | undefined> {
  if (base === undefined || log !== undefined) return log?.last
  const { index } = base.preamble
  const bases = (await archive.listBases(cluster)).filter((listed) => isComplete(listed) && listed.index >= purgeIndex)
  // Search backwards, so that only the end of the log is listed.
  for (const listed of bases.toReversed()) {
    const last = (await archive.logs(cluster, listed.index)).at(-1)
    if (last !== undefined) return Math.min(index, last.last)
  }
  return Math.min(index, bases[0]?.index ?? index)
}

/**
 * Rejects if part of the chain is missing or has changed. A large base backup is not reread; each call only checks the
 * existence of one of its chunks, which `round` selects.
 */
export async function verifyChain(archive: Archive, { base, log }: BackupChain, round: number): Promise<void> {
  if (log !== undefined) await archive.verifyLog(log)
  if (base === undefined) return
  const { bytes, pieces } = await archive.manifest(base.name)
  if (bytes <= READ_BYTES_MAX) await archive.checkBase(base)
  else await archive.checkChunkExists(chunkName(base.name, round % pieces.length))
}

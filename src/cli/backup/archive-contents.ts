// Summarizes the scheduled backups of a cluster without a key. It reads only listings, manifests and the preambles of
// the last log segments, so it finds missing objects, but little corruption.
import { isBackupDamage, isColdObject } from '../../backup/format/errors.ts'
import type { Preamble } from '../../backup/format/preamble.ts'
import { chainFrom, gapAfter, gapText, isComplete, missingChunk, type Archive } from '../../backup/schedule/archive.ts'
import type { LogSegmentName } from '../../backup/schedule/names.ts'
import { timeText } from '../../restore/recovery-target.ts'

export interface ArchivedCluster {
  readonly cluster: string
  readonly store: string
}

export type ClusterContents = Awaited<ReturnType<typeof contentsOf>>

export async function contentsOf(archive: Archive, { cluster, store }: ArchivedCluster) {
  const warnings: string[] = []
  const onDamage = ({ message }: Error): void => void warnings.push(message)
  const manifests = await archive.bases(cluster, onDamage)
  const listed = await archive.listBases(cluster)
  const bases = manifests.filter((base) => {
    const objects = listed.find((one) => one.name === base.name && isComplete(one))
    // Retention has removed it in the meantime.
    if (objects === undefined) return false
    const chunk = missingChunk(objects, base)
    if (chunk !== undefined) warnings.push(`a base backup cannot be restored, because ${chunk} is missing`)
    return chunk === undefined
  })
  const newest = bases.at(-1)
  const log = newest && (await endOfLog(archive, cluster, newest.preamble, onDamage))
  for (const { name } of listed.filter((one) => !isComplete(one) && one.index > (log?.end.index ?? Infinity)))
    warnings.push(`later changes are in ${name}, which is incomplete or still being written`)
  const latest = log?.end ?? (await archive.anyPreamble(cluster).catch(ignoreCold))
  const replaces = latest?.lostClusters?.at(-1)?.clusterId
  return {
    cluster,
    store,
    members: latest?.members ?? [],
    ...(replaces !== undefined && { replaces }),
    bases: bases.map(({ name, bytes, preamble }) => {
      const { takenAtMs, revision, keys } = preamble
      return { name, takenAt: timeText(takenAtMs), revision, keys, bytes }
    }),
    ...(log && { end: { at: timeText(log.end.takenAtMs), revision: log.end.revision } }),
    ...(log?.gap !== undefined && { gap: log.gap }),
    ...(warnings.length > 0 && { warnings }),
  }
}

/** The warnings already name the manifests in cold storage. */
function ignoreCold(error: unknown): undefined {
  if (!isColdObject(error)) throw error
}

/** Finds the last point that follows `base` without a gap, and describes any segments beyond it. */
async function endOfLog(
  archive: Archive,
  cluster: string,
  base: Preamble,
  onDamage: (error: Error) => void,
): Promise<{ end: Preamble; gap: string | undefined }> {
  let logs = await archive.logs(cluster, base.index)
  const lastReadable = async (select: () => readonly LogSegmentName[]): Promise<Preamble | undefined> => {
    for (;;) {
      const last = select().at(-1)
      try {
        return last && (await archive.logPreamble(last))
      } catch (error) {
        if (!isBackupDamage(error)) throw error
        onDamage(error)
        logs = logs.filter((log) => log !== last)
      }
    }
  }
  const end = (await lastReadable(() => chainFrom(base.index, logs))) ?? base
  const later = await lastReadable(() => logs.filter(({ last }) => last > end.index))
  const gap = gapAfter(end.index, logs)
  if (later === undefined || gap === undefined) return { end, gap: undefined }
  const point = `${timeText(later.takenAtMs)} and revision ${later.revision}`
  return { end, gap: `later log segments, up to ${point}, cannot be restored: ${gapText(gap)}` }
}

// Prevents the accidental bootstrap of an empty cluster. If all nodes lose their disks at once, their unchanged command
// lines would create an empty cluster with the same id. Existing backups reveal that there was an earlier cluster.
import { messageOf } from '../../lib/errors.ts'
import { BackupError } from '../format/errors.ts'
import type { Preamble } from '../format/preamble.ts'
import { isComplete, type ListedBaseBackup } from './archive.ts'
import { openArchive, type OpenArchiveOptions } from './open-archive.ts'

interface GuardOptions extends OpenArchiveOptions {
  /** Skips the check (`--found-empty`). */
  readonly foundsEmpty: boolean
}

/** Whether a cluster with another id has arrived at this node's settings, by moving or through a restore. */
type HasSameSettings = (latest: Preamble) => boolean

/** Rejects if there are backups of an earlier cluster with these settings, or if the archive cannot be checked. */
export async function checkNoEarlierBackups(
  config: GuardOptions,
  clusterId: string,
  isSame: HasSameSettings,
): Promise<void> {
  if (config.foundsEmpty) return
  const bases = await earlierBases(config, clusterId, isSame).catch((error: unknown) => {
    const reason = messageOf(error)
    const advice = 'Fix the problem or, if there was no earlier cluster, start the nodes once with --found-empty'
    const message = `cannot check for backups of an earlier cluster before bootstrapping: ${reason}. ${advice}`
    throw Object.assign(new Error(message, { cause: error }), { code: 'PLACE_FAILED' })
  })
  if (bases.length === 0) return
  const newestMs = Math.max(...bases.map(({ takenAtMs }) => takenAtMs))
  const error = new Error(
    `${config.to} has backups of an earlier cluster with the same settings; the latest base backup is from ${new Date(newestMs).toISOString()}. ` +
      `To recover that cluster, run "quorate restore ${config.to}" for one node (see quorate restore --help) and let the others join it. ` +
      'If you have already restored a node, start it first, and give its peer address to this node in --join. ' +
      'To bootstrap an empty cluster instead, start the nodes once with --found-empty',
  )
  throw Object.assign(error, { code: 'EARLIER_BACKUP' })
}

async function earlierBases(
  config: GuardOptions,
  clusterId: string,
  isSame: HasSameSettings,
): Promise<ListedBaseBackup[]> {
  const done = new AbortController()
  try {
    const archive = await openArchive({ ...config, signal: done.signal })
    const clusters: string[] = []
    for (const name of await archive.clusters()) {
      const isOwn = name.split('-')[0] === clusterId
      const latest = isOwn ? undefined : await archive.anyPreamble(name).catch(unlessNewer)
      if (isOwn || (latest !== undefined && isSame(latest))) clusters.push(name)
    }
    return (await Promise.all(clusters.map((name) => archive.listBases(name)))).flat().filter(isComplete)
  } finally {
    done.abort()
  }
}

/** Another cluster that shares the destination may run a later release. */
function unlessNewer(error: unknown): undefined {
  if (!(error instanceof BackupError) || error.code !== 'NEWER_FORMAT') throw error
}

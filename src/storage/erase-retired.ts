// Removes the retired contents of a data directory (see retirement.ts) during a purge. Their logs and states cannot be
// cleaned in place, because no node runs on them.
import type { Logger } from '../node/ports.ts'
import type { LogIndex } from '../raft/index.ts'
import type { DataDirectory } from './data-directory.ts'
import { CorruptionError } from './errors.ts'
import type { DirectoryIdentity } from './identity-file.ts'
import { nodeFileSystem } from './node-file-system.ts'
import { readSmallFile } from './small-file.ts'
import { removeFolder } from './state-db/disk/leveldb-partitions.ts'
import { PointerFile } from './state-db/disk/pointer-file.ts'
import { StateCorruptionError, StateDirectoryError } from './state-db/format/errors.ts'

/**
 * Removes all retired directories, except those in which the purge at entry `index` completed before they were retired.
 *
 * A restored cluster reuses the log indexes after its backup, so a directory of an earlier cluster can have completed
 * only a purge that the restore inherited. If the index of the restore is unknown, `receivedIndex`, that of this node's
 * latest snapshot, is an upper bound for it.
 */
export async function eraseRetired(
  { path: dataDir, identity }: Pick<DataDirectory, 'path' | 'identity'>,
  index: LogIndex,
  receivedIndex: LogIndex,
  logger: Logger,
): Promise<void> {
  const mayBeInherited = index <= (identity.lostClusters?.at(-1)?.restoredIndex ?? receivedIndex)
  const isClean = async (folder: string): Promise<boolean> =>
    (await erasedIndexOf(folder)) >= index && (mayBeInherited || (await clusterOf(folder)) === identity.clusterId)
  for (const name of await nodeFileSystem.readDirectory(dataDir)) {
    const folder = `${dataDir}/${name}`
    if (!/^retired-\d+$/.test(name) || (await isClean(folder))) continue
    logger.warn({ folder }, 'removing retired data, because it may contain purged values')
    await removeFolder(folder)
    await nodeFileSystem.syncDirectory(dataDir)
  }
}

async function erasedIndexOf(folder: string): Promise<LogIndex> {
  try {
    return (await new PointerFile(nodeFileSystem, `${folder}/groups/0`).read())?.erasedIndex ?? 0
  } catch (error) {
    // Data is usually retired because it is corrupt.
    if (error instanceof StateCorruptionError || error instanceof StateDirectoryError) return 0
    throw error
  }
}

async function clusterOf(folder: string): Promise<string | undefined> {
  try {
    return ((await readSmallFile(nodeFileSystem, `${folder}/identity`)) as DirectoryIdentity | undefined)?.clusterId
  } catch (error) {
    if (error instanceof CorruptionError) return undefined
    throw error
  }
}

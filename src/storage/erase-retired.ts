// Removes the retired contents of a data directory (see retirement.ts) during a purge. Their logs and states cannot be
// cleaned in place, because no node runs on them.
import type { Logger } from '../node/ports.ts'
import type { LogIndex } from '../raft/index.ts'
import { nodeFileSystem } from './node-file-system.ts'
import { removeFolder } from './state-db/disk/leveldb-engine.ts'
import { PointerFile } from './state-db/disk/pointer-file.ts'
import { StateCorruptionError, StateDirectoryError } from './state-db/format/errors.ts'

/**
 * Removes all retired directories, except those in which the purge at entry `index` completed before they were retired.
 */
export async function eraseRetired(dataDir: string, index: LogIndex, logger: Logger): Promise<void> {
  for (const name of await nodeFileSystem.readDirectory(dataDir)) {
    const folder = `${dataDir}/${name}`
    if (!/^retired-\d+$/.test(name) || (await erasedIndexOf(folder)) >= index) continue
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

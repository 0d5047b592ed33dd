// The `time` file holds the cluster time that this node has counted since its last log entry.
import type { Logger, SavedTime, TimeStore } from '../node/ports.ts'
import { CorruptionError } from './errors.ts'
import type { FileSystem } from './file-system.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'

/** `path` is `groups/0/time` in the data directory. A damaged file is ignored, because that only delays expiry. */
export async function openTimeFile(fileSystem: FileSystem, path: string, logger: Logger): Promise<TimeStore> {
  const recovered = await readSmallFile(fileSystem, path).catch((error: unknown) => {
    if (!(error instanceof CorruptionError)) throw error
    logger.warn({ path }, 'the saved cluster time is damaged: continuing from the time in the log')
  })
  return { recovered: recovered as SavedTime | undefined, save: (time) => replaceSmallFile(fileSystem, path, time) }
}

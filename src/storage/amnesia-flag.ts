// The `amnesia` file marks a log that has lost acknowledged entries. The node must not vote while the file exists, even
// after another restart.
import type { AmnesiaFlag } from '../node/ports.ts'
import { directoryOf, type FileSystem } from './file-system.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'

/** `path` is `groups/0/amnesia` in the data directory. */
export async function openAmnesiaFlag(fileSystem: FileSystem, path: string): Promise<AmnesiaFlag> {
  let isSet = (await readSmallFile(fileSystem, path)) !== undefined
  return {
    get isSet() {
      return isSet
    },
    async set() {
      await replaceSmallFile(fileSystem, path, { amnesiac: true })
      isSet = true
    },
    async clear() {
      await fileSystem.remove(path)
      await fileSystem.syncDirectory(directoryOf(path))
      isSet = false
    },
  }
}

// Small files that are replaced atomically. Each has one line of JSON and one line with its checksum. The new version
// is written to a temporary file, synced and renamed, and then the directory is synced. A crash leaves either the old
// or the new version.
import { crc32 } from '../lib/checksum.ts'
import { CorruptionError } from './errors.ts'
import { directoryOf, readWholeFile, type FileSystem } from './file-system.ts'

/**
 * Returns the parsed content, or undefined if the file does not exist. Throws {@link CorruptionError} if it is corrupt.
 */
export async function readSmallFile(fileSystem: FileSystem, path: string): Promise<unknown> {
  const bytes = await readWholeFile(fileSystem, path)
  if (bytes === undefined) return undefined
  // The previous process may have stopped before the rename was durable. The content must be durable before it is used.
  await fileSystem.syncDirectory(directoryOf(path))
  const text = bytes.toString('utf8')
  const end = text.indexOf('\n')
  const body = text.slice(0, end + 1)
  if (end < 0 || text.slice(end + 1) !== checksumLine(body)) {
    throw new CorruptionError({ file: path, offset: Math.max(end, 0) }, 'its checksum does not match')
  }
  try {
    return JSON.parse(body)
  } catch {
    throw new CorruptionError({ file: path, offset: 0 }, 'its checksum is correct, but it is not JSON')
  }
}

/** Resolves when the new content is durable. Calls for one path must not overlap. */
export async function replaceSmallFile(fileSystem: FileSystem, path: string, content: object): Promise<void> {
  const temporary = `${path}.tmp`
  if ((await fileSystem.stat(temporary)) !== undefined) await fileSystem.remove(temporary)
  const body = `${JSON.stringify(content)}\n`
  const handle = await fileSystem.open(temporary, { mode: 'create', isDurable: false })
  try {
    await handle.write(Buffer.from(body + checksumLine(body)), 0)
    await handle.sync()
  } finally {
    await handle.close()
  }
  await fileSystem.rename(temporary, path)
  await fileSystem.syncDirectory(directoryOf(path))
}

const checksumLine = (body: string): string => `crc32 ${crc32(Buffer.from(body)).toString(16).padStart(8, '0')}\n`

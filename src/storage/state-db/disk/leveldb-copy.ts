// Copies an open LevelDB database that is not being written to, although LevelDB may be compacting it. Finished
// SSTables are immutable, so they are hard-linked. Log files may change, so they are copied.
//
// Only SSTables listed in the manifest are linked. Linking an unfinished one would destroy the original, because the
// copy would reuse its file number and truncate it.
//
// The logs are copied first. Without writes, a later log stays empty, and LevelDB deletes a log only after the manifest
// lists its SSTable. The copied logs therefore complete every version that is read afterwards, and the copy takes the
// first of these whose SSTables it could all link.
import { constants, promises as fs } from 'node:fs'
import { FileSystemError } from '../../errors.ts'
import { linkOrCopy, syncFile } from '../../../platform/files.ts'
import { fileName, readVersion, type ManifestVersion } from './leveldb-manifest.ts'
import { readIntactVersion } from './torn-manifest.ts'

/** Does most of the work of a later `copyDatabase`. Writes may continue meanwhile. */
export async function prepareDatabaseCopy(from: string, to: string): Promise<void> {
  try {
    await unlessDeleted(readVersion(from).then((version) => linkTables(from, to, version, new Set())))
  } catch (error) {
    throw copyError(from, error)
  }
}

export async function copyDatabase(from: string, to: string, read = readVersion): Promise<void> {
  try {
    await copyNewLogs(from, to)
    // The manifest keeps an incomplete end, which may be damage. Opening the copy decides that.
    const { manifest, size } = await linkVersion(from, to, read)
    await fs.copyFile(`${from}/${manifest}`, `${to}/${manifest}`, constants.COPYFILE_FICLONE)
    await fs.truncate(`${to}/${manifest}`, size)
    await fs.writeFile(`${to}/CURRENT`, `${manifest}\n`)
  } catch (error) {
    throw copyError(from, error)
  }
}

/** Copies a closed database without the torn end of its manifest, and syncs the files. */
export async function copyRepaired(from: string, to: string): Promise<void> {
  await copyDatabase(from, to, readIntactVersion)
  for (const entry of await fs.readdir(to, { withFileTypes: true }))
    if (entry.isFile()) await syncFile(`${to}/${entry.name}`)
}

async function copyNewLogs(from: string, to: string): Promise<void> {
  const copied = await filesIn(to, '.log')
  for (const name of await filesIn(from, '.log'))
    if (!copied.includes(name))
      await unlessDeleted(fs.copyFile(`${from}/${name}`, `${to}/${name}`, constants.COPYFILE_FICLONE))
}

/**
 * Leaves exactly the SSTables of one version in `to`. A further round links only the output of the compactions since
 * the previous one. Each compaction moves data to a deeper level, so their number is finite without writes. A manual
 * compaction also starts a new log, so callers treat it as a write.
 */
async function linkVersion(from: string, to: string, read: typeof readVersion): Promise<ManifestVersion> {
  const linked = new Set(await filesIn(to, '.ldb'))
  // A closed database is copied as it is: `readIntactVersion` has already judged its missing log.
  const needsLog = read !== readIntactVersion
  let version: ManifestVersion
  let deleted: string[] = []
  do {
    version = await read(from)
    // LevelDB deletes a file only after it has written a version without it.
    for (const name of deleted)
      if (version.tables.has(name) || name === logOf(version))
        throw new FileSystemError('ENOENT', 'link', `${from}/${name}`)
    deleted = await linkTables(from, to, version, linked)
    // A flush may have started an empty log. Without its log, a version would open and silently lack writes.
    await copyNewLogs(from, to)
    if (needsLog && !(await filesIn(to, '.log')).includes(logOf(version))) deleted.push(logOf(version))
  } while (deleted.length > 0)
  for (const name of linked) if (!version.tables.has(name)) await fs.rm(`${to}/${name}`)
  return version
}

/** Adds the SSTables of a version to `linked`. Returns those that no longer exist. */
async function linkTables(
  from: string,
  to: string,
  { tables }: ManifestVersion,
  linked: Set<string>,
): Promise<string[]> {
  for (const name of tables.keys())
    if (!linked.has(name))
      await unlessDeleted(linkOrCopy(`${from}/${name}`, `${to}/${name}`).then(() => linked.add(name)))
  return [...tables.keys()].filter((name) => !linked.has(name))
}

const logOf = ({ logNumber }: ManifestVersion): string => fileName(logNumber, 'log')

const filesIn = async (directory: string, suffix: string): Promise<string[]> =>
  (await fs.readdir(directory)).filter((name) => name.endsWith(suffix))

const unlessDeleted = (copying: Promise<unknown>): Promise<unknown> =>
  copying.catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })

const copyError = (from: string, error: unknown): FileSystemError =>
  error instanceof FileSystemError
    ? error
    : new FileSystemError((error as NodeJS.ErrnoException).code ?? 'EIO', 'copy', from, error)

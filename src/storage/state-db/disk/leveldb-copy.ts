// Copies an open LevelDB database that is not being written to, although LevelDB may be compacting it. Finished
// SSTables are immutable, so they are hard-linked. Log files may change, so they are copied.
//
// Only SSTables listed in the manifest are linked. Linking an unfinished one would destroy the original, because the
// copy would reuse its file number and truncate it.
import { constants, promises as fs } from 'node:fs'
import { FileSystemError } from '../../errors.ts'
import { linkOrCopy, syncFile } from '../../../platform/files.ts'
import { readVersion } from './leveldb-manifest.ts'
import { readIntactVersion } from './torn-manifest.ts'

/** The copy restarts whenever a LevelDB compaction finishes during it, which is rare without writes. */
const ATTEMPTS_MAX = 100

export async function copyDatabase(from: string, to: string, read = readVersion): Promise<void> {
  try {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) if (await copyOnce(from, to, read)) return
  } catch (error) {
    throw new FileSystemError((error as NodeJS.ErrnoException).code ?? 'EIO', 'copy', from, error)
  }
  throw new FileSystemError('EBUSY', 'copy', from)
}

/** Copies a closed database without the torn end of its manifest, and syncs the files. */
export async function copyRepaired(from: string, to: string): Promise<void> {
  await copyDatabase(from, to, readIntactVersion)
  for (const entry of await fs.readdir(to, { withFileTypes: true }))
    if (entry.isFile()) await syncFile(`${to}/${entry.name}`)
}

/** Returns false, and removes the partial copy, if LevelDB switched to a new version during the copy. */
async function copyOnce(from: string, to: string, read: typeof readVersion): Promise<boolean> {
  const { manifest, edits, tables } = await read(from)
  const logs = (await fs.readdir(from)).filter((name) => name.endsWith('.log'))
  await fs.writeFile(`${to}/${manifest}`, edits)
  await fs.writeFile(`${to}/CURRENT`, `${manifest}\n`)
  let isComplete = true
  try {
    for (const name of tables.keys()) await linkOrCopy(`${from}/${name}`, `${to}/${name}`)
    for (const name of logs) await fs.copyFile(`${from}/${name}`, `${to}/${name}`, constants.COPYFILE_FICLONE)
  } catch (error) {
    // A file disappears only after LevelDB has written a version without it.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    isComplete = false
  }
  const now = await read(from)
  if (isComplete && now.manifest === manifest && now.edits.length === edits.length) return true
  for (const name of [manifest, 'CURRENT', ...tables.keys(), ...logs]) await fs.rm(`${to}/${name}`, { force: true })
  return false
}

// Protects LevelDB's logs while it opens a database. If it cannot read one, it skips the rest, deletes the file and
// reports success. Only its text file LOG mentions the error, and the binding has no `paranoid_checks`.
//
// Each log therefore has a second name during the opening. After such an error, the logs of that opening return in
// their order, under numbers that LevelDB has yet to replay. Nothing was written since, so a second replay is harmless.
import { promises as fs } from 'node:fs'
import { levelDbWritesReport, linkOrCopy, syncFile } from '../../../platform/files.ts'
import { readWholeFile } from '../../file-system.ts'
import { nodeFileSystem } from '../../node-file-system.ts'
import { StateCorruptionError } from '../format/errors.ts'
import { fileName } from './leveldb-manifest.ts'
import { readIntactVersion } from './torn-manifest.ts'

/**
 * Call before opening. It first completes what an interrupted opening has left. Throws if the manifest is corrupt,
 * because LevelDB takes some damage for its end, and would delete all later tables.
 */
export async function keepLogs(where: string): Promise<void> {
  if ((await nodeFileSystem.stat(`${where}/CURRENT`)) === undefined)
    throw new StateCorruptionError(where, 'CURRENT is missing')
  await releaseLogs(where)
  const { logNumber, nextFile } = await readIntactVersion(where)
  if (!levelDbWritesReport(where)) return
  // An older log is obsolete. Replaying it would override later writes.
  const logs = (await fs.readdir(where)).filter((name) => name.endsWith('.log') && parseInt(name) >= logNumber)
  for (const name of logs) {
    const kept = `${where}/${name}.${nextFile}.kept`
    await linkOrCopy(`${where}/${name}`, kept)
    // If a power failure left only its beginning, replaying that would override its end.
    await syncFile(kept)
  }
}

/** Call after opening. Returns the reason if LevelDB may have skipped a log. The database must then not be used. */
export async function releaseLogs(where: string): Promise<string | undefined> {
  const names = await fs.readdir(where)
  const kept = names.filter((name) => name.endsWith('.kept')).sort((a, b) => parseInt(a) - parseInt(b))
  if (kept.length === 0) return undefined
  const failure = await findReplayFailure(where)
  const mustRestore = failure !== undefined && (await isJustOpened(where, kept[0]!))
  let lastNumber = names.reduce((last, name) => Math.max(last, parseInt(name) || 0), 0)
  for (const name of kept) {
    const path = `${where}/${name}`
    if (mustRestore) await fs.rename(path, `${where}/${fileName(++lastNumber, 'log')}`)
    else await fs.rm(path)
    await nodeFileSystem.syncDirectory(where)
  }
  return failure
}

/**
 * Whether the opening that kept this log has switched to its manifest, and nothing was written since. Before that,
 * LevelDB still has the original logs. Afterwards, as after a run of an earlier release, they are outdated.
 */
async function isJustOpened(where: string, kept: string): Promise<boolean> {
  const { manifest, logNumber } = await readIntactVersion(where)
  const log = await nodeFileSystem.stat(`${where}/${fileName(logNumber, 'log')}`)
  return kept.endsWith(`.${Number(manifest.split('-')[1])}.kept`) && (log?.sizeBytes ?? 0) === 0
}

/** Every opening starts a new LOG, and ends by deleting the previous manifest, which has file type 3. */
async function findReplayFailure(where: string): Promise<string | undefined> {
  const report = (await readWholeFile(nodeFileSystem, `${where}/LOG`))?.toString() ?? ''
  if (!report.includes('Delete type=3')) return `${where}/LOG could not be written`
  return /ignoring error.*?(IO error: .*)/i.exec(report)?.[1]
}

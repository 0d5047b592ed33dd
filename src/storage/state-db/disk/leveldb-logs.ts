// Protects LevelDB's logs while it opens a database. If it cannot read one, it skips the rest, deletes the file and
// reports success. Only its text file LOG mentions the error, and the binding has no `paranoid_checks`.
//
// Each log therefore has a second name during the opening. After such an error, the logs of that opening return in
// their order, under numbers that LevelDB has yet to replay. Nothing was written since, so a second replay is harmless.
import { promises as fs } from 'node:fs'
import { linkOrCopy, syncFile } from '../../../platform/files.ts'
import { readWholeFile } from '../../file-system.ts'
import { nodeFileSystem } from '../../node-file-system.ts'
import { fileName } from './leveldb-manifest.ts'

const KEPT = '.kept'

/** Call before opening. It first completes what an interrupted opening has left. */
export async function keepLogs(where: string): Promise<void> {
  await releaseLogs(where)
  for (const name of await fs.readdir(where))
    if (name.endsWith('.log')) await linkOrCopy(`${where}/${name}`, `${where}/${name}${KEPT}`)
}

/** Call after opening. Returns the error that LevelDB has ignored, if any. The database must then not be used. */
export async function releaseLogs(where: string): Promise<string | undefined> {
  const names = await fs.readdir(where)
  const kept = names.filter((name) => name.endsWith(`.log${KEPT}`)).sort((a, b) => parseInt(a) - parseInt(b))
  if (kept.length === 0) return undefined
  const report = (await readWholeFile(nodeFileSystem, `${where}/LOG`))?.toString() ?? ''
  const ignored = /ignoring error.*?(IO error: .*)/i.exec(report)?.[1]
  let lastNumber = names.reduce((last, name) => Math.max(last, parseInt(name) || 0), 0)
  for (const name of kept) {
    const [path, log] = [`${where}/${name}`, name.slice(0, -KEPT.length)]
    // Any other log was already obsolete, and would override later writes.
    const wasNeeded = report.includes(log) || new RegExp(`Recovering log #${parseInt(log)}\\b`).test(report)
    if (ignored !== undefined && wasNeeded) {
      await syncFile(path)
      await fs.rm(`${where}/${log}`, { force: true })
      await fs.rename(path, `${where}/${fileName(++lastNumber, 'log')}`)
      await nodeFileSystem.syncDirectory(where)
    } else await fs.rm(path)
  }
  return ignored
}

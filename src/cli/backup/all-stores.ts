// `quorate backup --all-stores`: backs up `main` and every other store, one after another.
import { promises as fs } from 'node:fs'
import { join } from 'node:path'
import { MAIN_STORE, withoutShard } from '../../api/stores.ts'
import { isBucket } from '../../backup/schedule/open-archive.ts'
import { messageOf } from '../../lib/errors.ts'
import { secretFileError } from '../../secret-files.ts'
import type { DataIo } from '../shared/data-io.ts'
import { storeNames } from '../shared/omitted-stores.ts'
import { CommandFailure, EXIT, usageError } from '../shared/output.ts'
import { runCommand } from '../shared/run-command.ts'
import { backup, type BackupOptions } from './backup.ts'
import { recordChange } from '../shared/outcome.ts'

/** A store that fails does not keep the others from being saved. The exit code is that of the first failure. */
export const backupAllStores = (io: DataIo, target: string, options: BackupOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    if (target === '-') throw usageError('--all-stores needs a directory or bucket')
    const tokenFileOf = await findTokens(options)
    const stores = await storeNames(context)
    if (stores[0] !== MAIN_STORE)
      throw usageError(`--all-stores needs the endpoints of main, not those of ${stores[0]}`)
    const exitCodes = new Map<string, number>()
    for (const store of stores) {
      if (context.signal.aborted) break
      const storeIo = Object.create(io, { exitWith: { value: (code: number) => exitCodes.set(store, code) } }) as DataIo
      const storeOptions = { ...options, store, tokenFile: tokenFileOf(store) }
      await backup(storeIo, isBucket(target) ? target : `${target}/`, storeOptions)
    }
    const unsaved = stores.filter((store) => exitCodes.get(store) !== EXIT.ok)
    if (unsaved.length === 0) return EXIT.ok
    if (unsaved.length < stores.length) recordChange(io)
    const exitCode = exitCodes.get(unsaved[0]!) ?? EXIT.notApplied
    throw new CommandFailure('INCOMPLETE', exitCode, `these stores were not saved: ${unsaved.join(', ')}`)
  })

/** A store without a file in --store-tokens gets the command's own token. Shards can share the file of their store. */
async function findTokens({ storeTokens, tokenFile }: BackupOptions): Promise<(store: string) => string | undefined> {
  if (storeTokens === undefined) return () => tokenFile
  const files = await fs.readdir(storeTokens).catch((error: unknown) => {
    const reason = messageOf(secretFileError(storeTokens, error))
    throw new CommandFailure(
      (error as NodeJS.ErrnoException).code!,
      EXIT.notApplied,
      `--store-tokens cannot be read: ${reason}`,
    )
  })
  return (store) => {
    const file = [`${store}.token`, `${withoutShard(store)}.token`].find((name) => files.includes(name))
    return file === undefined || store === MAIN_STORE ? tokenFile : join(storeTokens, file)
  }
}

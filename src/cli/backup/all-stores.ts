// `quorate backup` without --store: saves every store that the target can hold, and fails if any store was left out.
import { promises as fs } from 'node:fs'
import { join } from 'node:path'
import { MAIN_STORE, withoutShard } from '../../api/stores.ts'
import { isBucket } from '../../backup/schedule/open-archive.ts'
import { ClientError } from '../../client/index.ts'
import { messageOf } from '../../lib/errors.ts'
import { secretFileError } from '../../secret-files.ts'
import type { DataIo } from '../shared/data-io.ts'
import { storeNames } from '../shared/omitted-stores.ts'
import { CommandFailure, EXIT, usageError } from '../shared/output.ts'
import { runCommand } from '../shared/run-command.ts'
import { backup, isDirectoryTarget, type BackupOptions } from './backup.ts'
import { recordChange } from '../shared/outcome.ts'

/** A store that fails does not keep the others from being saved. */
export const backupAllStores = (io: DataIo, target: string, options: BackupOptions): Promise<void> =>
  runCommand(io, options, async (context) => {
    const isExplicit = options.allStores === true
    const holdsAll = target !== '-' && (isExplicit || isBucket(target) || (await isDirectoryTarget(target)))
    if (!holdsAll && (isExplicit || options.storeTokens !== undefined))
      throw usageError(`${isExplicit ? '--all-stores' : '--store-tokens'} needs a directory or bucket`)
    const tokenFileOf = await findTokens(options)
    let unlisted: string | undefined
    const stores = await storeNames(context).catch((error: unknown) => {
      // Trying to save main would only wait for the same nodes again.
      if (!(error instanceof ClientError) || error.code === 'UNAVAILABLE' || context.signal.aborted) throw error
      unlisted = `only main was saved, because the other stores could not be listed: ${error.message}`
      return [MAIN_STORE]
    })
    if (isExplicit && stores[0] !== MAIN_STORE)
      throw usageError(`--all-stores needs the endpoints of main, not those of ${stores[0]}`)
    const omittedStores = holdsAll ? [] : stores.slice(1)
    const exitCodes = new Map<string, number>()
    for (const [at, store] of stores.slice(0, holdsAll ? undefined : 1).entries()) {
      if (context.signal.aborted) break
      const storeIo = Object.create(io, { exitWith: { value: (code: number) => exitCodes.set(store, code) } }) as DataIo
      // The first store is the one at the endpoints.
      const own = at === 0 ? options : { ...options, store, tokenFile: tokenFileOf(store) }
      const isOneOfMany = isExplicit || (holdsAll && stores.length > 1)
      const place = holdsAll && !isBucket(target) ? `${target}/` : target
      await backup(storeIo, place, { ...own, ...(isOneOfMany && { allStores: true }) }, omittedStores)
      // The error of the only attempt has been printed.
      if (!isOneOfMany && exitCodes.get(store) !== EXIT.ok) return exitCodes.get(store)!
    }
    const unsaved = stores.filter((store) => exitCodes.get(store) !== EXIT.ok)
    if (unsaved.length === 0 && unlisted === undefined) return EXIT.ok
    const isPartial = unsaved.length < stores.length
    if (isPartial) recordChange(io)
    const exitCode = (isExplicit || !isPartial ? exitCodes.get(unsaved[0]!) : undefined) ?? EXIT.notApplied
    const message = unlisted ?? `these stores were not saved: ${unsaved.join(', ')}`
    const remedy = holdsAll
      ? ''
      : '. To save every store, back up to a directory or bucket. To save only main, pass --store main'
    throw new CommandFailure('INCOMPLETE', exitCode, message + remedy)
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

// Moves the contents of a data directory to a subdirectory when its node rejoins as a new member. Nothing is deleted.
// The `retiring` file records the target first, so that the next start can complete an interrupted move.
import type { FileSystem } from './file-system.ts'
import { readSmallFile, replaceSmallFile } from './small-file.ts'

/** Matches directories of retired contents and the files of an unfinished move. */
export const RETIRED = /^retir(?:ed-\d+|ing(?:\.tmp)?)$/

/** The contents are moved in this order. `identity` goes first, because a directory without it counts as new. */
const CONTENT = ['identity', 'groups', 'incarnations', 'starts'] as const

/** Returns the path of the subdirectory that received the contents. The caller must hold the directory lock. */
export async function retireContent(fileSystem: FileSystem, path: string): Promise<string> {
  const names = await fileSystem.readDirectory(path)
  const numbers = names.map((name) => Number(/^retired-(\d+)$/.exec(name)?.[1] ?? 0))
  const folder = `retired-${Math.max(0, ...numbers) + 1}`
  await replaceSmallFile(fileSystem, `${path}/retiring`, { folder })
  await finishRetirement(fileSystem, path)
  return `${path}/${folder}`
}

/** Completes an interrupted move. */
export async function finishRetirement(fileSystem: FileSystem, path: string): Promise<void> {
  const intent = (await readSmallFile(fileSystem, `${path}/retiring`)) as { readonly folder: string } | undefined
  if (intent === undefined) return
  const target = `${path}/${intent.folder}`
  if ((await fileSystem.stat(target)) === undefined) await fileSystem.makeDirectory(target)
  for (const name of CONTENT)
    if ((await fileSystem.stat(`${path}/${name}`)) !== undefined)
      await fileSystem.rename(`${path}/${name}`, `${target}/${name}`)
  await fileSystem.syncDirectory(target)
  await fileSystem.syncDirectory(path)
  await fileSystem.remove(`${path}/retiring`)
  await fileSystem.syncDirectory(path)
}

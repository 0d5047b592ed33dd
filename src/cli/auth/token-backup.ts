// Protects the first admin token against a repeated `quorate auth init > admin.token`. On the second run the shell
// truncates the file before the command can fail, and the token cannot be recreated. The first run therefore saves a
// backup next to the file, and the second run restores it.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { NewToken } from '../../client/index.ts'
import { write, type DataIo } from '../shared/data-io.ts'
import type { CommonOptions } from '../shared/data-options.ts'
import { writeJson } from '../shared/output.ts'
import { openClient, type CommandContext } from '../shared/run-command.ts'
import { pathOfDescriptor } from '../../platform/descriptors.ts'

/** Does nothing if the platform does not expose the path of a file descriptor. */
export async function backUpToken(io: DataIo, file: number, { id, token }: NewToken): Promise<void> {
  const path = pathOfDescriptor(file)
  if (path === undefined) return
  const copy = `${path}.${id}~`
  writeFileSync(copy, `${token}\n`, { flag: 'wx', mode: 0o600 })
  await write(io.stderr, `saved a backup in ${copy}, in case the shell truncates the file again\n`)
}

/** Writes a backed-up token to stdout if the cluster still accepts it. */
export async function restoreToken(
  { io, endpoints, expected }: CommandContext,
  file: number,
  options: CommonOptions,
): Promise<void> {
  const path = pathOfDescriptor(file)
  if (path === undefined) return
  const directory = dirname(path)
  const isCopy = (name: string): boolean => name.startsWith(`${basename(path)}.`) && name.endsWith('~')
  for (const name of readdirSync(directory).filter(isCopy)) {
    const tokenFile = join(directory, name)
    const client = openClient({ ...options, tokenFile }, { endpoints, expected, sessions: false })
    const { account, tokenId: id } = await client.auth.self()
    await client.close()
    if (account === '') continue
    const token = readFileSync(tokenFile, 'utf8').trim()
    if (options.json === true) await writeJson(io, { token, id, account })
    else await write(io.stdout, `${token}\n`)
    await write(io.stderr, `restored the original token from ${tokenFile}\n`)
    return
  }
}

// Detects the names in a revert that are taken for keys, although only keys below them exist.
import { ClientError, type Key, type RevertResult } from '../../client/index.ts'
import { displayBytes } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { prefixBelow, type HistoryCommandTarget } from './history-target.ts'

export async function missingSlashWarnings(
  context: CommandContext,
  target: HistoryCommandTarget,
  except: readonly string[],
  preview: RevertResult,
): Promise<string[]> {
  const names = 'key' in target ? [target.key] : except.filter((entry) => !entry.endsWith('/'))
  const affected = 'key' in target ? preview.keys.map(({ key }) => key) : preview.excluded
  const warnings: string[] = []
  for (const name of names) {
    if (affected.some((key) => Buffer.from(key).equals(Buffer.from(name)))) continue
    const prefix = prefixBelow(typeof name === 'string' ? name.replace(/\/?\*+$/, '') : name)
    if (!(await hasOnlyKeysBelow(context, name, prefix))) continue
    const [flag, verb] = 'key' in target ? ['', 'revert'] : ['--except ', 'exclude']
    warnings.push(
      `${flag}${displayBytes(name)} names one key, which does not exist; to ${verb} the keys below it, write the prefix ${displayBytes(prefix)}`,
    )
  }
  return warnings
}

/** The history counts too, because a revert often follows a deletion. */
async function hasOnlyKeysBelow({ client, signal }: CommandContext, key: Key, prefix: Key): Promise<boolean> {
  try {
    if ((await client.get(key, { signal })) !== undefined) return false
    if ((await client.page({ prefix, limit: 1, keysOnly: true, signal })).entries.length > 0) return true
    return (await client.history({ prefix }, { limit: 1, signal }).next()).done !== true
  } catch (error) {
    // The revert does not need these reads, for which the account may lack permission.
    if (error instanceof ClientError && !signal.aborted) return false
    throw error
  }
}

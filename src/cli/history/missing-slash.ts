// Detects the names in a revert or a diff that are taken for keys, although only keys below them exist.
import { ClientError, type Key } from '../../client/index.ts'
import { displayBytes } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'
import { prefixBelow } from './history-target.ts'

/** `affected` are the keys that the names have matched. */
export async function missingSlashWarnings(
  context: CommandContext,
  verb: 'revert' | 'exclude' | 'compare',
  names: readonly Key[],
  affected: readonly Key[],
): Promise<string[]> {
  const warnings: string[] = []
  for (const name of names) {
    if (affected.some((key) => Buffer.from(key).equals(Buffer.from(name)))) continue
    const prefix = prefixBelow(typeof name === 'string' ? name.replace(/\/?\*+$/, '') : name)
    if (!(await hasOnlyKeysBelow(context, name, prefix))) continue
    const flag = verb === 'exclude' ? '--except ' : ''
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
    // The command does not need these reads, for which the account may lack permission.
    if (error instanceof ClientError && !signal.aborted) return false
    throw error
  }
}

// Detects a key or prefix that matches nothing. In a command, that is usually a typo. Nodes accept such a name from
// applications, unless it is evidently a prefix.
import { ClientError, type Moment } from '../../client/index.ts'
import { displayBytes, usageError } from '../shared/output.ts'
import type { CommandContext } from '../shared/run-command.ts'
import type { HistoryCommandTarget } from './history-target.ts'

/** Whether a key of the target exists, or has changed after `since`. Undefined if that cannot be known. */
export async function isKnown(
  { client, signal }: CommandContext,
  target: HistoryCommandTarget,
  since?: Moment,
): Promise<boolean | undefined> {
  try {
    const current =
      'key' in target
        ? await client.get(target.key, { signal })
        : (await client.page({ ...target, limit: 1, keysOnly: true, signal })).entries[0]
    return current !== undefined || (await client.history(target, { since, limit: 1, signal }).next()).done !== true
  } catch (error) {
    // The command itself may not need to read this.
    if (error instanceof ClientError && error.code === 'PERMISSION_DENIED') return undefined
    throw error
  }
}

/** Throws if a name in --except matches no key that exists, or that has existed since then. */
export async function checkExcluded(
  context: CommandContext,
  target: HistoryCommandTarget,
  since: Moment,
): Promise<void> {
  if ((await isKnown(context, target, since)) !== false) return
  const name = displayBytes('key' in target ? target.key : target.prefix)
  throw usageError(`--except ${name} matches no key, neither now nor since that point in time; check its spelling`)
}

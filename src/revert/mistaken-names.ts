// Rejects the names in a diff or a revert that are evidently mistakes. A name that merely matches nothing is accepted,
// because an application may always exclude a prefix that happens to be empty today.
import { QuorateError } from '../api/errors.ts'
import { intendedPrefix, quotedKey } from '../api/intended-prefix.ts'
import { isInRange, rangesOverlap, singleKeyOf } from '../api/ranges.ts'
import type { HistoryAccess } from './history-access.ts'
import type { RevertScope } from './revert-plan.ts'

export async function checkNames(
  node: HistoryAccess,
  { range, from, except }: Pick<RevertScope, 'range' | 'from' | 'except'>,
): Promise<void> {
  const outside = except.find((one) => !rangesOverlap(one, range))
  if (outside !== undefined)
    throw new QuorateError(
      'BAD_PARAMETER',
      `The name ${quotedKey(outside.from)} in except is outside the reverted keys; specify the full key or prefix.`,
    )
  const excludedPrefixes = except.filter((one) => singleKeyOf(one) === undefined)
  for (const named of [range, ...except]) {
    const key = singleKeyOf(named)
    // A final slash is deliberate here, because the request could have named a prefix instead.
    if (key === undefined || key.endsWith('/')) continue
    const prefix = await node.briefly((reader) => intendedPrefix(reader, key, from)).catch(unlessDenied)
    // `['mail', 'mail/']` correctly excludes a group of settings, whichever keys hold it.
    if (prefix === undefined || excludedPrefixes.some((one) => isInRange(one, prefix))) continue
    throw new QuorateError(
      'BAD_PARAMETER',
      `${quotedKey(key)} names one key, which does not exist. For the keys below it, specify the prefix ${quotedKey(prefix)}.`,
    )
  }
}

/** The request itself may not need the permission to read the keys below a name. */
function unlessDenied(error: unknown): undefined {
  if (!(error instanceof QuorateError) || error.code !== 'PERMISSION_DENIED') throw error
}

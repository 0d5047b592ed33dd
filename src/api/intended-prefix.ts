// Recognizes a prefix that was given in place of a key, such as `users/42` or `users/42/` if only `users/42/password`
// exists. A purge or a revert of such a name would report success without doing what was meant.
import { keyToBytes, type KeyString } from '../lib/bytes.ts'
import type { KeyRange } from './commands.ts'
import { rangeOfKey, rangeOfPrefix } from './ranges.ts'

/** The read of the same name in the node's facade. */
interface KeyFinder {
  changedKeys(query: { range: KeyRange; after: number; includesUnchanged: true; limit: number }): Promise<FoundKeys>
}

interface FoundKeys {
  readonly keys: readonly unknown[]
  readonly rest: KeyRange | undefined
  readonly compactRevision: number
  readonly deletionsFrom: number
}

/** Returns the prefix if keys have existed below `key` since the revision `since`, but `key` itself has not. */
export async function intendedPrefix(node: KeyFinder, key: KeyString, since: number): Promise<KeyString | undefined> {
  const find = async (range: KeyRange): Promise<FoundKeys> => {
    const page = await node.changedKeys({ range, after: since, includesUnchanged: true, limit: 1 })
    return page.keys.length > 0 || page.rest === undefined ? page : find(page.rest)
  }
  const { keys, compactRevision, deletionsFrom } = await find(rangeOfKey(key))
  const isWrittenAsPrefix = /[/:*]$/.test(key)
  // If deletions have been forgotten, the key may have existed, and its values may still be in the files.
  const mayBeForgotten = !isWrittenAsPrefix && since < Math.min(compactRevision, deletionsFrom)
  if (keys.length > 0 || mayBeForgotten) return undefined
  const prefix = isWrittenAsPrefix ? key.replace(/\*$/, '') : `${key}/`
  return (await find(rangeOfPrefix(prefix))).keys.length > 0 ? prefix : undefined
}

export const quotedKey = (key: KeyString): string => JSON.stringify(keyToBytes(key).toString())

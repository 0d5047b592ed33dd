// Rejects the purge of a prefix, which would erase nothing and still be reported as complete. Any other unknown key is
// accepted, because the files may still hold the values of a key that has left the history.
import { callNode } from '../../api/call-node.ts'
import { QuorateError } from '../../api/errors.ts'
import { intendedPrefix, quotedKey } from '../../api/intended-prefix.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { ChangedKeysQuery, ChangedKeysResult, NodeReadOptions } from '../facade.ts'
import type { Listings } from '../reads/listings.ts'

export async function checkPurgedName(
  listings: Pick<Listings, 'changedKeys'>,
  key: KeyString,
  options: NodeReadOptions,
): Promise<void> {
  const changedKeys = (query: ChangedKeysQuery): Promise<ChangedKeysResult> =>
    callNode((done) => listings.changedKeys(query, options, done))
  const prefix = await intendedPrefix({ changedKeys }, key, 0)
  if (prefix === undefined) return
  throw new QuorateError(
    'BAD_PARAMETER',
    `No version of the key ${quotedKey(key)} was found, and a purge does not take a prefix. Purge each key under ${quotedKey(prefix)} separately. If this key did exist, write it and delete it first.`,
  )
}

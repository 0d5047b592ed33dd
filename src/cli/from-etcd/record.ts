// The checkpoint of an etcd import, which is stored as a key in this store.
import type { Entry } from '../../client/index.ts'
import { isCount, isObject } from '../../client/values/json.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { CommandFailure, EXIT, shownBytes } from '../shared/output.ts'
import type { Moment } from './source.ts'
import { RECORDS } from './wanted.ts'
import type { Naming } from './wanted.ts'

export interface Record extends Omit<Moment, 'cluster'> {
  /** True if no keys were skipped, other than leased keys. */
  readonly isWhole: boolean
}

export const recordKey = ({ cluster }: Moment, { to }: Naming): KeyString => `${RECORDS}${to}${cluster}`

export const recordText = ({ revision, term }: Moment, naming: Naming, isWhole: boolean): string =>
  JSON.stringify({ revision, term, prefix: prefixText(naming), isWhole })

const prefixText = ({ from }: Naming): string => shownBytes(keyToBytes(from))

/** Returns undefined if the entry is not a valid checkpoint or belongs to another source prefix. */
export function recordOf(entry: Entry, naming: Naming): Record | undefined {
  let record: unknown
  try {
    record = entry.json()
  } catch {
    return undefined
  }
  if (!isObject(record)) return undefined
  const { revision, term, prefix, isWhole } = record
  if (!isCount(revision) || !isCount(term) || prefix !== prefixText(naming)) return undefined
  return { revision, term, isWhole: isWhole === true }
}

export const itself = (): CommandFailure =>
  new CommandFailure(
    'BAD_PARAMETER',
    EXIT.usage,
    '--from-etcd names the cluster into which it would copy. To copy keys within it, use quorate export and quorate import',
  )

export const wentBack = (now: Moment, { revision }: Record, key: KeyString): CommandFailure =>
  new CommandFailure(
    'CONFLICT',
    EXIT.notApplied,
    `etcd is at revision ${now.revision}, and was copied up to revision ${revision} before: it was emptied, or restored from a backup. ` +
      `Nothing was changed here. To delete here what it has no more, delete the key ${shownBytes(keyToBytes(key))} and start again`,
  )

export const rival = (key: KeyString): CommandFailure =>
  new CommandFailure(
    'CONFLICT',
    EXIT.notApplied,
    `somebody else has changed the key ${shownBytes(keyToBytes(key))}: if another import copies the same keys of this etcd, end one of them`,
  )

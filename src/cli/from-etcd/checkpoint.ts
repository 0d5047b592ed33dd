// The checkpoint of an etcd import, which is stored as a key in this store.
import { isObject, isCount } from '../../lib/objects.ts'
import type { Entry } from '../../client/index.ts'
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import { CommandFailure, EXIT, displayBytes, usageError } from '../shared/output.ts'
import type { EtcdPosition } from './source.ts'
import { CHECKPOINT_PREFIX, type KeyMapping } from './desired-key.ts'

export interface ImportCheckpoint extends Omit<EtcdPosition, 'cluster'> {
  /** True if no keys were skipped, other than leased keys. */
  readonly isWhole: boolean
}

export const checkpointKey = ({ cluster }: EtcdPosition, { to }: KeyMapping): KeyString =>
  `${CHECKPOINT_PREFIX}${to}${cluster}`

export const encodeCheckpoint = ({ revision, term }: EtcdPosition, mapping: KeyMapping, isWhole: boolean): string =>
  JSON.stringify({ revision, term, prefix: prefixText(mapping), isWhole })

const prefixText = ({ from }: KeyMapping): string => displayBytes(keyToBytes(from))

/** Returns undefined if the entry is not a valid checkpoint or belongs to another source prefix. */
export function decodeCheckpoint(entry: Entry, mapping: KeyMapping): ImportCheckpoint | undefined {
  let record: unknown
  try {
    record = entry.json()
  } catch {
    return undefined
  }
  if (!isObject(record)) return undefined
  const { revision, term, prefix, isWhole } = record
  if (!isCount(revision) || !isCount(term) || prefix !== prefixText(mapping)) return undefined
  return { revision, term, isWhole: isWhole === true }
}

export const selfImportError = (): CommandFailure =>
  usageError(
    '--from-etcd points to the destination cluster itself. To copy keys within a cluster, use quorate export and quorate import',
  )

export const regressionError = (now: EtcdPosition, { revision }: ImportCheckpoint, key: KeyString): CommandFailure =>
  new CommandFailure(
    'CONFLICT',
    EXIT.notApplied,
    `etcd is at revision ${now.revision}, but an earlier import reached revision ${revision}, so etcd was reset or restored from a backup. ` +
      `Nothing was changed. To import it anyway and delete the keys that etcd no longer has, delete the key ${displayBytes(keyToBytes(key))} and run the command again`,
  )

export const concurrentImportError = (key: KeyString): CommandFailure =>
  new CommandFailure(
    'CONFLICT',
    EXIT.notApplied,
    `another client has changed the checkpoint key ${displayBytes(keyToBytes(key))}; if a second import is copying the same keys, stop one of them`,
  )

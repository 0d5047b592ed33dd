// Maps an etcd key to its desired state in this store.
import { putCommand } from '../../client/options/commands.ts'
import { ClientError } from '../../client/index.ts'
import { keyOfString } from '../../client/entries/keys.ts'
import { checkCommand } from '../../client/calls/batch-request.ts'
import type { KeyValue } from '../../server/etcd/messages.ts'
import { ZERO_ID } from '../../server/etcd/schema.ts'
import { keyFromBytes, type KeyString } from '../../lib/bytes.ts'
import type { EtcdKeyChange } from './revision-reader.ts'

/** Prefix of the import checkpoints. Keys under it are never copied. */
export const CHECKPOINT_PREFIX = 'quorate/from-etcd/'

/** Why an etcd key is missing from this store or differs from etcd. */
export type SkipReason = 'lease' | 'refused' | 'changed'

export interface DesiredKey {
  /** The key in this store. */
  readonly name: KeyString
  /** The desired value, or undefined if the key must not exist. */
  readonly value: Uint8Array | undefined
  readonly hasLease: boolean
  /** The etcd revision that produced this state. */
  readonly revision: number
  /** Set if the key exists in etcd but cannot be copied. */
  readonly skip?: { readonly why: SkipReason; readonly detail?: string }
  /** The key was just created in etcd, so it probably does not exist in this store. */
  readonly isNew?: boolean | undefined
}

export interface KeyMapping {
  /** `from` is the prefix in etcd, and `to` replaces it in this store. */
  readonly from: KeyString
  readonly to: KeyString
  readonly copiesLeased: boolean
}

/** Returns undefined for checkpoint keys, which are never copied. */
export function desiredKeyOf(
  kv: KeyValue,
  isDeleted: boolean,
  { from, to, copiesLeased }: KeyMapping,
): DesiredKey | undefined {
  const name = to + keyFromBytes(kv.key).slice(from.length)
  if (name.startsWith(CHECKPOINT_PREFIX)) return undefined
  const hasLease = kv.lease !== ZERO_ID
  const absent = { name, value: undefined, hasLease: false, revision: kv.mod_revision }
  if (isDeleted) return absent
  const detail = rejectionReason(name, kv.value)
  if (detail !== undefined) return { ...absent, skip: { why: 'refused', detail } }
  if (hasLease && !copiesLeased) return { ...absent, skip: { why: 'lease' } }
  return { name, value: kv.value, hasLease, revision: kv.mod_revision }
}

export function desiredKeyOfChange({ kv, isDeleted }: EtcdKeyChange, mapping: KeyMapping): DesiredKey | undefined {
  const keys = desiredKeyOf(kv, isDeleted, mapping)
  return keys && { ...keys, isNew: !isDeleted && kv.version === 1 }
}

/** Returns the reason why this store would reject the key or value, if any. */
function rejectionReason(name: KeyString, value: Uint8Array): string | undefined {
  try {
    checkCommand(putCommand(keyOfString(name), value, {}))
    return undefined
  } catch (error) {
    if (error instanceof ClientError) return error.message
    throw error
  }
}

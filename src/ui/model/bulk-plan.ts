// The rules for renaming, copying and deleting a folder or a key, and the single transaction that does it.
import { WIRE_LIMITS } from '../../api/limits.ts'
import { NOTE_LENGTH_MAX } from './history.ts'
import type { KeyScope } from './grants.ts'
import { labelOf, toBase64url, type UiKey } from './key-names.ts'

export type BulkAction = 'Rename' | 'Copy' | 'Delete'

export interface BulkKey {
  readonly name: UiKey
  readonly revision: number
  readonly contentType: string
  /** The size of the value. */
  readonly bytes: number
}

/** An action and its keys, as they were shown to the user. */
export interface BulkPlan {
  readonly action: BulkAction
  readonly source: KeyScope
  readonly keys: readonly BulkKey[]
  /** The number of keys with a lease. They stay, because a second copy of a lock's key would admit a second holder. */
  readonly skippedCount: number
  /** The number of keys in the source. `keys` and `skippedCount` are incomplete if the action exceeds its limit. */
  readonly totalCount: number
  /** Keys outside the source that are parents or children of its keys. */
  readonly relatives: readonly UiKey[]
}

/** A transaction has at most 128 comparisons. A rename or a copy needs one for the old name and one for the new. */
export const BULK_KEYS_MAX: Readonly<Record<BulkAction, number>> = { Rename: 64, Copy: 64, Delete: 128 }

export const newNameOf = (name: UiKey, source: KeyScope, destination: UiKey): UiKey =>
  destination + name.slice(source.name.length)

/** The body of POST /v1/txn. `values64` has the value of each key, in base64url. */
export function transactionOf(
  { action, source, keys }: BulkPlan,
  destination: UiKey,
  values64: readonly string[],
): string {
  const conditions: object[] = []
  const writes: object[] = []
  for (const [nth, { name, revision, contentType }] of keys.entries()) {
    conditions.push({ key64: toBase64url(name), modRevision: revision })
    if (action !== 'Copy') writes.push({ delete: { key64: toBase64url(name) } })
    if (action === 'Delete') continue
    const key64 = toBase64url(newNameOf(name, source, destination))
    conditions.push({ key64, modRevision: 0 })
    writes.push({ put: { key64, value64: values64[nth] ?? '', contentType } })
  }
  // oxlint-disable-next-line unicorn/no-thenable
  return JSON.stringify({ if: conditions, then: writes })
}

export function fitsOneTransaction(plan: BulkPlan, destination: UiKey): boolean {
  const { action, keys } = plan
  const valueBytes = action === 'Delete' ? 0 : keys.reduce((sum, { bytes }) => sum + Math.ceil((bytes * 4) / 3), 0)
  return (
    keys.length <= BULK_KEYS_MAX[action] &&
    transactionOf(plan, destination, []).length + valueBytes <= WIRE_LIMITS.txnBytesMax
  )
}

/** A folder's name always ends with a slash, so the user may omit it. */
export const destinationOf = (typed: UiKey, { isKey }: KeyScope): UiKey =>
  isKey || /^$|\/$/.test(typed) ? typed : `${typed}/`

/** Returns the reason why the keys cannot get this name, if there is one. */
export function destinationError({ name, isKey }: KeyScope, destination: UiKey): string | undefined {
  if (destination === '' || destination === name) return 'Enter a new name.'
  if (isKey) return destination.endsWith('/') ? 'Enter the name of the key after the last slash.' : undefined
  if (!destination.startsWith(name) && !name.startsWith(destination)) return undefined
  return `${labelOf(name)} and ${labelOf(destination)} overlap. Neither folder may contain the other.`
}

/** The parents of `a/b/c`, and of the folder `a/b/`, are the keys `a` and `a/b`. */
export const parentKeysOf = (name: UiKey): UiKey[] =>
  Array.from(name.matchAll(/(?!^)\//g), ({ index }) => name.slice(0, index))

/** Finds a parent and its child, of which at least one is in `written`. */
export function findNested(written: readonly UiKey[], others: readonly UiKey[]): readonly [UiKey, UiKey] | undefined {
  for (const name of written) {
    for (const other of [...written, ...others]) {
      if (other.startsWith(`${name}/`)) return [name, other]
      if (name.startsWith(`${other}/`)) return [other, name]
    }
  }
  return undefined
}

/** The history stays with the old names, so the note of a rename says where to find it. */
export function defaultNote({ action, source }: Pick<BulkPlan, 'action' | 'source'>): string {
  if (action !== 'Rename') return ''
  const note = `Renamed from ${labelOf(source.name)}`
  // The input counts UTF-16 units, so the cut may split a surrogate pair.
  return note.length <= NOTE_LENGTH_MAX ? note : `${note.slice(0, NOTE_LENGTH_MAX - 1).replace(/\p{Cs}$/u, '')}…`
}

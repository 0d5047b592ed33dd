// Works out which keys an account with limited permissions can read.
import type { Grant } from '../../api/json/accounts.ts'
import { keyOfText, type UiKey } from './key-names.ts'

/** One key, or all keys with a prefix. */
export interface KeyScope {
  readonly name: UiKey
  readonly isKey: boolean
}

/** Returns the readable keys and prefixes that start with `folder`, in byte order and without overlaps. */
export function readableScopes(grants: readonly Grant[], folder: UiKey): KeyScope[] {
  const sorted = grants
    .filter(({ allow }) => allow.includes('read'))
    .map(({ key, prefix = '' }) => ({ name: keyOfText(key ?? prefix), isKey: key !== undefined }))
    .filter(({ name }) => name.startsWith(folder))
    .sort(widestFirst)
  const scopes: KeyScope[] = []
  for (const scope of sorted) {
    const last = scopes.at(-1)
    if (last === undefined || !covers(last, scope)) scopes.push(scope)
  }
  return scopes
}

function widestFirst(a: KeyScope, b: KeyScope): number {
  if (a.name === b.name) return Number(a.isKey) - Number(b.isKey)
  return a.name < b.name ? -1 : 1
}

const covers = (outer: KeyScope, inner: KeyScope): boolean =>
  outer.isKey ? inner.name === outer.name : inner.name.startsWith(outer.name)

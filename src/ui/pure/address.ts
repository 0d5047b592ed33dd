// Parses and formats the URL fragment, which identifies the view, the prefix and the open key.
import { decodeKey, encodeKey } from './names.ts'
import type { KeyName } from './names.ts'

export const VIEWS = ['keys', 'live', 'cluster', 'locks', 'figures'] as const
export type View = (typeof VIEWS)[number]

export interface Place {
  readonly view: View
  /** The prefix of the keys that are listed or watched. */
  readonly prefix: KeyName
  /** The open key. Undefined if no key is open, and in views other than Keys. */
  readonly key: KeyName | undefined
  /** Whether the history is displayed: that of the open key or, if no key is open, that of the prefix. */
  readonly isPast?: boolean
}

const ADDRESS = /^#?\/?(\w*)\/?([^?]*)(?:\?key=(.*))?$/
const PAST = /[?&]history$/

/** An unrecognized fragment opens the root of the Keys view. */
export function parseAddress(hash: string): Place {
  const isPast = PAST.test(hash)
  const [, name = '', prefix = '', key] = ADDRESS.exec(hash.replace(PAST, '')) ?? []
  const view = VIEWS.find((candidate) => candidate === name) ?? 'keys'
  return {
    view,
    prefix: decodeKey(prefix),
    key: key === undefined || key === '' ? undefined : decodeKey(key),
    ...(isPast ? { isPast } : {}),
  }
}

export function addressOf({ view, prefix = '', key, isPast }: Partial<Place> & Pick<Place, 'view'>): string {
  const parts = [...(key === undefined ? [] : [`key=${encodeKey(key)}`]), ...(isPast === true ? ['history'] : [])]
  return `#/${view}/${encodeKey(prefix)}${parts.length === 0 ? '' : `?${parts.join('&')}`}`
}

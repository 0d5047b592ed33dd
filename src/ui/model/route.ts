// Parses and formats the URL fragment, which identifies the view, the prefix and the open key.
import { decodeKey, encodeKey, type UiKey } from './key-names.ts'

export const VIEWS = ['keys', 'live', 'cluster', 'locks', 'figures', 'clients'] as const
export type ViewName = (typeof VIEWS)[number]

export interface UiRoute {
  readonly view: ViewName
  /** The prefix of the keys that are listed or watched. */
  readonly prefix: UiKey
  /** The open key. Undefined if no key is open, and in views other than Keys. */
  readonly key: UiKey | undefined
  /** Whether the history is displayed. It is the history of the open key, or of the prefix if no key is open. */
  readonly isHistory?: boolean
  /** Whether the form for a new key is displayed. */
  readonly isNew?: boolean
}

const ROUTE = /^#?\/?(\w*)\/?([^?]*)(?:\?key=(.*))?$/
const PANEL = /[?&](history|new)$/

/** An unrecognized fragment opens the root of the Keys view. */
export function parseRoute(hash: string): UiRoute {
  const panel = PANEL.exec(hash)?.[1]
  const [, name = '', prefix = '', key] = ROUTE.exec(hash.replace(PANEL, '')) ?? []
  // The Metrics view keeps its original name, `figures`, in URLs, so that bookmarks continue to work.
  const view = name === 'metrics' ? 'figures' : (VIEWS.find((candidate) => candidate === name) ?? 'keys')
  return {
    view,
    prefix: decodeKey(prefix),
    key: key === undefined || key === '' ? undefined : decodeKey(key),
    ...(panel === 'history' && { isHistory: true }),
    ...(panel === 'new' && { isNew: true }),
  }
}

export function hashOf({ view, prefix = '', key, isHistory, isNew }: Partial<UiRoute> & Pick<UiRoute, 'view'>): string {
  const panel = isNew === true ? ['new'] : isHistory === true ? ['history'] : []
  const parts = [...(key === undefined ? [] : [`key=${encodeKey(key)}`]), ...panel]
  return `#/${view}/${encodeKey(prefix)}${parts.length === 0 ? '' : `?${parts.join('&')}`}`
}

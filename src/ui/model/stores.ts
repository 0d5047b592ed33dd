// Decides which stores the UI links to, how it displays their health, and which of them a backup covers.
import type { StoreHealth, StoreList } from '../../api/json/stores.ts'
import type { HealthLevel } from './format.ts'

export interface StoreLink {
  readonly name: string
  /** The address of the store's UI. Undefined if it cannot be derived from the address of this page. */
  readonly url: string | undefined
}

export const STORE_HEALTH: Readonly<Record<StoreHealth, HealthLevel>> = {
  healthy: 'good',
  starting: 'warning',
  moving: 'warning',
  degraded: 'warning',
  unavailable: 'bad',
  unregistered: 'bad',
}

/**
 * Adds `distance` to the port of the page. A page without a port or under a path prefix comes from a reverse proxy,
 * whose addresses for other stores are unknown.
 */
export function storeUrl(page: string, distance: number): string | undefined {
  const { protocol, hostname, port, pathname } = new URL(page)
  const target = Number(port) + distance
  if (port === '' || pathname !== '/' || target < 1 || target > 65_535) return undefined
  return `${protocol}//${hostname}:${target}/`
}

/** Lists `main` and the stores that the responding node knows. The list is empty if there is only `main`. */
export function storeLinks({ self, stores }: Pick<StoreList, 'self' | 'stores'>, page: string): readonly StoreLink[] {
  const others = self.offset === 0 ? stores : [self]
  if (others.length === 0) return []
  return [{ name: 'main', offset: 0 }, ...others].map(({ name, offset }) => ({
    name,
    url: storeUrl(page, offset - self.offset),
  }))
}

export interface BackupScope {
  /** What a backup from this page contains. */
  readonly keys: string
  /** The stores that it omits, if this page knows them. */
  readonly omitted: readonly string[]
}

/** A backup covers only the store that serves the page. Without a list, other stores may exist. */
export function backupScope(list: StoreList | undefined): BackupScope {
  if (list === undefined) return { keys: 'the keys of this store', omitted: [] }
  const { self, stores } = list
  const isOnlyStore = self.offset === 0 && stores.length === 0
  return {
    keys: isOnlyStore ? 'all keys' : `the keys of the store ${self.name}`,
    omitted: [...new Set(stores.map(({ name }) => name))],
  }
}

// Validates the names of a test cluster's additional stores, and adds those stores to the catalog of `main`.
import { shardName, STORE_LIMITS, STORE_NAME, withoutShard, type StoreRow } from '../api/stores.ts'
import type { MainStore } from '../server/catalog/main-store.ts'

const TIMEOUT_MS = 10_000

/** Returns the name of a new store, or those of its shards. `existing` includes `main`. */
export function storeNames(
  name: string,
  shards: { readonly count: number } | undefined,
  existing: readonly string[],
): string[] {
  if (typeof name !== 'string' || !STORE_NAME.test(name))
    throw new TypeError(
      `a store name has up to 32 lowercase letters, digits and hyphens and starts with a letter, unlike ${JSON.stringify(name)}`,
    )
  if (existing.some((other) => withoutShard(other) === name)) throw new Error(`the store ${name} already exists`)
  const { count } = shards ?? { count: 1 }
  const { storesMax } = STORE_LIMITS
  if (!Number.isInteger(count) || count < 1)
    throw new TypeError(`the number of shards must be a positive whole number, not ${String(count)}`)
  if (existing.length - 1 + count > storesMax)
    throw new Error(`a cluster can have at most ${storesMax} stores and shards besides main`)
  return shards === undefined ? [name] : Array.from({ length: count }, (_, index) => shardName(name, index))
}

export const testStoreId = ({ offset }: Pick<StoreRow, 'offset'>): string => offset.toString(16).padStart(16, '0')

export async function registerStores(
  main: MainStore,
  stores: readonly Pick<StoreRow, 'name' | 'offset' | 'machines' | 'shards'>[],
): Promise<void> {
  const state = { version: 0, owner: main.local.owner, phase: 'running', isOpen: true, bootstrap: null } as const
  const rows = stores.map((store) => ({ ...store, ...state, id: testStoreId(store) }))
  await main.update(main.node, TIMEOUT_MS, () => rows)
}

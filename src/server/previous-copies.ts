// Finds the copies of stores that a machine has set aside. A purge reports them but does not erase them, because after
// a restore they may hold the only newer data.
import { readdir } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { PreviousCopy } from '../api/json/purge.ts'
import { machineOfMember } from '../api/stores.ts'
import { HEX_ID } from '../lib/identifiers.ts'
import type { Logger, StoreCopies, StoreNode } from '../node/ports.ts'
import { STORES_DIRECTORY } from '../storage/data-directory.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { readSmallFile } from '../storage/small-file.ts'
import type { NodeConfig } from './config/index.ts'

/** The list must fit into one control message. */
const COPIES_MAX = 100

/** For the node of a store, lists the copies of that store on its machine. For `main`, lists those of all stores. */
export async function findPreviousCopies(
  { name, dataDir }: Pick<NodeConfig, 'name' | 'dataDir'>,
  store: string | undefined,
  logger: Logger,
): Promise<StoreCopies> {
  const machine = store === undefined ? name : machineOfMember(store, name)
  // The node of a store runs in `stores/<id>/node`.
  const root = resolve(dataDir, store === undefined ? '.' : '../../..', STORES_DIRECTORY)
  const unreadable = (error: NodeJS.ErrnoException): never[] => {
    if (error.code !== 'ENOENT') logger.warn({ error: error.message }, 'cannot list the previous copies of stores')
    return []
  }
  const copies: PreviousCopy[] = []
  const storeNodes: StoreNode[] = []
  for (const id of await readdir(root).catch(unreadable)) {
    if (!HEX_ID.test(id)) continue
    const directory = join(root, id)
    // In this order, a directory that is being set aside is found under at least one of its names.
    const current = await storeOf(join(directory, 'node'), machine)
    if (current !== null) storeNodes.push({ store: current, id })
    for (const entry of await readdir(directory).catch(unreadable)) {
      if (!entry.startsWith('previous-')) continue
      const path = join(directory, entry)
      const owner = await storeOf(path, machine)
      if (store === undefined || owner === null || owner === store) copies.push({ store: owner, machine, path })
    }
  }
  return { previousCopies: copies.slice(0, COPIES_MAX), storeNodes }
}

/** A replaced store leaves no record, so its name comes from the name of the member. Null if that is unreadable. */
async function storeOf(path: string, machine: string): Promise<string | null> {
  const identity = await readSmallFile(nodeFileSystem, join(path, 'identity')).catch(() => undefined)
  const { name } = (identity ?? {}) as { readonly name?: string }
  return name?.endsWith(`.${machine}`) === true ? name.slice(0, -machine.length - 1) : null
}

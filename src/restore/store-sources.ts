// Finds a store's node directory in the data directory of a machine, and checks which machine owns a data directory.
import { basename, dirname, join, resolve } from 'node:path'
import { machineOfMember, MAIN_STORE } from '../api/stores.ts'
import { STORES_DIRECTORY } from '../storage/data-directory.ts'
import { DataDirectoryError } from '../storage/errors.ts'
import { nodeDirectory, readStoreDirectories } from '../stores/store-directory.ts'
import { exists } from './damage.ts'
import { readSurvivorIdentity } from './from-directory.ts'

const isNodeDirectory = (path: string): boolean => exists(join(path, 'identity'))

/** Lists the stores that have data on a machine. Copies that were set aside are omitted. */
async function storeNodesIn(dataDir: string): Promise<{ readonly store: string; readonly path: string }[]> {
  return (await readStoreDirectories(dataDir))
    .map(({ id, name }) => ({ store: name, path: nodeDirectory(dataDir, id) }))
    .filter(({ path }) => isNodeDirectory(path))
}

/** If `path` is the data directory of a machine, returns the directory of its node in `store`, otherwise `path`. */
export async function resolveSource(path: string, store: string): Promise<string> {
  if (store === MAIN_STORE) return path
  const isMachine =
    exists(join(path, STORES_DIRECTORY)) ||
    (isNodeDirectory(path) && (await storeOfDirectory(path, store)) === MAIN_STORE)
  if (!isMachine) return path
  const all = await storeNodesIn(path)
  const found = all.filter((node) => node.store === store).map((node) => node.path)
  if (found.length === 1) return found[0]!
  const others = all.length === 0 ? '' : `; it has ${all.map((node) => node.store).join(', ')}`
  throw new DataDirectoryError(
    'INCOMPLETE',
    found.length === 0
      ? `${path} has no data of the store ${store}${others}`
      : `${path} has several stores named ${store}; pass ${found.join(' or ')}`,
  )
}

/**
 * Returns the store that a node directory belongs to. A directory that was copied out of its machine's data directory
 * has no record. Its member name is ambiguous, because machine names may contain dots, so it only confirms `expected`.
 */
export async function storeOfDirectory(path: string, expected: string): Promise<string> {
  const parent = dirname(resolve(path))
  const records =
    basename(dirname(parent)) === STORES_DIRECTORY ? await readStoreDirectories(dirname(dirname(parent))) : []
  const record = records.find(({ id }) => id === basename(parent))
  if (record !== undefined) return record.name
  return (await readSurvivorIdentity(path)).name.startsWith(`${expected}.`) ? expected : MAIN_STORE
}

/** Returns the name of the machine that owns a data directory, or undefined if no node has used it. */
export async function machineOfDirectory(dataDir: string): Promise<string | undefined> {
  if (isNodeDirectory(dataDir)) return (await readSurvivorIdentity(dataDir)).name
  const [node] = await storeNodesIn(dataDir)
  return node && machineOfMember(node.store, (await readSurvivorIdentity(node.path)).name)
}

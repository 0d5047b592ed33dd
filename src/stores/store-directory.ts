// The files of the stores on one machine. Each store has a directory `stores/<id>` with:
// - `store.json`: the newest row seen, so that the store can start while `main` has no majority
// - `node`: the data directory of the store's node
// - `previous-<time>`: earlier data directories, which only dropping the store deletes
import { readdir, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { HEX_ID } from '../lib/identifiers.ts'
import { checkStoreRow, type StoreRow } from '../api/stores.ts'
import { STORES_DIRECTORY } from '../storage/data-directory.ts'
import { inspectDirectory } from '../storage/directory-state.ts'
import { makeDurableDirectories } from '../storage/make-directories.ts'
import { nodeFileSystem } from '../storage/node-file-system.ts'
import { readSmallFile, replaceSmallFile } from '../storage/small-file.ts'
import type { RestoredStore } from '../server/catalog/catalog-changes.ts'
import type { StoreFacts } from './decide.ts'

const RECORD_FORMAT = 1

export type StoreRecord =
  /** `join` lists the peer addresses at which the other members may be found. */
  | { readonly row: StoreRow; readonly join: readonly string[] }
  /** The directory was restored, and the catalog does not know it yet. */
  | { readonly restored: RestoredStore }

export const storeDirectory = (dataDir: string, id: string): string => join(dataDir, STORES_DIRECTORY, id)
const recordPath = (dataDir: string, id: string): string => join(storeDirectory(dataDir, id), 'store.json')

export const nodeDirectory = (dataDir: string, id: string): string => join(storeDirectory(dataDir, id), 'node')

const exists = async (path: string): Promise<boolean> => (await nodeFileSystem.stat(path)) !== undefined

export const hasFiles = (dataDir: string, id: string): Promise<boolean> => exists(storeDirectory(dataDir, id))

export async function listStoreIds(dataDir: string): Promise<string[]> {
  const path = join(dataDir, STORES_DIRECTORY)
  return (await exists(path)) ? (await readdir(path)).filter((name) => HEX_ID.test(name)) : []
}

/** Returns undefined if there is no record. Throws if it is corrupt. */
export async function readRecord(dataDir: string, id: string): Promise<StoreRecord | undefined> {
  const path = recordPath(dataDir, id)
  const content = (await readSmallFile(nodeFileSystem, path)) as (StoreRecord & { format: unknown }) | undefined
  if (content === undefined) return undefined
  if (content.format !== RECORD_FORMAT) throw new Error(`${path} was written by a later release`)
  return 'row' in content ? { row: checkStoreRow(content.row), join: content.join } : { restored: content.restored }
}

/** Lists the stores that have a record in a machine's data directory. */
export async function readStoreDirectories(
  dataDir: string,
): Promise<{ id: string; name: string; record: StoreRecord }[]> {
  const found = []
  for (const id of await listStoreIds(dataDir)) {
    const record = await readRecord(dataDir, id)
    if (record !== undefined) found.push({ id, name: 'row' in record ? record.row.name : record.restored.name, record })
  }
  return found
}

export async function writeRecord(dataDir: string, id: string, record: StoreRecord): Promise<void> {
  await makeDurableDirectories(storeDirectory(dataDir, id), 0o700)
  await replaceSmallFile(nodeFileSystem, recordPath(dataDir, id), { format: RECORD_FORMAT, ...record })
}

/** Hands a completely restored `nodeDirectory` over to the machine's supervisor. */
export const markRestored = (dataDir: string, restored: RestoredStore): Promise<void> =>
  writeRecord(dataDir, restored.id, { restored })

export async function inspectStore(dataDir: string, id: string): Promise<StoreFacts['directory']> {
  const path = nodeDirectory(dataDir, id)
  const { kind } = await inspectDirectory(path)
  if (kind === 'used' || kind === 'removed') return kind
  return (await exists(path)) || (await exists(recordPath(dataDir, id))) ? 'empty' : 'absent'
}

/** Returns a value that changes when the node's directory is moved away or exchanged for another one. */
export async function directoryStamp(dataDir: string, id: string): Promise<string> {
  const path = nodeDirectory(dataDir, id)
  return (await exists(path)) ? String((await stat(path, { bigint: true })).ino) : 'absent'
}

/** Returns the new path of the node's data, or undefined if there was none. */
export async function setAside(dataDir: string, id: string): Promise<string | undefined> {
  const [directory, source] = [storeDirectory(dataDir, id), nodeDirectory(dataDir, id)]
  const target = (await exists(source)) ? join(directory, `previous-${Date.now()}`) : undefined
  if (target !== undefined) await rename(source, target)
  await rm(recordPath(dataDir, id), { force: true })
  await nodeFileSystem.syncDirectory(directory)
  return target
}

/** Deletes the record last. It marks the store as dropped, so an interrupted deletion resumes at the next start. */
export async function deleteStore(dataDir: string, id: string): Promise<void> {
  const directory = storeDirectory(dataDir, id)
  const options = { recursive: true, force: true, maxRetries: 3 }
  for (const name of await readdir(directory)) if (name !== 'store.json') await rm(join(directory, name), options)
  await rm(directory, options)
}

// Where a machine's data directory keeps its additional stores.
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { HEX_ID } from '../lib/identifiers.ts'
import { STORES_DIRECTORY } from './data-directory.ts'
import { nodeFileSystem } from './node-file-system.ts'

export const storeDirectory = (dataDir: string, id: string): string => join(dataDir, STORES_DIRECTORY, id)

export async function listStoreIds(dataDir: string): Promise<string[]> {
  const path = join(dataDir, STORES_DIRECTORY)
  if ((await nodeFileSystem.stat(path)) === undefined) return []
  return (await readdir(path)).filter((name) => HEX_ID.test(name))
}

// Inspects a data directory before it is opened, to decide whether the node bootstraps a cluster, joins one, or
// restarts.
import type { FileSystem } from './file-system.ts'
import { lockDirectory } from './directory-lock.ts'
import type { DirectoryIdentity } from './identity-file.ts'
import { nodeFileSystem } from './node-file-system.ts'
import { finishRetirement, retireContent } from './retirement.ts'
import { readSmallFile } from './small-file.ts'

export type DirectoryState =
  /** No node has used the directory. */
  | { readonly kind: 'new' }
  /**
   * The directory belongs to an initial member that never participated in the cluster, because too few peers registered
   * it.
   */
  | { readonly kind: 'unused'; readonly founders: Founders; readonly incarnation: string | undefined }
  | { readonly kind: 'used'; readonly founders: Founders }
  /** `reason` is undefined if an operator removed the member. */
  | { readonly kind: 'removed'; readonly atMs: number; readonly reason: string | undefined }

/** Names of the initial members. Empty if this member joined later. */
type Founders = readonly string[]

/** Reads without taking the lock. A corrupt directory counts as used, so that opening it reports the error. */
export async function inspectDirectory(path: string, fileSystem: FileSystem = nodeFileSystem): Promise<DirectoryState> {
  if ((await fileSystem.stat(path)) === undefined) return { kind: 'new' }
  // Opening the directory completes an interrupted retirement.
  if ((await fileSystem.stat(`${path}/retiring`)) !== undefined) return { kind: 'new' }
  try {
    const identity = (await readSmallFile(fileSystem, `${path}/identity`)) as Partial<DirectoryIdentity> | undefined
    if (identity === undefined) return { kind: 'new' }
    if (identity.removedAtMs !== undefined)
      return { kind: 'removed', atMs: identity.removedAtMs, reason: identity.removedBecause }
    const founders = identity.joined === undefined ? (identity.founders ?? []).map(({ name }) => name) : []
    const incarnations = await readSmallFile(fileSystem, `${path}/incarnations`)
    const { isRegistered, own } = (incarnations ?? {}) as { readonly isRegistered?: boolean; readonly own?: string }
    if (founders.length <= 1 || isRegistered !== false) return { kind: 'used', founders }
    return { kind: 'unused', founders, incarnation: own }
  } catch {
    return { kind: 'used', founders: [] }
  }
}

/**
 * Moves the contents to a subdirectory, so that a new member can use the directory. Returns the subdirectory's path.
 */
export async function retireDirectory(path: string, fileSystem: FileSystem = nodeFileSystem): Promise<string> {
  const lock = await lockDirectory(fileSystem, path, () => Promise.resolve(false))
  try {
    await finishRetirement(fileSystem, path)
    return await retireContent(fileSystem, path)
  } finally {
    await lock.release()
  }
}

// Creates a directory and its parents. Recursive mkdir in Node.js reports a read-only file system as ENOENT, which
// hides the cause, and never returns for a path under /proc.
import { mkdirSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { nodeFileSystem } from './node-file-system.ts'

/**
 * Returns the directories that it created, outermost first, and propagates system errors. It is synchronous because it
 * runs at startup.
 */
export function makeDirectories(path: string, mode: number): readonly string[] {
  const missing: string[] = []
  let at = resolve(path)
  while (statSync(at, { throwIfNoEntry: false }) === undefined && dirname(at) !== at) {
    missing.push(at)
    at = dirname(at)
  }
  for (const directory of missing.reverse()) makeOne(directory, mode)
  // The path is a file. Let mkdir report the error.
  if (!statSync(path).isDirectory()) mkdirSync(path, { mode })
  return missing
}

/** Like `makeDirectories`, but the new directories also survive a power failure. */
export async function makeDurableDirectories(path: string, mode: number): Promise<readonly string[]> {
  const created = makeDirectories(path, mode)
  for (const directory of created) await syncParent(directory)
  return created
}

/** Makes the name of a new file or directory durable. */
export async function syncParent(path: string): Promise<void> {
  await nodeFileSystem.syncDirectory(dirname(path)).catch((error: NodeJS.ErrnoException) => {
    // A parent may be writable without being readable, and then cannot be opened for a sync.
    if (error.code !== 'EACCES') throw error
  })
}

/** Tolerates another process creating the directory concurrently. */
function makeOne(directory: string, mode: number): void {
  try {
    mkdirSync(directory, { mode })
  } catch (error) {
    const exists = statSync(directory, { throwIfNoEntry: false })?.isDirectory() ?? false
    if (!exists) throw error
  }
}

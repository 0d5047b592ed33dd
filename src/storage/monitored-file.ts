// Checks that a path still leads to the file that it led to earlier.
import { promises as fs, type BigIntStats } from 'node:fs'
import { resolve } from 'node:path'

const GONE: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR'])

export interface MonitoredFile {
  readonly path: string
  /** Undefined for a file that the node itself replaces, which only has to exist. */
  readonly opened: BigIntStats | undefined
}

/** The file must be held open, so that its inode number is not reused. */
export const openFileAt = async (path: string): Promise<MonitoredFile> => ({
  path: resolve(path),
  opened: await fs.stat(path, { bigint: true }),
})

export async function changeOf({ path, opened }: MonitoredFile): Promise<string | undefined> {
  try {
    const now = await fs.stat(path, { bigint: true })
    if (opened === undefined) return undefined
    if (now.dev !== opened.dev || now.ino !== opened.ino) return 'was replaced'
    return now.size < opened.size ? 'was truncated' : undefined
  } catch (error) {
    if (GONE.has((error as NodeJS.ErrnoException).code)) return 'was deleted or moved'
    throw error
  }
}

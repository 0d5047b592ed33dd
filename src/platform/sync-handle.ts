// Syncs a file that was opened with `fs.promises`. Under Yarn's Plug'n'Play, the methods `sync` and `datasync` of such
// handles throw, but their descriptors are real.
import { fdatasync, fsync } from 'node:fs'

/** With `data`, it omits metadata that is not needed to read the file. */
export const syncHandle = ({ fd }: { readonly fd: number }, scope: 'all' | 'data' = 'all'): Promise<void> =>
  new Promise((resolve, reject) => {
    const sync = scope === 'all' ? fsync : fdatasync
    sync(fd, (error) => (error === null ? resolve() : reject(error)))
  })

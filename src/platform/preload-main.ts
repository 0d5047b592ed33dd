// Runs in every child process before its script, and closes the database files that it has inherited. LevelDB opens its
// files without close-on-exec. A child would keep them readable, and their disk space in use, after they are deleted.
// Node.js cannot close descriptors between fork and exec, so the child has to do it.
import { closeSync, existsSync, readdirSync, readlinkSync } from 'node:fs'
import { dirname } from 'node:path'
import { isMainThread } from 'node:worker_threads'

const DESCRIPTORS = '/proc/self/fd'
/** Identifies the directory of a database. The names of its `.log` files could also be those of another program. */
const DATABASE_FILE = /\/(?:LOCK|LOG|MANIFEST-\d+|\d+\.ldb)(?: \(deleted\))?$/

function openFiles(): { readonly fd: number; readonly path: string }[] {
  return readdirSync(DESCRIPTORS).flatMap((name) => {
    try {
      return [{ fd: Number(name), path: readlinkSync(`${DESCRIPTORS}/${name}`) }]
    } catch (error) {
      // The list includes the descriptor through which it was read.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
      throw error
    }
  })
}

// A worker thread runs this module again, when the open databases are the child's own.
if (isMainThread && process.platform === 'linux' && existsSync(DESCRIPTORS)) {
  const files = openFiles().filter(({ fd }) => fd > 2)
  const databases = new Set(files.filter(({ path }) => DATABASE_FILE.test(path)).map(({ path }) => dirname(path)))
  for (const { fd, path } of files) if (databases.has(dirname(path))) closeSync(fd)
}

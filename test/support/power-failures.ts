// Records the disk operations of a real process, including those of LevelDB, and rebuilds what a power failure after
// each of them would leave. A file keeps the content of its last sync, and is empty if it was never synced.
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const SOURCE = fileURLToPath(new URL('./record-syncs.c', import.meta.url))

interface Entry {
  readonly parent: string
  readonly inode: string
  readonly isDirectory: boolean
  readonly name: string
}

/** Maps each relative path to `directory`, `empty`, or the name of the saved content. Parents come first. */
export type DiskImage = readonly (readonly [path: string, content: string])[]

export class PowerFailures {
  /** The directory that is recorded. It is empty at first. */
  readonly root: string
  /** The variables for the process to record. */
  readonly env: Readonly<Record<string, string>>
  readonly #recording: string

  constructor(folder: string, compiler: string) {
    const library = join(folder, 'record-syncs.so')
    execFileSync(compiler, ['-shared', '-fPIC', SOURCE, '-o', library, '-ldl'])
    this.root = join(folder, 'root')
    this.#recording = join(folder, 'recording')
    for (const directory of [this.root, this.#recording]) fs.mkdirSync(directory)
    // Operations that libuv submits through io_uring would bypass the library.
    this.env = { LD_PRELOAD: library, RECORD_ROOT: this.root, RECORD_TO: this.#recording, UV_USE_IO_URING: '0' }
  }

  /**
   * For each operation so far, two images. In the first, all changes to directories survive, as they may on a
   * journaling file system. In the second, each directory is as it was at its last sync.
   */
  get steps(): (readonly DiskImage[])[] {
    const contents = new Map<string, string>()
    const syncedEntries = new Map<string, readonly Entry[]>()
    const imageOf = (inode: string, entriesOf: (inode: string) => readonly Entry[], prefix = ''): DiskImage =>
      entriesOf(inode).flatMap(({ inode: child, isDirectory, name }): DiskImage => {
        const path = prefix + name
        if (!isDirectory) return [[path, contents.get(child) ?? 'empty']]
        const self: DiskImage = [[path, 'directory']]
        return self.concat(imageOf(child, entriesOf, `${path}/`))
      })
    const steps = fs
      .readFileSync(join(this.#recording, 'journal'), 'utf8')
      .split(/^step /m)
      .slice(1)
    return steps.map((step) => {
      const root = /^\d+/.exec(step)![0]
      const entries = [...step.matchAll(/^entry (\d+) (\d+) (\d) (.*)$/gm)]
        .map(([, parent, inode, kind, name]) => ({ parent, inode, isDirectory: kind === '1', name }))
        .sort((a, b) => a.name.localeCompare(b.name))
      const entriesOf = (inode: string): Entry[] => entries.filter(({ parent }) => parent === inode)
      const [, synced, saved] = /^synced (\d+) (\d+)$/m.exec(step) ?? []
      if (synced !== undefined) {
        contents.set(synced, saved)
        syncedEntries.set(synced, entriesOf(synced))
      }
      return [imageOf(root, entriesOf), imageOf(root, (inode) => syncedEntries.get(inode) ?? [])]
    })
  }

  /** Creates the directory `to` from an image. */
  write(image: DiskImage, to: string): void {
    fs.mkdirSync(to)
    for (const [path, content] of image) {
      if (content === 'directory') fs.mkdirSync(join(to, path))
      else if (content === 'empty') fs.writeFileSync(join(to, path), '')
      else fs.copyFileSync(join(this.#recording, content), join(to, path))
    }
  }
}

export const distinct = (images: readonly DiskImage[]): DiskImage[] => [
  ...new Map(images.map((image) => [JSON.stringify(image), image])).values(),
]

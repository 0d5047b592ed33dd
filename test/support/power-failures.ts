// Records the disk operations of a real process, including those of LevelDB, and rebuilds what a power failure after
// each of them would leave. A file keeps the content of its last sync, and is empty if it was never synced.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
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
  /** The directory that is recorded. It is empty at first; see `begin`. */
  readonly root: string
  /** The variables for the process to record. */
  readonly env: Readonly<Record<string, string>>
  readonly #recording: string
  #firstStep = 0
  /** Maps the names of saved contents to the first one with the same bytes, and hashes to that name. */
  readonly #canonical = new Map<string, string>()

  constructor(folder: string, compiler: string) {
    const library = join(folder, 'record-syncs.so')
    execFileSync(compiler, ['-shared', '-fPIC', SOURCE, '-o', library, '-ldl'])
    this.root = join(folder, 'root')
    this.#recording = join(folder, 'recording')
    for (const directory of [this.root, this.#recording]) fs.mkdirSync(directory)
    // Operations that libuv submits through io_uring would bypass the library.
    this.env = { LD_PRELOAD: library, RECORD_ROOT: this.root, RECORD_TO: this.#recording, UV_USE_IO_URING: '0' }
  }

  /** Makes everything in `root` durable, and omits the steps before that state. */
  begin(): void {
    const paths = ['.', ...fs.readdirSync(this.root, { recursive: true, encoding: 'utf8' })]
    execFileSync('sync', paths, { cwd: this.root, env: { ...process.env, ...this.env } })
    this.#firstStep += this.steps.length - 1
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
    const images = steps.map((step) => {
      const root = /^\d+/.exec(step)![0]
      const entries = [...step.matchAll(/^entry (\d+) (\d+) (\d) (.*)$/gm)]
        .map(([, parent, inode, kind, name]) => ({ parent, inode, isDirectory: kind === '1', name }))
        .sort((a, b) => a.name.localeCompare(b.name))
      const entriesOf = (inode: string): Entry[] => entries.filter(({ parent }) => parent === inode)
      const [, synced, saved] = /^synced (\d+) (\S+)$/m.exec(step) ?? []
      if (synced !== undefined) {
        contents.set(synced, this.#canonicalName(saved))
        syncedEntries.set(synced, entriesOf(synced))
      }
      return [imageOf(root, entriesOf), imageOf(root, (inode) => syncedEntries.get(inode) ?? [])]
    })
    return images.slice(this.#firstStep)
  }

  /** Equal contents get equal names, so that `distinct` recognizes them. */
  #canonicalName(saved: string): string {
    const path = join(this.#recording, saved)
    if (!this.#canonical.has(saved) && fs.existsSync(path)) {
      const hash = createHash('sha1').update(fs.readFileSync(path)).digest('hex')
      const name = fs.statSync(path).size === 0 ? 'empty' : (this.#canonical.get(hash) ?? saved)
      this.#canonical.set(hash, name).set(saved, name)
    }
    return this.#canonical.get(saved) ?? saved
  }

  /** Returns the content of a file in an image, or undefined if it has no such file. */
  read(image: DiskImage, path: string): Buffer | undefined {
    const [, content = 'directory'] = image.find(([name]) => name === path) ?? []
    if (content === 'directory') return undefined
    return content === 'empty' ? Buffer.alloc(0) : fs.readFileSync(join(this.#recording, content))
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

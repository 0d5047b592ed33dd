// The file with the last known settings (`cacheFile`). It has one record for each setting, so that processes with
// different definitions can share it.
//
// Writers exclude each other without a lock, which a crash could leave behind. Each creates a temporary file, deletes
// those of all others, reads the file, and renames its own. Of two writers that overlap, at least one has lost its
// temporary file, so its rename fails, and it starts again.
import { promises as fs } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import type { StoreIdentity } from '../../api/store-identity.ts'
import { MAIN_STORE, STORE_LIMITS } from '../../api/stores.ts'
import { crc32 } from '../../lib/checksum.ts'
import { isObject } from '../../lib/objects.ts'
import type { ClientCore } from '../core.ts'
import { clearTimeout, setTimeout } from '../connection/real-timers.ts'
import type { Supervisor } from '../connection/supervisor.ts'
import { jsonIn } from './setting-values.ts'

const FORMAT = 1
/** A writer that has lost to another pauses for a random time, up to `pauseMs` times the number of its attempts. */
const CONFLICTS = { attemptsMax: 20, pauseMs: 20 } as const
/** The interval between attempts after an error, such as a full disk. */
const RETRY_MS = 10_000
const TEMPORARY = /^\.\d+\.tmp$/

/** By key: the text that was in effect at that revision of the store. It is absent if the key was. */
export type SavedSettings = Readonly<Record<string, { readonly revision: number; readonly text?: string | undefined }>>

interface Contents {
  readonly format: number
  readonly prefix: string
  readonly store: StoreIdentity
  /** The endpoints of the last writer. They identify the store for a client that no node has responded to. */
  readonly endpoints: readonly string[]
  readonly settings: SavedSettings
}

const checksumOf = (contents: unknown): number => crc32(Buffer.from(JSON.stringify(contents)))
const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'ENOENT'

/** Judges by the endpoints. A store's ports are those of `main` plus a multiple of 100. */
function mayBeSameStore(name: string, saved: readonly string[], own: readonly string[]): boolean {
  const offsets = own.flatMap((url) => saved.map((other) => portOffset(new URL(other), new URL(url))))
  return (
    offsets.includes(0) ||
    (name === MAIN_STORE && !offsets.some((offset) => offset > 0 && offset % STORE_LIMITS.offsetStep === 0))
  )
}

const portOf = ({ port, protocol }: URL): number => Number(port || (protocol === 'https:' ? 443 : 80))
const portOffset = (from: URL, to: URL): number =>
  from.hostname === to.hostname && from.pathname === to.pathname ? portOf(to) - portOf(from) : NaN

/** Recursive mkdir never returns for a path under /proc. */
async function makeDirectory(path: string): Promise<void> {
  if (dirname(path) === path || (await fs.stat(path).catch(() => undefined)) !== undefined) return
  await makeDirectory(dirname(path))
  await fs.mkdir(path, 0o700).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST') throw error
  })
}

export class SettingsFile {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #path: string
  readonly #prefix: string
  readonly #reported = new Set<string>()
  #unwritten: Contents | undefined
  #writing: Promise<void> = Promise.resolve()
  #retry: NodeJS.Timeout | undefined

  constructor(core: ClientCore, supervisor: Supervisor, path: string, prefix: string) {
    this.#core = core
    this.#supervisor = supervisor
    this.#path = resolve(path)
    this.#prefix = prefix
  }

  /** Resolves when the writes in progress have ended. */
  get written(): Promise<void> {
    return this.#writing
  }

  /** Returns undefined if the file is missing or unusable. */
  read(): Promise<Contents | undefined> {
    return this.#read(this.#core.context.store.identity?.name).catch((error: unknown) =>
      this.#report('ignoring', error),
    )
  }

  /** Writes in the background. Changes that arrive during a write share the next one. */
  save(settings: SavedSettings, store: StoreIdentity = { name: MAIN_STORE }): void {
    const isQueued = this.#unwritten !== undefined
    this.#unwritten = { format: FORMAT, prefix: this.#prefix, store, endpoints: this.#endpoints, settings }
    if (isQueued) return
    this.#writing = this.#writing.then(() => this.#write())
    this.#core.finishBeforeClosing(this.#writing)
  }

  get #endpoints(): string[] {
    return this.#core.context.endpoints.all.map(({ url }) => url)
  }

  async #write(): Promise<void> {
    const own = this.#unwritten!
    this.#unwritten = undefined
    clearTimeout(this.#retry)
    try {
      for (let attempt = 1; !(await this.#replace(own)); attempt++) {
        if (attempt === CONFLICTS.attemptsMax) throw new Error('other processes keep replacing it')
        await new Promise((done) => setTimeout(done, Math.random() * CONFLICTS.pauseMs * attempt))
      }
      this.#reported.clear()
    } catch (error) {
      this.#report('cannot write', error)
      const retry = (): void => {
        if (!this.#supervisor.hasEnded) this.save(own.settings, own.store)
      }
      this.#retry = setTimeout(retry, RETRY_MS).unref()
    }
  }

  /** Returns false if another writer has interfered. */
  async #replace(own: Contents): Promise<boolean> {
    if ((await this.#merged(own)) === undefined) return true
    // Deployment tools link the files that outlive a release, so a link is kept, even if its target is still missing.
    const link = await fs.readlink(this.#path).catch(() => undefined)
    const path = link === undefined ? this.#path : resolve(await fs.realpath(dirname(this.#path)), link)
    const [directory, name] = [dirname(path), basename(path)]
    await makeDirectory(directory)
    const temporary = `${name}.${Math.floor(Math.random() * 2 ** 52)}.tmp`
    const handle = await fs.open(join(directory, temporary), 'wx', 0o600)
    try {
      for (const other of await fs.readdir(directory))
        if (other !== temporary && other.startsWith(name) && TEMPORARY.test(other.slice(name.length)))
          await fs.rm(join(directory, other), { force: true })
      const contents = await this.#merged(own)
      if (contents === undefined) return true
      await handle.writeFile(`${JSON.stringify({ ...contents, checksum: checksumOf(contents) }, undefined, 2)}\n`)
      await handle.sync()
      await fs.rename(join(directory, temporary), path)
      return true
    } catch (error) {
      if (isMissing(error)) return false
      throw error
    } finally {
      await handle.close()
      await fs.rm(join(directory, temporary), { force: true })
    }
  }

  /** Returns undefined if the file already has these revisions or later ones. A restored store has a new ID. */
  async #merged(own: Contents): Promise<Contents | undefined> {
    const found = await this.#read(own.store.name)
    if (found === undefined || found.store.id !== own.store.id) return own
    const newer = Object.entries(own.settings).filter(
      ([key, { revision }]) => revision > (found.settings[key]?.revision ?? -1),
    )
    return newer.length === 0 ? undefined : { ...own, settings: { ...found.settings, ...Object.fromEntries(newer) } }
  }

  /** Returns undefined if the file may be replaced, because it is missing, damaged or for other settings. */
  async #read(storeName: string | undefined): Promise<Contents | undefined> {
    const stats = await fs
      .stat(this.#path)
      .catch((error: unknown) => (isMissing(error) ? undefined : Promise.reject(error)))
    if (stats === undefined) return undefined
    if (!stats.isFile()) throw new Error('it is not a regular file')
    const json = jsonIn(await fs.readFile(this.#path, 'utf8'))
    const { checksum, ...rest } = isObject(json) ? json : {}
    if (checksum === undefined && Object.keys(rest).length > 0) throw new Error('it holds other JSON data')
    if (rest['format'] !== FORMAT || checksum !== checksumOf(rest))
      return this.#report('ignoring', 'it is damaged, or has another format')
    const contents = rest as unknown as Contents
    const { prefix, store, endpoints } = contents
    const isOwnStore =
      storeName === undefined ? mayBeSameStore(store.name, endpoints, this.#endpoints) : store.name === storeName
    if (prefix === this.#prefix && isOwnStore) return contents
    return this.#report('ignoring', `it belongs to the prefix ${JSON.stringify(prefix)} of the store ${store.name}`)
  }

  #report(what: 'ignoring' | 'cannot write', cause: unknown): undefined {
    if (!this.#reported.has(what)) this.#supervisor.report(`${what} the settings file ${this.#path}`, cause)
    this.#reported.add(what)
  }
}

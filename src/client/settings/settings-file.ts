// Keeps the last known settings in a file (`cacheFile`), and reports the problems with it.
import { resolve } from 'node:path'
import type { StoreIdentity } from '../../api/store-identity.ts'
import { MAIN_STORE } from '../../api/stores.ts'
import type { ClientCore } from '../core.ts'
import { clearTimeout, setTimeout } from '../connection/real-timers.ts'
import type { Supervisor } from '../connection/supervisor.ts'
import {
  decodeContents,
  encodeContents,
  mergeContents,
  type SavedSettings,
  type SettingsContents,
} from './file-format.ts'
import { isSameStore } from './same-store.ts'
import { readSharedFile, updateSharedFile } from './shared-file.ts'

/** The interval between attempts after an error, such as a full disk. */
const RETRY_MS = 10_000

export class SettingsFile {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #path: string
  readonly #prefix: string
  readonly #reported = new Set<string>()
  #unwritten: SettingsContents | undefined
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
  read(): Promise<SettingsContents | undefined> {
    const store = this.#core.context.store.identity
    return readSharedFile(this.#path)
      .then((text) => this.#ownContents(text, store))
      .catch((error: unknown) => this.#report('ignoring', error))
  }

  /** Writes in the background. Changes that arrive during a write share the next one. */
  save(settings: SavedSettings, store: StoreIdentity = { name: MAIN_STORE }): void {
    const isQueued = this.#unwritten !== undefined
    this.#unwritten = { prefix: this.#prefix, store, endpoints: this.#endpoints, settings }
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
      await updateSharedFile(this.#path, (text) => {
        const merged = mergeContents(own, this.#ownContents(text, own.store))
        return merged && encodeContents(merged)
      })
      this.#reported.clear()
    } catch (error) {
      this.#report('cannot write', error)
      const retry = (): void => {
        if (!this.#supervisor.hasEnded) this.save(own.settings, own.store)
      }
      this.#retry = setTimeout(retry, RETRY_MS).unref()
    }
  }

  /** Returns undefined if the file may be replaced, because it is missing, damaged or for other settings. */
  #ownContents(text: string | undefined, own: StoreIdentity | undefined): SettingsContents | undefined {
    if (text === undefined) return undefined
    const contents = decodeContents(text)
    if (contents === undefined) return this.#report('ignoring', 'it is damaged, or has another format')
    const { prefix, store, endpoints } = contents
    if (prefix === this.#prefix && isSameStore(contents, own, this.#endpoints)) return contents
    const owner = `the prefix ${JSON.stringify(prefix)} of the store ${store.name} at ${endpoints[0]}`
    return this.#report('ignoring', `it belongs to ${owner}`)
  }

  #report(what: 'ignoring' | 'cannot write', cause: unknown): undefined {
    if (!this.#reported.has(what)) this.#supervisor.report(`${what} the settings file ${this.#path}`, cause)
    this.#reported.add(what)
  }
}

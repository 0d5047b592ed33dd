// Reports changes to the keys under a prefix, and recovers from any error in the underlying watch.
import { setTimeout as pause } from 'node:timers/promises'
import { ClientError } from '../index.ts'
import type { Client } from '../index.ts'

export type KeyListener = (event: 'update' | 'remove', key: string) => unknown

const RETRY_MS = 1_000

export class KeyChanges {
  readonly #client: Client
  readonly #prefix: string
  readonly #listener: KeyListener
  readonly #onError: (error: unknown) => void
  readonly #stopped = new AbortController()
  /** The revision of each existing key. After an interruption, a comparison with the store finds the missed changes. */
  #known = new Map<string, number>()
  #running: Promise<void> | undefined

  /** `onError` receives errors of the watch and of the listener. */
  constructor(client: Client, prefix: string, listener: KeyListener, onError: (error: unknown) => void) {
    this.#client = client
    this.#prefix = prefix
    this.#listener = listener
    this.#onError = onError
  }

  /** Starts watching. Every change made after the promise resolves is reported. */
  async start(): Promise<void> {
    const { keys, next } = await this.#list()
    this.#known = keys
    this.#running = this.#run(next)
  }

  async stop(): Promise<void> {
    this.#stopped.abort()
    await this.#running
  }

  async #run(first: number): Promise<void> {
    const { signal } = this.#stopped
    let lastCode: string | undefined
    for (let next: number | undefined = first; !signal.aborted; next = undefined) {
      try {
        next ??= await this.#resynchronize()
        for await (const event of this.#client.watch({ prefix: this.#prefix, revision: next, signal })) {
          lastCode = undefined
          if (event.kind !== 'sync') this.#report(String(event.key), event.kind === 'put' ? event.revision : undefined)
        }
        return
      } catch (error) {
        const code = error instanceof ClientError ? error.code : String(error)
        if (signal.aborted || code === 'CLOSED') return
        if (code === 'COMPACTED') continue
        if (code !== lastCode) this.#onError(error)
        lastCode = code
        // An abort only ends the pause early.
        await pause(RETRY_MS, undefined, { signal }).catch(() => {})
      }
    }
  }

  /** Lists the keys. A watch that starts at `next` misses no change made after the listing. */
  async #list(): Promise<{ keys: Map<string, number>; next: number }> {
    const range = { prefix: this.#prefix, keysOnly: true, signal: this.#stopped.signal } as const
    await this.#client.page({ ...range, limit: 1 })
    const next = this.#client.lastRevision + 1
    const keys = new Map<string, number>()
    for await (const { key, revision } of this.#client.list(range)) keys.set(String(key), revision)
    return { keys, next }
  }

  async #resynchronize(): Promise<number> {
    const { keys, next } = await this.#list()
    for (const key of this.#known.keys()) if (!keys.has(key)) this.#report(key, undefined)
    for (const [key, revision] of keys) if (this.#known.get(key) !== revision) this.#report(key, revision)
    return next
  }

  /** `revision` is undefined for a deletion. */
  #report(key: string, revision: number | undefined): void {
    if (revision === undefined) this.#known.delete(key)
    else this.#known.set(key, revision)
    const notify = async (): Promise<unknown> =>
      await this.#listener(revision === undefined ? 'remove' : 'update', key.slice(this.#prefix.length))
    notify().catch(this.#onError)
  }
}

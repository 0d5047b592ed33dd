// An in-memory copy of a prefix, updated by a watch. If the watch fails with COMPACTED, the mirror lists the prefix
// again and reports the differences to its listeners.
import { boundString, keyString, keyText } from '../values/keys.ts'
import type { Key } from '../values/keys.ts'
import type { KeyString } from '../../lib/bytes.ts'
import { ClientError } from '../values/client-error.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../values/entry.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { CallOptions } from '../values/options.ts'
import { pause } from '../network/pause.ts'
import { backoffMs } from '../network/retry-policy.ts'
import { Watcher } from './watch.ts'

export interface MirrorChange {
  readonly key: Key
  /** The key as a string. Invalid UTF-8 appears as U+FFFD, so use `key` instead in further calls. */
  readonly keyText: string
  /** The new entry. Undefined if the key was deleted. */
  readonly entry: Entry | undefined
  /** The entry that the mirror held before. */
  readonly previous: Entry | undefined
}

type Listener = (change: MirrorChange) => void

/** An in-memory copy of all entries under a prefix. The values are shared, so do not modify them. */
export class Mirror implements Iterable<readonly [Key, Entry]> {
  readonly #core: ClientCore
  readonly #prefix: Key
  readonly #timeoutMs: number | undefined
  readonly #entries = new Map<KeyString, Entry>()
  readonly #listeners = new Set<Listener>()
  readonly #controller = new AbortController()
  readonly #ready: Promise<void>
  readonly #ended: Promise<void>
  #revision = 0
  #onReady: () => void = () => {}
  #onFailure: (error: unknown) => void = () => {}

  constructor(core: ClientCore, prefix: Key, options: CallOptions) {
    checkOptions(options, ALLOWED.mirror)
    boundString(prefix)
    this.#core = core
    this.#prefix = prefix
    this.#timeoutMs = options.timeoutMs
    const { signal } = options
    const unlisten = signal && core.context.abortListeners.add(signal, () => this.#controller.abort(signal.reason))
    if (signal?.aborted === true) this.#controller.abort(signal.reason)
    this.#ready = new Promise((resolve, reject) => {
      this.#onReady = resolve
      this.#onFailure = reject
    })
    this.#ended = this.#run().finally(() => unlisten?.())
    // Callers need not await these promises, so a failure must not become an unhandled rejection.
    this.#ready.catch(() => {})
    this.#ended.catch(() => {})
  }

  /** Resolves when the initial listing has been loaded. Rejects if loading fails. */
  get ready(): Promise<void> {
    return this.#ready
  }

  /** Resolves when the mirror is closed. Rejects if it can no longer be updated. */
  get ended(): Promise<void> {
    return this.#ended
  }

  /** The store revision that the mirror reflects. 0 until it is ready. */
  get revision(): number {
    return this.#revision
  }

  /** Number of entries. */
  get size(): number {
    return this.#entries.size
  }

  get(key: Key): Entry | undefined {
    return this.#entries.get(keyString(key))
  }

  has(key: Key): boolean {
    return this.#entries.has(keyString(key))
  }

  /** Iterates in key byte order. */
  *[Symbol.iterator](): Generator<readonly [Key, Entry], void> {
    const keys = [...this.#entries.keys()].sort()
    for (const key of keys) {
      const entry = this.#entries.get(key)
      if (entry !== undefined) yield [entry.key, entry]
    }
  }

  /**
   * Calls `listener` after each change, including once for each entry in the initial listing. Returns a function that
   * removes the listener.
   */
  onChange(listener: Listener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Stops the updates. The entries remain readable. */
  async close(): Promise<void> {
    this.#controller.abort()
    await this.#ended.catch(() => {})
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #run(): Promise<void> {
    const { context } = this.#core
    const { signal } = this.#controller
    let pauses = 0
    try {
      for (;;) {
        try {
          await this.#follow(() => (pauses = 0))
        } catch (error) {
          if (!(error instanceof ClientError)) throw error
          if (error.code === 'COMPACTED') continue
          // Once ready, a mirror must survive any outage, including one that occurs while it is listing the prefix
          // again.
          if (this.#revision === 0 || !error.retryable || signal.aborted) throw error
          await pause(context, backoffMs(pauses++, 0, context.prng), signal)
        }
      }
    } catch (error) {
      this.#onFailure(error)
      const isClosed = error instanceof ClientError && error.code === 'ABORTED' && this.#controller.signal.aborted
      if (!isClosed) throw error
    }
  }

  async #follow(onComplete: () => void): Promise<void> {
    const { signal } = this.#controller
    const options = { prefix: this.#prefix, initial: true, timeoutMs: this.#timeoutMs, signal }
    /**
     * The keys seen in the current listing. When the listing ends, all other keys are removed from the mirror and
     * `seen` becomes undefined.
     */
    let seen: Set<KeyString> | undefined = new Set()
    for await (const event of new Watcher(this.#core, options).untilClosed) {
      if (event.kind === 'sync') {
        for (const key of this.#entries.keys()) if (!seen!.has(key)) this.#change(key, undefined)
        seen = undefined
        this.#onReady()
        onComplete()
      } else {
        const key = keyString(event.key)
        seen?.add(key)
        const entry = event.kind === 'put' ? event.entry : undefined
        if (entry === undefined || this.#entries.get(key)?.revision !== entry.revision)
          this.#change(key, entry, event.key)
      }
      if (seen === undefined) this.#revision = Math.max(this.#revision, event.revision)
    }
  }

  #change(name: KeyString, entry: Entry | undefined, key?: Key): void {
    const previous = this.#entries.get(name)
    if (entry === undefined) this.#entries.delete(name)
    else this.#entries.set(name, entry)
    const changed = key ?? previous!.key
    const change = { key: changed, keyText: keyText(changed), entry, previous }
    for (const listener of this.#listeners) listener(change)
  }
}

// An in-memory copy of a prefix, updated by a watch. If the watch cannot resume, the mirror lists the prefix
// again and reports the differences to its listeners.
import { boundString, keyString, keyText, type Key } from '../entries/keys.ts'
import type { KeyString } from '../../lib/bytes.ts'
import type { ClientCore } from '../core.ts'
import {
  retryAll,
  retryTransient,
  retryUntilTimeout,
  Supervisor,
  type ErrorPolicy,
  type RecoveryState,
} from '../connection/supervisor.ts'
import type { Entry } from '../entries/entry.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { RecoveryOptions } from '../options/options.ts'
import { follow } from './change-feed.ts'

export interface MirrorOptions extends RecoveryOptions {
  /** If true, `ready` stays pending during an outage at startup, instead of rejecting after `timeoutMs`. */
  readonly waitForCluster?: boolean | undefined
  /** If true, every entry has an empty value, so the mirror needs memory only for the keys. */
  readonly keysOnly?: boolean | undefined
}

export interface MirrorChange {
  /** The full key, including the prefix. */
  readonly key: Key
  /** The key as a string. Invalid UTF-8 appears as U+FFFD, so use `key` instead in further calls. */
  readonly keyText: string
  /** The new entry. Undefined if the key was deleted. */
  readonly entry: Entry | undefined
  /** The entry that the mirror held before. */
  readonly previous: Entry | undefined
}

type MirrorListener = (change: MirrorChange) => unknown

/** A store that was created again may have the same revision with another value. */
const isSameEntry = (a: Entry | undefined, b: Entry | undefined): boolean =>
  a !== undefined &&
  b !== undefined &&
  a.revision === b.revision &&
  a.contentType === b.contentType &&
  Buffer.compare(a.value, b.value) === 0

/** An in-memory copy of all entries under a prefix. The values are shared, so do not modify them. */
export class Mirror implements Iterable<readonly [Key, Entry]> {
  readonly #supervisor: Supervisor
  readonly #entries = new Map<KeyString, Entry>()
  readonly #listeners = new Set<MirrorListener>()
  readonly #ended: Promise<void>
  #revision = 0

  constructor(core: ClientCore, prefix: Key, options: MirrorOptions) {
    checkOptions(options, ALLOWED.mirror)
    boundString(prefix)
    const subject = `the mirror of ${JSON.stringify(keyText(prefix))}`
    const object = { ...options, name: 'mirror', subject }
    try {
      this.#supervisor = new Supervisor(core, object)
      this.#ended = this.#run(core, prefix, options)
    } catch (error) {
      // If the client is closed or has no free slot, the mirror fails like one that cannot be loaded.
      this.#supervisor = new Supervisor(core, { ...object, isNested: true })
      this.#ended = this.#supervisor.endAfter(Promise.reject(error))
    }
    // Callers need not await this promise, so a failure must not become an unhandled rejection.
    this.#ended.catch(() => {})
  }

  /** Resolves when the initial listing has been loaded. Rejects if loading fails. */
  get ready(): Promise<void> {
    return this.#supervisor.ready
  }

  /** Resolves when the mirror is closed. Rejects if the first load fails or the client is closed. */
  get ended(): Promise<void> {
    return this.#ended
  }

  /** Whether the mirror has caught up with the store. It can take 12 seconds to notice that it has fallen behind. */
  get isCurrent(): boolean {
    return this.state === 'live'
  }

  /** Whether the copy is loading, current or recovering from a failure. */
  get state(): RecoveryState {
    return this.#supervisor.state
  }

  /** The last revision that the mirror has applied completely. 0 until it is ready. */
  get revision(): number {
    return this.#revision
  }

  /** Number of entries. */
  get size(): number {
    return this.#entries.size
  }

  /** Returns the local copy of an entry, by its full key including the prefix. */
  get(key: Key): Entry | undefined {
    return this.#entries.get(keyString(key))
  }

  /** Whether the local copy contains this full key. */
  has(key: Key): boolean {
    return this.#entries.has(keyString(key))
  }

  /** Yields `[key, entry]` pairs in key byte order. */
  *[Symbol.iterator](): Generator<readonly [Key, Entry], void> {
    const keys = [...this.#entries.keys()].sort()
    for (const key of keys) {
      const entry = this.#entries.get(key)
      if (entry !== undefined) yield [entry.key, entry]
    }
  }

  /**
   * Calls `listener` after each change, including once for each entry in the initial listing. If it throws or
   * rejects, the error goes to `onProblem`. Returns a function that removes the listener.
   */
  onChange(listener: MirrorListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Stops the updates. The entries remain readable. */
  async close(): Promise<void> {
    this.#supervisor.close()
    await this.#ended.catch(() => {})
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #run(core: ClientCore, prefix: Key, { waitForCluster, keysOnly }: MirrorOptions): Promise<void> {
    const whileOpening = waitForCluster === true ? retryTransient : retryUntilTimeout
    const supervisor = this.#supervisor
    const policy: ErrorPolicy = (failure) => (supervisor.hasBeenLive ? retryAll : whileOpening)(failure)
    /** The keys in the current listing. When it ends, all other keys are removed and `listed` becomes undefined. */
    let listed: Set<KeyString> | undefined
    const following = follow(
      core,
      supervisor,
      { prefix, keysOnly, policy },
      {
        restart: () => void (listed = new Set()),
        apply: (event, isComplete) => {
          if (event.kind === 'sync') {
            for (const key of this.#entries.keys()) if (!listed!.has(key)) this.#change(key, undefined)
            listed = undefined
          } else {
            const key = keyString(event.key)
            listed?.add(key)
            const entry = event.kind === 'put' ? event.entry : undefined
            if (!isSameEntry(this.#entries.get(key), entry)) this.#change(key, entry, event.key)
          }
          if (listed === undefined && isComplete) this.#revision = event.revision
        },
      },
    )
    await supervisor.endAfter(following)
    if (supervisor.ending === 'client closed') throw supervisor.cancellation()
  }

  #change(name: KeyString, entry: Entry | undefined, key?: Key): void {
    const previous = this.#entries.get(name)
    if (entry === undefined) this.#entries.delete(name)
    else this.#entries.set(name, entry)
    const changed = key ?? previous!.key
    const change = { key: changed, keyText: keyText(changed), entry, previous }
    for (const listener of this.#listeners) this.#supervisor.notify(listener, change)
  }
}

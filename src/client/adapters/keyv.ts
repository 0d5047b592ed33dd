// `quorate/keyv`: a storage adapter for Keyv, and for libraries built on it such as cache-manager and cacheable. It is
// structurally typed, so Keyv is not a dependency.
import { op, type Client } from '../index.ts'
import { deletePrefix } from './delete-prefix.ts'
import { isBranded } from '../../lib/brand.ts'

export interface KeyvStoreOptions {
  /** The prefix that the adapter adds to each of its keys. Default: `keyv/`. */
  readonly prefix?: string
}

/**
 * This content type marks entries whose key Keyv passed without a namespace. The iterator returns those keys without
 * the namespace too.
 */
const UNPREFIXED = 'text/plain; charset=utf-8; keyv-prefix=none'
const SHARED =
  'This KeyvQuorate is shared by several namespaces, and Keyv does not say which one clear() or iterator() is for. ' +
  'Give each Keyv its own KeyvQuorate; they can share the client.'

/** A Keyv store: `new Keyv({ store: new KeyvQuorate(client) })`. The caller must close the client. @opaque */
export class KeyvQuorate {
  /** Also matches instances created by another copy of the client. */
  static [Symbol.hasInstance](value: unknown): boolean {
    return isBranded('quorate.KeyvQuorate', KeyvQuorate, this, value)
  }

  static {
    Object.defineProperty(this.prototype, Symbol.for('quorate.KeyvQuorate'), { value: true })
  }

  /** Keyv enables iteration only for dialects that it knows, and reads both fields. */
  readonly opts = { dialect: 'redis', url: '' }
  #namespace: string | undefined
  readonly #namespaces = new Set<string | undefined>()
  #keyvCount = 0
  readonly #client: Client
  readonly #prefix: string

  constructor(client: Client, { prefix = 'keyv/', ...others }: KeyvStoreOptions = {}) {
    const [unknown] = Object.keys(others)
    if (unknown !== undefined)
      throw new TypeError(`KeyvQuorate has no option ${unknown}, only prefix. Pass namespace and ttl to Keyv itself.`)
    this.#client = client
    this.#prefix = prefix
  }

  /** Set by Keyv. */
  get namespace(): string | undefined {
    return this.#namespace
  }

  set namespace(namespace: string | undefined) {
    // A single Keyv may change its namespace.
    if (this.#keyvCount === 1) this.#namespaces.clear()
    if (this.#namespaces.size === 1 && !this.#namespaces.has(namespace)) process.emitWarning(SHARED)
    this.#namespaces.add(namespace)
    this.#namespace = namespace
  }

  /**
   * Counts the Keyv instances that use this store, each of which subscribes once. The store emits no events; it reports
   * errors by rejecting promises.
   */
  on(_event: string, _listener: (...args: never[]) => void): this {
    this.#keyvCount++
    return this
  }

  // Keyv declares get, getMany and iterator as generic. TypeScript ignores that when it compares overloads, so the
  // repeated signatures make this class a KeyvStoreAdapter. Generic ones would reject the overrides of subclasses.
  get(key: string): Promise<string | undefined>
  get(key: string): Promise<string | undefined>
  async get(key: string): Promise<string | undefined> {
    for (const name of this.#namesOf(key)) {
      const entry = await this.#client.get(name)
      if (entry !== undefined) return entry.text()
    }
    return undefined
  }

  getMany(keys: readonly string[]): Promise<(string | undefined)[]>
  getMany(keys: readonly string[]): Promise<(string | undefined)[]>
  getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key)))
  }

  /** `ttl` is in milliseconds. */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    const lifetime = ttl === undefined || ttl <= 0 ? {} : { ttlMs: Math.ceil(ttl) }
    const [name, legacy] = this.#namesOf(key)
    if (legacy === undefined) await this.#client.put(name, value, lifetime)
    else
      await this.#client
        .txn()
        .then(op.put(name, value, { ...lifetime, contentType: UNPREFIXED }), op.delete(legacy))
        .commit()
    return true
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined
  }

  async delete(key: string): Promise<boolean> {
    const results = await Promise.all(this.#namesOf(key).map((name) => this.#client.delete(name)))
    return results.some(({ deleted }) => deleted)
  }

  async deleteMany(keys: readonly string[]): Promise<boolean> {
    const deleted = await Promise.all(keys.map((key) => this.delete(key)))
    return deleted.includes(true)
  }

  async clear(): Promise<void> {
    this.#checkUnshared()
    await deletePrefix(this.#client, this.#prefix + this.#of(this.namespace))
  }

  iterator(namespace?: string): AsyncGenerator<[string, string], void, undefined>
  iterator(namespace?: string): AsyncGenerator<[string, string], void, undefined>
  async *iterator(namespace?: string): AsyncGenerator<[string, string], void, undefined> {
    this.#checkUnshared()
    const prefix = this.#prefix + this.#of(namespace)
    for await (const entry of this.#client.list({ prefix })) {
      const { length } = entry.contentType === UNPREFIXED ? prefix : this.#prefix
      yield [String(entry.key).slice(length), entry.text()]
    }
  }

  /**
   * Returns the name under which a key is stored. With `useKeyPrefix: false`, Keyv omits the namespace, so it is added
   * here. In that case `legacy` is the name that release 0.3.0 used.
   */
  #namesOf(key: string): readonly [name: string] | readonly [name: string, legacy: string] {
    const name = this.#prefix + key
    const namespaces = [...this.#namespaces]
    if (namespaces.length === 0 || namespaces.some((namespace) => key.startsWith(this.#of(namespace)))) return [name]
    this.#checkUnshared()
    return [this.#prefix + this.#of(this.namespace) + key, name]
  }

  #checkUnshared(): void {
    if (this.#namespaces.size > 1) throw new Error(SHARED)
  }

  #of(namespace: string | undefined): string {
    return namespace === undefined || namespace === '' ? '' : `${namespace}:`
  }
}

export default KeyvQuorate

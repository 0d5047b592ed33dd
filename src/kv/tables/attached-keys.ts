// The set of keys attached to one lease. Every key with a TTL has a lease of its own, so most sets have a single key. A
// `Set` takes about 200 bytes even then, so it is created only for a second key.
import type { KeyString } from '../../lib/bytes.ts'

export class AttachedKeys implements Iterable<KeyString> {
  #keys: KeyString | Set<KeyString> | undefined

  get size(): number {
    const keys = this.#keys
    if (typeof keys === 'object') return keys.size
    return keys === undefined ? 0 : 1
  }

  /** The key, if the set has never held more than one at a time. */
  get only(): KeyString | undefined {
    return typeof this.#keys === 'string' ? this.#keys : undefined
  }

  has(key: KeyString): boolean {
    return typeof this.#keys === 'object' ? this.#keys.has(key) : this.#keys === key
  }

  add(key: KeyString): void {
    const keys = this.#keys
    if (keys === undefined) this.#keys = key
    else if (typeof keys === 'object') keys.add(key)
    else this.#keys = new Set([keys, key])
  }

  delete(key: KeyString): void {
    if (typeof this.#keys === 'object') this.#keys.delete(key)
    else if (this.#keys === key) this.#keys = undefined
  }

  clear(): void {
    this.#keys = undefined
  }

  [Symbol.iterator](): Iterator<KeyString> {
    const keys = this.#keys ?? []
    return (typeof keys === 'string' ? [keys] : keys).values()
  }
}

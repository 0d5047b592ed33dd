// Finds an input that sets both a JSON object and a key below it. `settings` uses the one that was written last, which
// depends on what the store held before the import.
import { asBuffer, type KeyString } from '../../lib/bytes.ts'
import type { ImportedEntry } from './import-entry.ts'
import { inputName, shownKey } from './import-writer.ts'

/** Bounds the memory. A larger input is usually sorted, so that related keys are close to each other. */
const NAMES_MAX = 100_000
const OBJECT_START = /^\s*\{\s*"/

export class OverlapFinder {
  warning: string | undefined
  readonly #objects = new Set<KeyString>()
  /** Maps each parent, such as `mail`, to a key below it. */
  readonly #children = new Map<KeyString, KeyString>()

  /** Ignores the entries outside `prefix`. */
  add(entries: readonly ImportedEntry[], prefix = ''): void {
    for (const entry of entries) {
      if (this.warning !== undefined) return
      if (this.#objects.size > NAMES_MAX) this.#objects.clear()
      if (this.#children.size > NAMES_MAX) this.#children.clear()
      const name = inputName(entry)
      if (!name.startsWith(prefix)) continue
      if (OBJECT_START.test(asBuffer(entry.value).toString('utf8', 0, 64))) this.#objects.add(name)
      this.#check(name)
      for (let end = name.indexOf('/'); end !== -1; end = name.indexOf('/', end + 1)) {
        this.#children.set(name.slice(0, end), name)
        this.#check(name.slice(0, end))
      }
    }
  }

  #check(parent: KeyString): void {
    const child = this.#objects.has(parent) ? this.#children.get(parent) : undefined
    if (child === undefined) return
    this.warning = `the input sets both the JSON object ${shownKey(parent)} and ${shownKey(child)}. If both define the same nested setting, the one that changed last applies, so define it only once`
  }
}

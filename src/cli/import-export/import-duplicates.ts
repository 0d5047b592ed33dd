// Rejects an input that gives one key two different values, of which an import could keep only one.
import { crc32 } from 'node:zlib'
import type { KeyString } from '../../lib/bytes.ts'
import { InputError, type ImportedEntry } from './import-entry.ts'
import { inputName, shownKey } from './import-writer.ts'

/** An export is sorted, so after this many ascending keys, they are forgotten. That bounds the memory. */
const SORTED_MAX = 1_000_000

export class DuplicateCheck {
  readonly #prefix: KeyString
  readonly #sortedMax: number
  readonly #checksums = new Map<KeyString, number>()
  /** The last key, for as long as the keys have been ascending. */
  #ascendingTo: KeyString | undefined = ''
  #forgottenTo: KeyString = ''

  /** The entries outside `prefix` are not imported, and so not checked. */
  constructor(prefix: KeyString = '', sortedMax = SORTED_MAX) {
    this.#prefix = prefix
    this.#sortedMax = sortedMax
  }

  add(entry: ImportedEntry): void {
    const name = inputName(entry)
    if (name === '' || !name.startsWith(this.#prefix)) return
    if (name <= this.#forgottenTo)
      throw new InputError(
        `the key ${shownKey(name)} is out of order in a very large export; import its parts one by one`,
      )
    // V8 stores a signed 32-bit integer without allocating it.
    const checksum = crc32(entry.value) | 0
    if ((this.#checksums.get(name) ?? checksum) !== checksum)
      throw new InputError(`the key ${shownKey(name)} occurs more than once, with different values`)
    const previous = this.#ascendingTo
    this.#ascendingTo = previous !== undefined && name >= previous ? name : undefined
    if (previous !== undefined && name > previous && this.#checksums.size >= this.#sortedMax) {
      this.#checksums.clear()
      this.#forgottenTo = previous
    }
    this.#checksums.set(name, checksum)
  }
}

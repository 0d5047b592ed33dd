// Readers for input that is a single JSON document: `etcdctl get --prefix '' -w json`, `consul kv export`, and arrays
// of entries.
import { isUtf8 } from 'node:buffer'
import { isObject, type JsonObject } from '../../lib/objects.ts'
import { InputError, type EntryReader, type ImportedEntry, type InputEnd } from './import-entry.ts'
import { JsonChunks } from './import-json.ts'
import { entryOf } from './import-lines.ts'

const TRUNCATED = 'ends in the middle of the JSON document'
const LOOKS_ENCODED =
  'every value looks like base64, but is imported as that text. If the file is for consul kv import, add "flags": 0 to each entry to decode the values'

/**
 * Reads `{"header": …, "kvs": [{"key", "value", "lease", …}], "more": true, "count": N}`. etcd omits zero and empty
 * fields.
 */
export class EtcdReader implements EntryReader {
  readonly #json = new JsonChunks(['$.kvs.*', '$.count', '$.more'], (value, key) => this.#take(value, key))
  #entries: ImportedEntry[] = []
  #entryCount = 0
  #hasValue = false
  /** The number of keys in the range. With `--limit`, the document contains fewer. */
  #count = 0

  push(chunk: Buffer): readonly ImportedEntry[] {
    this.#entries = []
    this.#json.write(chunk)
    return this.#entries
  }

  end(): InputEnd {
    return { entries: [], incompleteness: this.#json.end() ? this.#incompleteness() : TRUNCATED }
  }

  #incompleteness(): string | undefined {
    if (this.#count !== this.#entryCount)
      return `has ${this.#entryCount} of ${this.#count} keys (was it exported with --limit?)`
    if (this.#entryCount > 0 && !this.#hasValue) return 'has no values (was it exported with --keys-only?)'
    return undefined
  }

  #take(value: unknown, name: string | number | undefined): void {
    if (typeof name !== 'number') {
      if (name !== 'count') return
      this.#count = Number(value)
      if (Number.isNaN(this.#count)) throw new InputError('the "count" must be a number')
      return
    }
    this.#entryCount++
    const entry = objectOf(value, this.#entryCount)
    const { lease } = entry
    if (entry['value'] !== undefined) this.#hasValue = true
    this.#entries.push({
      key: bytesOf(entry, 'key', this.#entryCount),
      value: entry['value'] === undefined ? new Uint8Array(0) : bytesOf(entry, 'value', this.#entryCount),
      // The lease id may not fit in a JavaScript number, but only its presence matters.
      hasLease: lease !== undefined && Number(lease) !== 0,
    })
  }
}

/**
 * An array of entries. Consul's exports, `[{"key": "text", "flags": 0, "value": "base64"}]`, are recognized by `flags`.
 * Entries without it are in Quorate's format, where `value` is text.
 */
export class ArrayReader implements EntryReader {
  #isConsul: boolean | undefined
  /** Whether all values without `flags` look like base64. Undefined until one is not empty. */
  #looksEncoded: boolean | undefined
  readonly #json = new JsonChunks(['$.*'], (value) => this.#take(value))
  #entries: ImportedEntry[] = []
  #entryCount = 0

  push(chunk: Buffer): readonly ImportedEntry[] {
    this.#entries = []
    this.#json.write(chunk)
    return this.#entries
  }

  end(): InputEnd {
    const incompleteness = this.#json.end() ? undefined : TRUNCATED
    return { entries: [], incompleteness, warning: this.#looksEncoded === true ? LOOKS_ENCODED : undefined }
  }

  #take(value: unknown): void {
    this.#entryCount++
    const entry = objectOf(value, this.#entryCount)
    this.#isConsul ??= 'flags' in entry
    if (this.#isConsul !== 'flags' in entry)
      throw new InputError(
        `entry ${this.#entryCount}: "flags" must be present in all entries, as in a Consul export, or in none`,
      )
    if (this.#isConsul) return this.#takeFromConsul(entry)
    this.#entries.push(entryOf(entry, `entry ${this.#entryCount}`))
    if (this.#looksEncoded !== false && entry['value'] !== '') this.#looksEncoded = looksEncoded(entry['value'])
  }

  #takeFromConsul(entry: JsonObject): void {
    const { key } = entry
    if (typeof key !== 'string') throw new InputError(`entry ${this.#entryCount} has no "key"`)
    const isDamaged = key.includes('\ufffd')
    this.#entries.push({
      key,
      value: bytesOf(entry, 'value', this.#entryCount),
      hasLease: false,
      damage: isDamaged ? 'the key was not valid UTF-8, and the Consul export has corrupted it' : undefined,
    })
  }
}

function objectOf(value: unknown, number: number): JsonObject {
  if (isObject(value)) return value
  throw new InputError(`entry ${number} is not an object`)
}

function decoded(text: unknown): Buffer | undefined {
  if (typeof text !== 'string') return undefined
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? bytes : undefined
}

/** Words such as `true` and `8080` are valid base64 too, so this requires padding, or that the result is text. */
function looksEncoded(value: unknown): boolean {
  const bytes = decoded(value)
  if (bytes === undefined) return false
  const isPadded = bytes.length % 3 !== 0
  return isPadded || (isUtf8(bytes) && !/(?![\t\n\r])\p{Cc}/u.test(bytes.toString()))
}

function bytesOf(entry: JsonObject, name: 'key' | 'value', number: number): Buffer {
  const bytes = decoded(entry[name])
  if (bytes !== undefined) return bytes
  throw new InputError(`the "${name}" of entry ${number} is not base64`)
}

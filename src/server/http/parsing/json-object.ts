// Reads and validates a JSON request object field by field. Errors name the path of the invalid or unknown field, such
// as `then[0].put.ttl`, whereas a schema with nested unions could only report that no alternative matched.
import { QuorateError } from '../../../api/errors.ts'
import { WIRE_LIMITS } from '../../../api/limits.ts'
import { fromBase64url, keyFromBytes, ownBytes, type KeyString } from '../../../lib/bytes.ts'
import { durationOf } from './query.ts'

export class JsonObjectReader {
  readonly path: string
  readonly #members: Readonly<Record<string, unknown>>
  readonly #known = new Set<string>()

  constructor(value: unknown, path: string) {
    this.path = path
    if (typeof value !== 'object' || value === null || Array.isArray(value)) throw this.error('must be an object')
    this.#members = value as Readonly<Record<string, unknown>>
  }

  error(detail: string, member?: string): QuorateError {
    const path = member === undefined ? this.path : this.pathOf(member)
    return new QuorateError('BAD_REQUEST', `${path === '' ? 'The body' : path} ${detail}.`)
  }

  pathOf(member: string): string {
    return this.path === '' ? member : `${this.path}.${member}`
  }

  has(name: string): boolean {
    this.#known.add(name)
    return Object.hasOwn(this.#members, name)
  }

  /** Returns the field without checking its type. */
  value(name: string): unknown {
    return this.has(name) ? this.#members[name] : undefined
  }

  /** Rejects unknown fields. Call it after reading all known fields. */
  close(): void {
    for (const name of Object.keys(this.#members)) {
      if (this.#known.has(name)) continue
      const allowed =
        this.#known.size === 0 ? 'no fields are allowed' : `allowed fields: ${[...this.#known].join(', ')}`
      throw this.error(`has an unknown field ${JSON.stringify(name.slice(0, 64))}; ${allowed}`)
    }
  }

  text(name: string, bytesMax: number): string | undefined {
    const value = this.value(name)
    if (value === undefined) return undefined
    // An unpaired surrogate is valid in JSON, but cannot be encoded as UTF-8.
    if (typeof value !== 'string' || !value.isWellFormed()) throw this.error('must be a string', name)
    if (Buffer.byteLength(value) > bytesMax) throw this.error(`exceeds the limit of ${bytesMax} bytes`, name)
    return value
  }

  flag(name: string): boolean {
    const value = this.value(name)
    if (value !== undefined && typeof value !== 'boolean') throw this.error('must be true or false', name)
    return value ?? false
  }

  integer(name: string, min: number, max: number): number | undefined {
    const value = this.value(name)
    if (value === undefined) return undefined
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < min || value > max)
      throw this.error(`must be an integer from ${min} to ${max}`, name)
    return value
  }

  /** Parses a duration such as "30s", or a number of seconds, and returns milliseconds. */
  duration(name: string, minMs: number, maxMs: number): number | undefined {
    const value = this.value(name)
    if (value === undefined) return undefined
    const isNumber = typeof value === 'number' && Number.isSafeInteger(value) && value >= 0
    const text = isNumber ? String(value) : value
    const durationMs = typeof text === 'string' ? durationOf(text) : undefined
    if (durationMs === undefined)
      throw this.error('must be a duration such as "500ms", "2s" or "1m", or a whole number of seconds', name)
    if (durationMs < minMs || durationMs > maxMs) throw this.error(`must be from ${minMs}ms to ${maxMs}ms`, name)
    return durationMs
  }

  /** Returns the bytes given as text in `name`, or as base64url in `name64`. */
  bytes(name: string, bytesMax: number): Buffer | undefined {
    const text = this.value(name)
    const text64 = this.value(`${name}64`)
    if (text !== undefined && text64 !== undefined) throw this.error(`can have ${name} or ${name}64, not both`)
    if (text64 === undefined) {
      const plain = this.text(name, bytesMax)
      return plain === undefined ? undefined : ownBytes(Buffer.from(plain))
    }
    const bytes = typeof text64 === 'string' ? fromBase64url(text64) : undefined
    if (bytes === undefined) throw this.error('must be canonical base64url without padding', `${name}64`)
    if (bytes.length > bytesMax) throw this.error(`exceeds the limit of ${bytesMax} bytes`, `${name}64`)
    return ownBytes(bytes)
  }

  /** Like `bytes`, for a key or a prefix. */
  keyBytes(name: string): KeyString | undefined {
    const bytes = this.bytes(name, WIRE_LIMITS.keyBytesMax)
    return bytes === undefined ? undefined : keyFromBytes(bytes)
  }

  object(name: string): JsonObjectReader | undefined {
    const value = this.value(name)
    return value === undefined ? undefined : new JsonObjectReader(value, this.pathOf(name))
  }

  /** Returns an array of objects. A missing field is treated as an empty array. */
  objects(name: string): JsonObjectReader[] {
    const value = this.value(name) ?? []
    if (!Array.isArray(value)) throw this.error('must be a list', name)
    return value.map((item, at) => new JsonObjectReader(item, `${this.pathOf(name)}[${at}]`))
  }
}

// The property names of a JSON object and of its nested objects, without the values. A parsed object can take fifty
// times the size of its text, depending on its shape. An outline has a known size, so a request can keep it.
import { firstBetween } from '../lib/first-index.ts'
import { asBuffer } from '../lib/bytes.ts'
import { isObject, type JsonObject } from '../lib/objects.ts'

/** The header of a name, and its elements in the three arrays. */
const PROPERTY_BYTES = 40

export class JsonOutline {
  readonly bytes: number
  /** In breadth-first order, starting with the root. The names of each object are sorted. */
  readonly #names = ['']
  /** The properties of element `i` are the elements from `#starts[i]` up to `#starts[i + 1]`. */
  readonly #starts: Uint32Array
  readonly #isObject: Uint8Array

  /** Returns undefined if the value is not a JSON object. */
  static parse(value: Uint8Array): JsonOutline | undefined {
    // trim() also removes a byte-order mark, which settings ignore.
    const text = asBuffer(value).toString().trim()
    if (!text.startsWith('{')) return undefined
    try {
      return new JsonOutline(JSON.parse(text) as JsonObject)
    } catch (error) {
      if (error instanceof SyntaxError) return undefined
      throw error
    }
  }

  private constructor(root: JsonObject) {
    const values: unknown[] = [root]
    const starts = [1]
    for (const value of values) {
      if (isObject(value)) {
        for (const name of Object.keys(value).sort()) {
          this.#names.push(name)
          values.push(value[name])
        }
      }
      starts.push(values.length)
    }
    this.#starts = Uint32Array.from(starts)
    this.#isObject = Uint8Array.from(values, (value) => Number(isObject(value)))
    this.bytes = this.#names.reduce((bytes, name) => bytes + PROPERTY_BYTES + 2 * name.length, 0)
  }

  /** True if the object determines the value at `path`. A property name may itself contain slashes. */
  hasPath(path: string, object = 0): boolean {
    if (this.#find(object, path) !== undefined) return true
    for (const name of parentsOf(path)) {
      const inner = this.#find(object, name)
      if (inner === undefined) continue
      if (this.#isObject[inner] === 0 || this.hasPath(path.slice(name.length + 1), inner)) return true
    }
    return false
  }

  #find(object: number, name: string): number | undefined {
    const end = this.#starts[object + 1]!
    const at = firstBetween(this.#starts[object]!, end, (index) => this.#names[index]! >= name)
    return at < end && this.#names[at] === name ? at : undefined
  }
}

/** Yields the ancestors of a path, outermost first. */
export function* parentsOf(path: string): Generator<string> {
  for (let at = path.indexOf('/', 1); at !== -1; at = path.indexOf('/', at + 1)) yield path.slice(0, at)
}

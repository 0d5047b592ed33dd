// Serializes a large JSON document in chunks, so that the complete text is never held in memory.
import { isObjectOrArray } from '../../../lib/objects.ts'
import { SLICE_BYTES } from '../../budget/limits.ts'

/** An array whose elements are created lazily, during serialization. */
export class LazyArray<T> {
  readonly #items: readonly T[]
  readonly #toDocument: (item: T) => unknown

  constructor(items: readonly T[], toDocument: (item: T) => unknown) {
    this.#items = items
    this.#toDocument = toDocument
  }

  *[Symbol.iterator](): Generator {
    for (const item of this.#items) yield this.#toDocument(item)
  }

  toJSON(): unknown[] {
    return this.#items.map((item) => this.#toDocument(item))
  }
}

/** Yields the output of `JSON.stringify(document)` in chunks of about `SLICE_BYTES`. */
export function* jsonChunks(document: unknown): Generator<string> {
  let text = ''
  for (const token of tokens(document)) {
    text += token
    if (text.length < SLICE_BYTES) continue
    yield text
    text = ''
  }
  yield text
}

const isLongText = (value: unknown): value is string => typeof value === 'string' && value.length > SLICE_BYTES
const mayBeLong = (value: unknown): boolean => isObjectOrArray(value) || isLongText(value)

function* tokens(value: unknown): Generator<string> {
  if (isLongText(value)) yield* textTokens(value)
  else if (Array.isArray(value) || value instanceof LazyArray) {
    let separator = '['
    for (const element of value) {
      yield separator
      yield* tokens(element ?? null)
      separator = ','
    }
    yield separator === '[' ? '[]' : ']'
  } else if (isObjectOrArray(value) && Object.values(value).some(mayBeLong)) {
    let separator = '{'
    for (const [name, member] of Object.entries(value)) {
      if (member === undefined) continue
      yield `${separator}${JSON.stringify(name)}:`
      yield* tokens(member)
      separator = ','
    }
    yield '}'
  } else yield JSON.stringify(value)
}

function* textTokens(text: string): Generator<string> {
  yield '"'
  for (let from = 0, to; from < text.length; from = to) {
    to = from + SLICE_BYTES
    // Do not split a surrogate pair.
    if ((text.codePointAt(to - 1) ?? 0) > 0xffff) to++
    yield JSON.stringify(text.slice(from, to)).slice(1, -1)
  }
  yield '"'
}

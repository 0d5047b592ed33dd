// Encodes large responses incrementally, as protobuf or JSON. Values are not copied into one buffer, and the entries of
// a large range are read while the response is being sent.
import { SLICE_BYTES } from '../budget/limits.ts'
import type { ResponsePiece } from '../budget/output.ts'
import { asBuffer } from '../../lib/bytes.ts'
import { toJson } from './json.ts'
import { decode, delimitedPrefix, encode, encodedLength, fieldLength } from './protobuf.ts'
import { DeferredField, type ProtoMessage, type NamedField } from './schema.ts'

type Fields = Readonly<Record<string, unknown>>

/** Several consecutive small elements of a field, a single large element, or elements that are already encoded. */
type Run = { readonly small: readonly unknown[] } | { readonly large: unknown } | { readonly encoded: Uint8Array }

async function* runsOf(field: NamedField, given: unknown): AsyncGenerator<Run> {
  const pages = given instanceof DeferredField ? given.pages() : [field.isRepeated ? (given as unknown[]) : [given]]
  for await (const page of pages) {
    if (page instanceof Uint8Array) {
      yield { encoded: page }
      continue
    }
    let small: unknown[] = []
    let bytes = 0
    for (const element of page) {
      const length = fieldLength(field, element, true)
      const isLarge = field.kind !== 'text' && (length > SLICE_BYTES || hasDeferred(field, element))
      if (!isLarge) small.push(element)
      bytes += length
      if (!isLarge && bytes < SLICE_BYTES) continue
      if (small.length > 0) yield { small }
      if (isLarge) yield { large: element }
      small = []
      bytes = 0
    }
    if (small.length > 0) yield { small }
  }
}

const hasDeferred = (field: NamedField, element: unknown): boolean =>
  field.message !== undefined && containsDeferred(field.message(), element as Fields)

function containsDeferred({ fields }: ProtoMessage<object>, value: Fields): boolean {
  return fields.some((field) => {
    const given = value[field.name]
    if (given === undefined || field.message === undefined) return false
    if (given instanceof DeferredField) return true
    return field.isRepeated ? (given as unknown[]).some((one) => hasDeferred(field, one)) : hasDeferred(field, given)
  })
}

/** Whether a message must be encoded in pieces. */
export const isLarge = (message: ProtoMessage<object>, value: object): boolean =>
  encodedLength(message, value) > SLICE_BYTES || containsDeferred(message, value as Fields)

const only = (field: NamedField, elements: readonly unknown[]): Fields => ({
  [field.name]: field.isRepeated ? elements : elements[0],
})

/** Yields the same bytes as `encode(message, value)`. */
export async function* protobufPieces(message: ProtoMessage<object>, value: object): AsyncGenerator<ResponsePiece> {
  for (const field of message.fields) {
    const given = (value as Fields)[field.name]
    if (given === undefined) continue
    for await (const run of runsOf(field, given)) {
      if ('encoded' in run) yield run.encoded
      else if ('small' in run) yield encode(message, only(field, run.small))
      else if (field.message === undefined) {
        yield delimitedPrefix(field, (run.large as Uint8Array).length)
        yield run.large as Uint8Array
      } else {
        yield delimitedPrefix(field, encodedLength(field.message(), run.large as object))
        yield* protobufPieces(field.message(), run.large as object)
      }
    }
  }
}

/** Yields the same text as `toJson(message, value)`. */
export async function* jsonPieces(message: ProtoMessage<object>, value: object): AsyncGenerator<ResponsePiece> {
  let beforeField = '{'
  for (const field of message.fields) {
    const given = (value as Fields)[field.name]
    if (given === undefined) continue
    const name = `"${field.name}":${field.isRepeated ? '[' : ''}`
    let isOpen = false
    for await (const run of runsOf(field, given)) {
      const text = jsonOf(message, field, run)
      // Fields with their default value are omitted.
      if (text === '{}') continue
      yield (isOpen ? ',' : beforeField + name) + (text?.slice(1 + name.length, field.isRepeated ? -2 : -1) ?? '')
      isOpen = true
      beforeField = ','
      if (!('large' in run)) continue
      if (field.message === undefined) yield* base64Pieces(run.large as Uint8Array)
      else yield* jsonPieces(field.message(), run.large as object)
    }
    if (isOpen && field.isRepeated) yield ']'
  }
  yield beforeField === '{' ? '{}' : '}'
}

/** The JSON text of a message that has only this run, or undefined if the run is large. */
function jsonOf(message: ProtoMessage<object>, field: NamedField, run: Run): string | undefined {
  if ('encoded' in run) return toJson(message, decode(message, run.encoded))
  return 'small' in run ? toJson(message, only(field, run.small)) : undefined
}

/** A multiple of three, so that only the last piece is padded. */
const BASE64_INPUT_BYTES = (SLICE_BYTES / 4) * 3

function* base64Pieces(bytes: Uint8Array): Generator<string> {
  yield '"'
  for (let at = 0; at < bytes.length; at += BASE64_INPUT_BYTES)
    yield asBuffer(bytes).toString('base64', at, at + BASE64_INPUT_BYTES)
  yield '"'
}

export async function* enclosed(
  head: ResponsePiece,
  pieces: AsyncIterable<ResponsePiece>,
  tail = '',
): AsyncGenerator<ResponsePiece> {
  yield head
  yield* pieces
  yield tail
}

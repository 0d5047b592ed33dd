// Encodes and decodes messages as JSON, as etcd's gateway does: bytes in base64, 64-bit integers as text, and fields with their default left out.
import { DecodeError } from '../lib/bytes.ts'
import type { Given, Message, NamedField } from './schema.ts'
import { ZERO_ID } from './schema.ts'

const DEPTH_MAX = 32
/** Bounds the work that one request starts at once. */
const SEQUENCE_MAX = 10_000
const NOT_SPACE = /[^ \t\r\n]/g

// ------------------------------------------------------------------------------------------------------------- encoding

export const toJson = <T extends object>(message: Message<T>, value: Given<T>): string =>
  JSON.stringify(documentOf(message, value))

function documentOf({ fields }: Message<object>, value: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const document: Record<string, unknown> = {}
  for (const field of fields) {
    const given = value[field.name]
    if (given === undefined) continue
    if (field.isRepeated) {
      const all = given as readonly unknown[]
      if (all.length > 0) document[field.name] = all.map((one) => jsonOf(field, one))
    } else if (!isDefault(given) || field.isOptional) document[field.name] = jsonOf(field, given)
  }
  return document
}

const isDefault = (value: unknown): boolean =>
  value === 0 ||
  value === false ||
  value === '' ||
  value === ZERO_ID ||
  (value instanceof Uint8Array && value.length === 0)

function jsonOf({ kind, names, message }: NamedField, value: unknown): unknown {
  if (message !== undefined) return documentOf(message(), value as Readonly<Record<string, unknown>>)
  if (kind === 'bytes') return Buffer.from(value as Uint8Array).toString('base64')
  if (kind === 'int') return String(value)
  if (kind === 'id') return String(BigInt(`0x${value as string}`))
  return kind === 'choice' ? (names[value as number] ?? value) : value
}

// ------------------------------------------------------------------------------------------------------------- decoding

/** Text, which stays as it is, or an integer that JSON.parse may round. */
const LONG_NUMBERS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d{16,}/gs

/** Accepts what etcd's gateway does: numbers or text, names of fields in both spellings, and fields that do not exist. Throws a DecodeError. */
export function fromJson<T extends object>(message: Message<T>, text: string): T {
  if (text.trim() === '') return message.empty
  const exact = text.replaceAll(LONG_NUMBERS, (found) => (found.startsWith('"') ? found : `"${found}"`))
  let document: unknown
  try {
    document = JSON.parse(exact)
  } catch {
    throw new DecodeError('the body is not valid JSON')
  }
  return read(message, document, 'the body', 0) as T
}

/** The messages of a stream: JSON objects, one after another. Throws a DecodeError. */
export function sequenceFromJson<T extends object>(message: Message<T>, text: string): T[] {
  const messages: T[] = []
  let start = 0
  do {
    if (messages.length === SEQUENCE_MAX) throw new DecodeError(`the body has more than ${SEQUENCE_MAX} messages`)
    const end = endOfObject(text, start)
    messages.push(fromJson(message, text.slice(start, end)))
    NOT_SPACE.lastIndex = end
    start = NOT_SPACE.exec(text)?.index ?? text.length
  } while (start < text.length)
  return messages
}

/** The position after the brace that closes the first object, or the end of the text. */
function endOfObject(text: string, start: number): number {
  let depth = 0
  let isInString = false
  for (let at = start; at < text.length; at++) {
    const unit = text[at]
    if (unit === '"') isInString = !isInString
    else if (isInString) at += unit === '\\' ? 1 : 0
    else if (unit === '{') depth++
    else if (unit === '}' && --depth === 0) return at + 1
  }
  return text.length
}

const camelCase = (name: string): string => name.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase())

function read({ fields, empty }: Message<object>, document: unknown, place: string, depth: number): object {
  if (depth > DEPTH_MAX) throw new DecodeError('the body is nested too deeply')
  if (typeof document !== 'object' || document === null || Array.isArray(document))
    throw new DecodeError(`${place} must be an object`)
  const members = document as Readonly<Record<string, unknown>>
  const message: Record<string, unknown> = { ...empty }
  for (const field of fields) {
    const value = members[field.name] ?? members[camelCase(field.name)]
    if (value === undefined || value === null) continue
    const valueOf = (one: unknown): unknown =>
      field.message === undefined ? scalar(field, one) : read(field.message(), one, field.name, depth + 1)
    if (!field.isRepeated) message[field.name] = valueOf(value)
    else if (Array.isArray(value)) message[field.name] = value.map(valueOf)
    else throw new DecodeError(`${field.name} must be an array`)
  }
  return message
}

const BASE64 = /^[A-Za-z0-9+/_-]*={0,2}$/

function scalar(field: NamedField, value: unknown): unknown {
  const { kind, name, names } = field
  if (kind === 'bytes' && typeof value === 'string' && BASE64.test(value)) return Buffer.from(value, 'base64')
  if (kind === 'text' && typeof value === 'string') return value
  if (kind === 'bool' && typeof value === 'boolean') return value
  if (kind === 'choice' && names.includes(value as string)) return names.indexOf(value as string)
  const isNumber = kind === 'int' || kind === 'small' || kind === 'id' || kind === 'choice'
  if (!isNumber || !/^-?\d{1,20}$/.test(String(value))) throw new DecodeError(`${name} must be ${WANTED[kind]}`)
  if (kind !== 'id') return Number(value)
  return BigInt.asUintN(64, BigInt(value as string | number))
    .toString(16)
    .padStart(16, '0')
}

const WANTED: Readonly<Record<NamedField['kind'], string>> = {
  bytes: 'text in base64',
  text: 'text',
  bool: 'true or false',
  int: 'an integer',
  small: 'an integer',
  id: 'an integer',
  choice: 'one of its names, or its number',
  message: 'an object',
}

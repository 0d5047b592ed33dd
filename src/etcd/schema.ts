// A small schema language for protobuf messages. The protobuf codec, the JSON codec and the TypeScript types are all
// derived from it. Fields keep the numbers and names of etcd's .proto files; the names appear in the JSON gateway.

/**
 * `id` is a 64-bit integer as 16 hexadecimal digits, `int` a 64-bit integer as a number, `small` a 32-bit integer, and
 * `choice` an enum.
 */
export type Kind = 'bytes' | 'text' | 'int' | 'small' | 'id' | 'bool' | 'choice' | 'message'

export interface Field<T> {
  readonly number: number
  readonly kind: Kind
  readonly isRepeated: boolean
  /** The field has explicit presence: an absent value differs from zero. */
  readonly isOptional: boolean
  /** The names of an enum's values, indexed by number. */
  readonly names: readonly string[]
  readonly message?: () => Message<object>
  /** A phantom field that carries the type. It is never set. */
  readonly type?: T
}

export interface NamedField extends Field<unknown> {
  readonly name: string
}

export interface Message<T extends object> {
  readonly fields: readonly NamedField[]
  readonly byNumber: readonly (NamedField | undefined)[]
  /** The message with every field at its default. */
  readonly empty: T
}

type Shape = Readonly<Record<string, Field<unknown>>>
type Fields<S extends Shape> = { readonly [K in keyof S]: S[K] extends Field<infer T> ? T : never }

/** The type of a decoded message, in which absent fields have their default. */
export type Of<M> = M extends Message<infer T> ? T : never

/** The type of a message to encode, in which every field is optional. */
export type Given<T> = { readonly [K in keyof T]?: GivenValue<T[K]> | undefined }
type GivenValue<V> = V extends Uint8Array
  ? V
  : V extends readonly (infer E)[]
    ? readonly GivenValue<E>[]
    : V extends object
      ? Given<V>
      : V

/** Replaces the array of a repeated field that is too large to hold in memory. Only large-messages.ts can encode it. */
export class Deferred<T> {
  /** The protobuf length of the whole field. */
  readonly encodedLength: number
  /** Reads the elements page by page. It may be called only once. */
  readonly pages: () => AsyncIterable<readonly T[]>

  constructor(encodedLength: number, pages: () => AsyncIterable<readonly T[]>) {
    this.encodedLength = encodedLength
    this.pages = pages
  }
}

export const ZERO_ID = '0000000000000000'

const single = <T>(number: number, kind: Kind, names: readonly string[] = []): Field<T> => ({
  number,
  kind,
  names,
  isRepeated: false,
  isOptional: false,
})

export const bytes = (number: number): Field<Uint8Array> => single(number, 'bytes')
export const text = (number: number): Field<string> => single(number, 'text')
export const int = (number: number): Field<number> => single(number, 'int')
export const small = (number: number): Field<number> => single(number, 'small')
export const id = (number: number): Field<string> => single(number, 'id')
export const bool = (number: number): Field<boolean> => single(number, 'bool')
export const choice = (number: number, names: readonly string[]): Field<number> => single(number, 'choice', names)
export const maybe = <T>(field: Field<T>): Field<T | undefined> => ({ ...field, isOptional: true })
export const list = <T>(field: Field<T>): Field<readonly T[]> => ({ ...field, isRepeated: true }) as Field<readonly T[]>

export const part = <T extends object>(number: number, message: () => Message<T>): Field<T | undefined> => ({
  ...single<T | undefined>(number, 'message'),
  isOptional: true,
  message,
})
export const parts = <T extends object>(number: number, message: () => Message<T>): Field<readonly T[]> => ({
  ...single<readonly T[]>(number, 'message'),
  isRepeated: true,
  message,
})

const NOTHING: readonly never[] = []
const DEFAULTS: Readonly<Record<Kind, unknown>> = {
  bytes: Buffer.alloc(0),
  text: '',
  int: 0,
  small: 0,
  id: ZERO_ID,
  bool: false,
  choice: 0,
  message: undefined,
}

function defaultOf({ isRepeated, isOptional, kind }: Field<unknown>): unknown {
  if (isRepeated) return NOTHING
  return isOptional ? undefined : DEFAULTS[kind]
}

export function message<S extends Shape>(shape: S): Message<Fields<S>> {
  const fields = Object.entries(shape).map(([name, field]): NamedField => Object.assign(field, { name }))
  const byNumber: (NamedField | undefined)[] = []
  for (const field of fields) byNumber[field.number] = field
  const empty = Object.fromEntries(fields.map((field) => [field.name, defaultOf(field)])) as Fields<S>
  return { fields, byNumber, empty }
}

// A small schema language for protobuf messages. The protobuf codec, the JSON codec and the TypeScript types are all
// derived from it. Fields keep the numbers and names of etcd's .proto files; the names appear in the JSON gateway.

/**
 * `id` is a 64-bit integer as 16 hexadecimal digits, `int` a 64-bit integer as a number, `small` a 32-bit integer, and
 * `choice` an enum.
 */
export type FieldKind = 'bytes' | 'text' | 'int' | 'small' | 'id' | 'bool' | 'choice' | 'message'

export interface ProtoField<T> {
  readonly number: number
  readonly kind: FieldKind
  readonly isRepeated: boolean
  /** The field has explicit presence: an absent value differs from zero. */
  readonly isOptional: boolean
  /** The names of an enum's values, indexed by number. */
  readonly names: readonly string[]
  readonly message?: (() => ProtoMessage<object>) | undefined
  /** A phantom field that carries the type. It is never set. */
  readonly type?: T
}

export interface NamedField extends ProtoField<unknown> {
  readonly name: string
  /** Whether the value is encoded with a length prefix. */
  readonly isDelimited: boolean
}

export interface ProtoMessage<T extends object> {
  readonly fields: readonly NamedField[]
  readonly byNumber: readonly (NamedField | undefined)[]
  /** The message with every field at its default. */
  readonly empty: T
}

type Shape = Readonly<Record<string, ProtoField<unknown>>>
type Fields<S extends Shape> = { readonly [K in keyof S]: S[K] extends ProtoField<infer T> ? T : never }

/** The type of a decoded message, in which absent fields have their default. */
export type Decoded<M> = M extends ProtoMessage<infer T> ? T : never

/** The type of a message to encode, in which every field is optional. */
export type Encodable<T> = { readonly [K in keyof T]?: EncodableValue<T[K]> | undefined }
type EncodableValue<V> = V extends Uint8Array
  ? V
  : V extends readonly (infer E)[]
    ? readonly EncodableValue<E>[]
    : V extends object
      ? Encodable<V>
      : V

/** Consecutive elements of a repeated field, or their protobuf encoding with tags. */
export type FieldPage<T> = readonly T[] | Uint8Array

/** Replaces the array of a repeated field that is too large to hold whole. Only large-messages.ts can encode it. */
export class DeferredField<T> {
  /** The protobuf length of the whole field. */
  readonly encodedLength: number
  /** Reads the elements page by page. It may be called only once. */
  readonly pages: () => AsyncIterable<FieldPage<T>> | Iterable<FieldPage<T>>

  constructor(encodedLength: number, pages: DeferredField<T>['pages']) {
    this.encodedLength = encodedLength
    this.pages = pages
  }

  /** Returns the same field, but `fail` replaces the error of a page that cannot be read. */
  failingWith(fail: (error: unknown) => never): DeferredField<T> {
    const { encodedLength, pages } = this
    return new DeferredField(encodedLength, async function* () {
      try {
        yield* pages()
      } catch (error) {
        fail(error)
      }
    })
  }
}

export const ZERO_ID = '0000000000000000'

const single = <T>(number: number, kind: FieldKind, names: readonly string[] = []): ProtoField<T> => ({
  number,
  kind,
  names,
  isRepeated: false,
  isOptional: false,
})

export const bytes = (number: number): ProtoField<Uint8Array> => single(number, 'bytes')
export const text = (number: number): ProtoField<string> => single(number, 'text')
export const int = (number: number): ProtoField<number> => single(number, 'int')
export const uint32 = (number: number): ProtoField<number> => single(number, 'small')
export const id = (number: number): ProtoField<string> => single(number, 'id')
export const bool = (number: number): ProtoField<boolean> => single(number, 'bool')
export const enumeration = (number: number, names: readonly string[]): ProtoField<number> =>
  single(number, 'choice', names)
export const optional = <T>(field: ProtoField<T>): ProtoField<T | undefined> => ({ ...field, isOptional: true })
export const repeated = <T>(field: ProtoField<T>): ProtoField<readonly T[]> =>
  ({ ...field, isRepeated: true }) as ProtoField<readonly T[]>

export const nested = <T extends object>(
  number: number,
  message: () => ProtoMessage<T>,
): ProtoField<T | undefined> => ({
  ...single<T | undefined>(number, 'message'),
  isOptional: true,
  message,
})
export const repeatedNested = <T extends object>(
  number: number,
  message: () => ProtoMessage<T>,
): ProtoField<readonly T[]> => ({
  ...single<readonly T[]>(number, 'message'),
  isRepeated: true,
  message,
})

const NOTHING: readonly never[] = []
const DEFAULTS: Readonly<Record<FieldKind, unknown>> = {
  bytes: Buffer.alloc(0),
  text: '',
  int: 0,
  small: 0,
  id: ZERO_ID,
  bool: false,
  choice: 0,
  message: undefined,
}

function defaultOf({ isRepeated, isOptional, kind }: ProtoField<unknown>): unknown {
  if (isRepeated) return NOTHING
  return isOptional ? undefined : DEFAULTS[kind]
}

/** Gives all fields the same object shape, which makes the codec's property accesses fast. */
function named(name: string, field: ProtoField<unknown>): NamedField {
  const { number, kind, isRepeated, isOptional, names } = field
  const isDelimited = kind === 'bytes' || kind === 'text' || kind === 'message'
  return { name, number, kind, isRepeated, isOptional, isDelimited, names, message: field.message }
}

export function message<S extends Shape>(shape: S): ProtoMessage<Fields<S>> {
  const fields = Object.entries(shape).map(([name, field]) => named(name, field))
  const byNumber: (NamedField | undefined)[] = []
  for (const field of fields) byNumber[field.number] = field
  const empty = Object.fromEntries(fields.map((field) => [field.name, defaultOf(field)])) as Fields<S>
  return { fields, byNumber, empty }
}

// A layout lists the fields of a command or result in encoding order. The fields follow one byte of flags. The encoder,
// the decoder and the validation of client input are all derived from the layout.
import { DecodeError, type ByteReader, type ByteWriter } from '../../lib/bytes.ts'

export interface LayoutField<T> {
  /** The flag bits of this field. */
  readonly flags: number
  /** True if the field applies to a transaction as a whole, so that only the outermost command may have it. */
  readonly isOuter: boolean
  /** `required`: always encoded. `optional`: encoded if its flag is set. `claim`: only a flag, with no payload. */
  readonly form: 'required' | 'optional' | 'claim'
  readonly flagsOf: (value: T) => number
  readonly encode: (writer: ByteWriter, value: T) => void
  /** Returns undefined for an absent field. */
  readonly decode: (reader: ByteReader, flags: number, depth: number) => T
  /** Throws a DecodeError for a value that clients may not send. Its message is safe to send to the client. */
  readonly check: (value: T) => void
}

/**
 * Maps each property of `T` to its field. The tag (such as `op`) has no field, and neither has the annotation, which is
 * encoded before the command.
 */
export type Fields<T, Tag extends keyof T> = {
  readonly [K in Exclude<keyof T, Tag | 'annotation'>]-?: LayoutField<T[K]>
}

export interface Codec<T> {
  readonly fields: Readonly<Record<string, Pick<LayoutField<never>, 'flags' | 'form'>>>
  /** Writes the flags byte and the fields. */
  readonly encode: (writer: ByteWriter, value: T) => void
  /** `depth` is the number of enclosing transactions or results. Above depth 0, outer fields are rejected. */
  readonly decode: (reader: ByteReader, depth: number) => T
  readonly check: (value: T) => void
}

/**
 * Builds a codec from a list of fields. `start` holds the tag, such as `{ op: 'add' }`, and the defaults for absent
 * fields. `rule` validates constraints that involve several fields.
 */
export function layout<T extends object, Tag extends keyof T>(
  start: Readonly<Pick<T, Tag> & Partial<T>>,
  fields: Fields<T, Tag>,
  rule: (value: T) => void = () => {},
): Codec<T> {
  const list = Object.entries(fields) as [keyof T, LayoutField<unknown>][]
  const initially = Object.entries(start) as [keyof T, T[keyof T]][]
  const flagsOf = (some: typeof list): number => some.reduce((bits, [, field]) => bits | field.flags, 0)
  const known = flagsOf(list)
  const knownInside = flagsOf(list.filter(([, field]) => !field.isOuter))
  return {
    fields,
    encode(writer, value) {
      let flags = 0
      for (const [name, field] of list) flags |= field.flagsOf(value[name])
      writer.uint8(flags)
      for (const [name, field] of list) field.encode(writer, value[name])
    },
    decode(reader, depth) {
      const flags = decodeFlags(reader, depth > 0 ? knownInside : known)
      // Avoids a spread: on Node.js 20, each property added after a spread gives the object its own hidden class.
      const value = {} as T
      for (const [name, initial] of initially) value[name] = initial
      for (const [name, field] of list) {
        const found = field.decode(reader, flags, depth)
        if (found !== undefined) value[name] = found as T[typeof name]
      }
      return value
    },
    check(value) {
      for (const [name, field] of list) field.check(value[name])
      rule(value)
    },
  }
}

/** Reads the flags byte and rejects unknown bits. */
export function decodeFlags(reader: ByteReader, known: number): number {
  const flags = reader.uint8()
  if ((flags & ~known) !== 0)
    throw new DecodeError(`unknown flags 0x${(flags & ~known).toString(16)} at offset ${reader.offset - 1}`)
  return flags
}

/**
 * The maximum nesting depth when decoding. It is higher than command validation allows, but low enough to prevent a
 * stack overflow.
 */
const DEPTH_MAX = 64

export function checkDepth(depth: number, what: string): void {
  if (depth >= DEPTH_MAX) throw new DecodeError(`${what} nested deeper than ${DEPTH_MAX}`)
}

const noop = (): void => {}

/** A required field. */
export const field = <T>(
  encode: (writer: ByteWriter, value: T) => void,
  decode: (reader: ByteReader, flags: number, depth: number) => T,
  check: (value: T) => void = noop,
): LayoutField<T> => ({ flags: 0, isOuter: false, form: 'required', flagsOf: () => 0, encode, decode, check })

/** A boolean that is encoded as one flag bit. */
export const bit = (mask: number): LayoutField<boolean> => ({
  flags: mask,
  isOuter: false,
  form: 'claim',
  flagsOf: (value) => (value ? mask : 0),
  encode: noop,
  decode: (_, flags) => (flags & mask) !== 0,
  check: noop,
})

/** Makes a field optional. `mask` is its flag bit. */
export const optional = <T>(mask: number, { encode, decode, check }: LayoutField<T>): LayoutField<T | undefined> => ({
  flags: mask,
  isOuter: false,
  form: 'optional',
  flagsOf: (value) => (value === undefined ? 0 : mask),
  encode(writer, value) {
    if (value !== undefined) encode(writer, value)
  },
  decode: (reader, flags, depth) => ((flags & mask) === 0 ? undefined : decode(reader, flags, depth)),
  check(value) {
    if (value !== undefined) check(value)
  },
})

export const outer = <T>(inner: LayoutField<T>): LayoutField<T> => ({ ...inner, isOuter: true })

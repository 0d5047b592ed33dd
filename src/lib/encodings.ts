// Declares a binary format once, as a table of fields, for both writing and reading. Formats that are used for every
// request or key have hand-written codecs, which are faster.
import { DecodeError, type ByteReader, type ByteWriter } from './bytes.ts'

export interface Encoding<T> {
  readonly write: (writer: ByteWriter, value: T) => ByteWriter
  /** Throws a DecodeError if the input is invalid. */
  readonly read: (reader: ByteReader) => T
}

export const varint: Encoding<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
}

export const int32: Encoding<number> = {
  write: (writer, value) => writer.int32(value),
  read: (reader) => reader.int32(),
}

/** A length, and then one byte per code unit. */
export const latin1: Encoding<string> = {
  write: (writer, text) => writer.varint(text.length).latin1(text),
  read: (reader) => reader.latin1(reader.varint()),
}

/** One byte with the position of the value in `values`. */
export const enumeration = <T>(what: string, values: readonly T[]): Encoding<T> => ({
  write: (writer, value) => writer.uint8(values.indexOf(value)),
  read(reader) {
    const position = reader.uint8()
    if (position >= values.length) throw new DecodeError(`the ${what} has the invalid value ${position}`)
    return values[position]!
  },
})

/** Rejects invalid values when they are read. */
export const checked = <T>(
  what: string,
  { write, read }: Encoding<T>,
  isValid: (value: T) => boolean,
): Encoding<T> => ({
  write,
  read(reader) {
    const value = read(reader)
    if (!isValid(value)) throw new DecodeError(`the ${what} is invalid`)
    return value
  },
})

export const textMatching = (what: string, pattern: RegExp): Encoding<string> =>
  checked(what, latin1, (text) => pattern.test(text))

/** A count, and then the items. */
export const listOf = <T>(item: Encoding<T>): Encoding<readonly T[]> => ({
  write(writer, values) {
    writer.varint(values.length)
    for (const value of values) item.write(writer, value)
    return writer
  },
  read(reader) {
    const count = reader.varint()
    if (count > reader.remaining) throw new DecodeError(`${count} items in ${reader.remaining} bytes`)
    return Array.from({ length: count }, () => item.read(reader))
  },
})

/** The fields in the order of the table, which is therefore part of the format. */
export function struct<T>(fields: { readonly [K in keyof T]: Encoding<T[K]> }): Encoding<T> {
  const names = Object.keys(fields) as (keyof T)[]
  return {
    write(writer, value) {
      for (const name of names) fields[name].write(writer, value[name])
      return writer
    },
    read(reader) {
      const value = {} as T
      for (const name of names) value[name] = fields[name].read(reader)
      return value
    },
  }
}

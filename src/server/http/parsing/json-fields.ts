// Declarations of the fields of JSON requests. One declaration gives a field's parser, its type and its schema.
import { WIRE_LIMITS } from '../../../api/limits.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import { durationPattern } from '../../../lib/duration.ts'
import { LEASE_ID, LEASE_ID_FORM, MEMBER_NAME, isLeaseId, isMemberName } from '../../../lib/identifiers.ts'
import type { JsonObjectReader } from './json-object.ts'

export type JsonSchema = Readonly<Record<string, unknown>>

export const TEXT = { type: 'string' }
export const BASE64URL = { type: 'string', pattern: '^[A-Za-z0-9_-]*$' }
export const DURATION = { type: 'string', pattern: durationPattern() }
export const INT64 = { type: 'string', pattern: '^-?[0-9]{1,19}$' }
export const MEMBER = { type: 'string', pattern: MEMBER_NAME.source }

export const ref = (name: string): JsonSchema => ({ $ref: `#/components/schemas/${name}` })

export interface RequestField<T> {
  /** The JSON properties that the field occupies. Bytes occupy two: `name` and `name64`. */
  readonly properties: (name: string) => Readonly<Record<string, JsonSchema>>
  readonly read: (document: JsonObjectReader, name: string) => T
  readonly isRequired?: boolean
}

/** The fields that are parsed into a `T`, in the order in which error messages list them. */
export type RequestFields<T> = { readonly [Name in keyof T]: RequestField<T[Name]> }

/** An unknown field is reported before a missing one, because it is usually a misspelling of that field. */
export function readFields<T>(document: JsonObjectReader, fields: RequestFields<T>): T {
  const values = {} as T
  for (const name in fields) values[name] = fields[name].read(document, name)
  document.close()
  for (const name in fields)
    if (fields[name].isRequired === true && values[name] === undefined) throw document.error('is missing', name)
  return values
}

export function schemaOf<T>(fields: RequestFields<T>): JsonSchema {
  const properties = {}
  const names: string[] = []
  for (const name in fields) {
    const own = fields[name].properties(name)
    Object.assign(properties, own)
    if (fields[name].isRequired === true && Object.keys(own).length === 1) names.push(name)
  }
  return { type: 'object', ...(names.length > 0 && { required: names }), properties, additionalProperties: false }
}

export const custom = <T>(schema: JsonSchema, read: RequestField<T>['read']): RequestField<T> => ({
  properties: (name) => ({ [name]: schema }),
  read,
})

export const required = <T>(field: RequestField<T | undefined>): RequestField<T> => ({
  ...(field as RequestField<T>),
  isRequired: true,
})

/** Rejects a value that is present but invalid. `detail` continues a sentence that starts with the field's path. */
export const checked = <T>(
  field: RequestField<T | undefined>,
  isValid: (value: T) => boolean,
  detail: string,
): RequestField<T | undefined> => ({
  ...field,
  read(document, name) {
    const value = field.read(document, name)
    if (value !== undefined && !isValid(value)) throw document.error(detail, name)
    return value
  },
})

export const flag = custom({ type: 'boolean' }, (document, name) => document.flag(name))

export const text = (bytesMax: number, keywords?: JsonSchema) =>
  custom({ ...TEXT, maxLength: bytesMax, ...keywords }, (document, name) => document.text(name, bytesMax))

export const integer = (minimum: number, maximum: number, description?: string) =>
  custom({ type: 'integer', minimum, maximum, description }, (document, name) =>
    document.integer(name, minimum, maximum),
  )

/** Parsed into milliseconds. */
export const duration = (minMs: number, maxMs: number, description: string) =>
  custom({ anyOf: [DURATION, { type: 'integer', minimum: Math.ceil(minMs / 1_000) }], description }, (document, name) =>
    document.duration(name, minMs, maxMs),
  )

export const bytesProperties = (name: string) => ({ [name]: TEXT, [`${name}64`]: BASE64URL })

export const bytes = (bytesMax: number): RequestField<Uint8Array | undefined> => ({
  properties: bytesProperties,
  read: (document, name) => document.bytes(name, bytesMax),
})

/** A required, nonempty key. */
export const key: RequestField<KeyString> = {
  properties: bytesProperties,
  read(document, name) {
    const value = document.keyBytes(name)
    if (value === undefined) throw document.error('is missing', name)
    if (value === '') throw document.error('must not be empty', name)
    return value
  },
}

export const ttl = duration(1, WIRE_LIMITS.ttlMsMax, 'A duration such as 500ms, 30s, 5m, 1h or 1d, or whole seconds')

export const leaseId = checked(text(16, { pattern: LEASE_ID.source }), isLeaseId, `must be ${LEASE_ID_FORM}`)

export const memberName = (description: string, detail: string) =>
  checked(text(64, { ...MEMBER, description }), isMemberName, detail)

export const memberNames = (description: string, detail: string) =>
  custom({ type: 'array', items: MEMBER, description }, (document, name) => {
    const value = document.value(name)
    if (value === undefined || (Array.isArray(value) && value.every(isMemberName))) return value
    throw document.error(detail, name)
  })

// Renders the JSON schemas of the HTTP API as tables of fields.
import { isDeepStrictEqual } from 'node:util'
import { DURATION } from '../../src/server/http/parsing/json-fields.ts'
import { blocks, code, linkTo, prose, table, withPeriod } from './markdown.ts'

export interface DocumentSchema {
  readonly $ref?: string
  readonly type?: string
  readonly pattern?: string
  readonly format?: string
  readonly description?: string
  readonly enum?: readonly unknown[]
  readonly minimum?: number
  readonly maximum?: number
  readonly items?: DocumentSchema
  readonly properties?: NamedSchemas
  readonly additionalProperties?: DocumentSchema | boolean
  readonly required?: readonly string[]
  readonly anyOf?: readonly DocumentSchema[]
  readonly oneOf?: readonly DocumentSchema[]
}

export type NamedSchemas = Readonly<Record<string, DocumentSchema>>

/** Longer lists, such as the error codes, have their own page. */
const ENUM_VALUES_MAX = 16

const alternativesOf = (schema: DocumentSchema) => schema.anyOf ?? schema.oneOf
const isComparison = ({ properties = {} }: DocumentSchema): boolean => '!=' in properties

/** Shapes embed each other instead of using `$ref`, so a named one is recognized by its properties. */
const nameOf = ({ $ref, properties }: DocumentSchema, named: NamedSchemas): string | undefined =>
  $ref?.split('/').at(-1) ?? (properties && Object.keys(named).find((name) => named[name]!.properties === properties))

export function typeOf(schema: DocumentSchema, named: NamedSchemas = {}): string {
  const name = nameOf(schema, named)
  if (name !== undefined) return linkTo(name)
  const alternatives = alternativesOf(schema)
  if (alternatives && !schema.type) return [...new Set(alternatives.map((one) => typeOf(one, named)))].join(' or ')
  if (schema.enum && schema.enum.length <= ENUM_VALUES_MAX)
    return schema.enum.map((value) => code(String(value))).join(', ')
  if (isComparison(schema)) return `object with one of ${Object.keys(schema.properties!).map(code).join(', ')}`
  if (schema.pattern === DURATION.pattern) return 'duration'
  if (schema.items) return `array of ${typeOf(schema.items, named)}`
  if (schema.maximum !== undefined && schema.maximum < 2 ** 32) return `${schema.minimum} to ${schema.maximum}`
  return schema.format ?? schema.type ?? 'any'
}

export const fieldTable = (schema: DocumentSchema, named: NamedSchemas): string =>
  blocks(
    schema.description && withPeriod(prose(schema.description)),
    !schema.properties && `Type: ${typeOf(schema, named)}.`,
    table(['Field', 'Type', 'Description'], rowsOf(schema, '', named)),
  )

/** Lists nested fields by their path, such as `members[].name`. */
function rowsOf(schema: DocumentSchema, path: string, named: NamedSchemas): string[][] {
  const inner = (one: DocumentSchema, at: string) => (nameOf(one, named) === undefined ? rowsOf(one, at, named) : [])
  if (schema.items) return inner(schema.items, `${path}[]`)
  if (typeof schema.additionalProperties === 'object') return inner(schema.additionalProperties, `${path}.*`)
  if (!schema.properties) return alternativesOf(schema)?.flatMap((one) => inner(one, path)) ?? []
  if (isComparison(schema)) return []
  const fields = withBinaryNames(schema.properties)
  return fields.flatMap(({ name, binary, value: field }) => {
    const at = path === '' ? name : `${path}.${name}`
    const label = code(schema.required?.includes(name) ? at : `${at}?`) + binary
    const description = withPeriod(prose(field.description ?? ''))
    const nested = inner(field, at)
    const first = fields.find(({ value }) => isDeepStrictEqual(value, field))!.name
    if (nested.length > 0 && first !== name) return [[label, `like ${code(first)}`, description]]
    return [[label, typeOf(field, named), description]].concat(nested)
  })
}

/** Merges each name such as `key64` into the entry of `key`. */
export const withBinaryNames = <T>(all: Readonly<Record<string, T>>) =>
  Object.entries(all)
    .filter(([name]) => !(name.endsWith('64') && name.slice(0, -2) in all))
    .map(([name, value]) => ({ name, value, binary: `${name}64` in all ? `, ${code(`${name}64`)}` : '' }))

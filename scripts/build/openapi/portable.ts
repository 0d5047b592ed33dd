// Restates the exact OpenAPI description in the forms that code generators understand, and leaves room for what later
// releases may add to responses.
import { isObject } from '../../../src/lib/objects.ts'
import { ref } from '../../../src/server/http/parsing/json-fields.ts'

type Part = Readonly<Record<string, unknown>>
type Rule = (part: Part, path: readonly string[]) => Part

/** Marks a response whose declared body is sent only on request. */
export const MAY_BE_EMPTY = 'x-may-be-empty'

const typesOf = (schema: Part): unknown[] => [schema['type']].flat()

/** NSwag gives a plain integer 32 bits, but revisions and tokens have up to 15 digits. */
const wideIntegers: Rule = (part) => (typesOf(part).includes('integer') ? { ...part, format: 'int64' } : part)

/**
 * NSwag turns `anyOf` into an empty class, and `oneOf` into its first alternative. They mean the same if the types
 * differ. An object goes first, because an unset number would be sent as 0.
 */
const exclusiveTypes: Rule = (part) => {
  const { anyOf, ...rest } = part as { readonly anyOf?: readonly Part[] }
  if (anyOf === undefined || new Set(anyOf.flatMap(typesOf)).size < anyOf.length) return part
  return { ...rest, oneOf: anyOf.toSorted((a, b) => Number(b['type'] === 'object') - Number(a['type'] === 'object')) }
}

/** openapi-python-client drops an unnamed alternative of a named schema if it contains further objects. */
const namedAlternatives: Rule = (part, path) => {
  if (path.join() !== 'components,schemas') return part
  const schemas = { ...part }
  for (const [name, { anyOf }] of Object.entries(part as Record<string, { readonly anyOf?: readonly Part[] }>)) {
    if (anyOf === undefined) continue
    for (const [at, alternative] of anyOf.entries()) schemas[`${name}Type${at}`] = alternative
    schemas[name] = { anyOf: anyOf.map((_, at) => ref(`${name}Type${at}`)) }
  }
  return schemas
}

/** openapi-python-client derives an identifier from each property, which fails for `=`, `!=`, `<` and `>`. */
const operatorsAsMap: Rule = (part) => {
  const { properties, ...rest } = part
  if (!isObject(properties) || !('!=' in properties)) return part
  return { ...rest, propertyNames: { enum: Object.keys(properties) }, additionalProperties: properties['!='] }
}

/** openapi-python-client sends every default, but `limit` conflicts with `countOnly`, for example. */
const defaultsAsText: Rule = (part) => {
  if (part['in'] !== 'query') return part
  const { default: value, ...schema } = part['schema'] as Part
  return typeof value === 'string'
    ? { ...part, schema, description: `${part['description'] as string} (default: ${value})` }
    : part
}

/** openapi-python-client and NSwag fail on an empty body that is declared as JSON. */
const emptyBodies: Rule = (part) =>
  MAY_BE_EMPTY in part ? { ...part, content: undefined, [MAY_BE_EMPTY]: undefined } : part

/** Generators need a concrete media type for a value, and use the first one. */
const concreteMediaType: Rule = (part) => ('*/*' in part ? { 'application/octet-stream': part['*/*'], ...part } : part)

const openResponses: Rule = (part, [, , name = '', ...inner]) => {
  if (name === 'Problem' && inner.at(-1) === 'code') return { ...part, enum: undefined, examples: part['enum'] }
  if (name.endsWith('Request') || part['additionalProperties'] !== false) return part
  return { ...part, additionalProperties: undefined, maxProperties: undefined }
}

const RULES = [
  wideIntegers,
  exclusiveTypes,
  namedAlternatives,
  operatorsAsMap,
  defaultsAsText,
  emptyBodies,
  concreteMediaType,
  openResponses,
]

export function portable(part: unknown, path: readonly string[] = []): unknown {
  if (Array.isArray(part)) return part.map((item) => portable(item, path))
  if (!isObject(part)) return part
  const members = Object.entries(part).map(([name, member]) => [name, portable(member, [...path, name])] as const)
  return RULES.reduce<Part>((restated, rule) => rule(restated, path), Object.fromEntries(members))
}

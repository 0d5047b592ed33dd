// Generates the OpenAPI 3.1 description from the endpoints, the JSON schemas and the error table.
import { ERRORS, invitesRetry } from '../../../src/api/errors.ts'
import * as schemas from '../../../src/api/json/schemas.ts'
import { WIRE_LIMITS } from '../../../src/api/limits.ts'
import { assert } from '../../../src/lib/assert.ts'
import type { DeclaredResponse, HttpEndpoint } from '../../../src/server/http/endpoint.ts'
import { ref, TEXT, type JsonSchema } from '../../../src/server/http/parsing/json-fields.ts'
import { KEY_ROUTE, pathParameterOf } from '../../../src/server/http/parsing/target.ts'
import { ROUTES } from '../../../src/server/http/routes.ts'
import { MAY_BE_EMPTY, portable } from './portable.ts'

type RouteTable = ReadonlyMap<string, ReadonlyMap<string, readonly HttpEndpoint[]>>

interface DescribedResponse {
  readonly description: string
  readonly content?: object | undefined
  readonly headers?: object | undefined
}

const BINARY = { type: 'string', format: 'binary' }
const MEDIA_SCHEMAS: Readonly<Record<string, JsonSchema>> = {
  '*/*': { ...BINARY, maxLength: WIRE_LIMITS.valueBytesMax },
  'application/octet-stream': BINARY,
}

/** Returns undefined instead of an empty object, which JSON then omits. */
const objectOf = (entries: (readonly [string, unknown])[]): object | undefined =>
  entries.length === 0 ? undefined : Object.fromEntries(entries)

function contentOf(json: string | JsonSchema | undefined, types: readonly string[] = []): object | undefined {
  const entries = types.map((type) => [type, { schema: MEDIA_SCHEMAS[type] ?? TEXT }] as const)
  if (json !== undefined) entries.unshift(['application/json', { schema: typeof json === 'string' ? ref(json) : json }])
  return objectOf(entries)
}

function headersOf({ parameters = {}, responseHeaders }: HttpEndpoint, status: number): object | undefined {
  const headers = {
    ...(status < 400 && responseHeaders),
    ...('Idempotency-Key' in parameters && { 'Quorate-Replayed': 'The response to an earlier attempt' }),
    ...('consistency' in parameters && { 'Quorate-Staleness-Ms': 'How old the state of a stale read may be' }),
    ...(status === 401 && { 'WWW-Authenticate': 'The Bearer challenge, with an error if the token is invalid' }),
    ...(invitesRetry(status) && { 'Retry-After': 'Seconds until a retry' }),
  }
  return objectOf(Object.entries(headers).map(([name, description]) => [name, { description, schema: TEXT }]))
}

function errorsOf({ method, parameters = {}, errors = [] }: HttpEndpoint): number[] {
  const ofAnyRequest = [400, 401, 403, 412, 429, 500, 503, 504]
  const ofWrites = method === 'GET' ? [] : [408, 409, 413, 415, 507]
  const ofRetries = 'Idempotency-Key' in parameters ? [410, 422] : []
  return [...ofAnyRequest, ...ofWrites, ...ofRetries, ...errors]
}

function responsesOf(variants: readonly HttpEndpoint[]): object {
  const all: Record<number, DescribedResponse> = {}
  const add = (endpoint: HttpEndpoint, status: number, description: string, content: object | undefined): void => {
    const earlier = all[status] ?? { description }
    all[status] = {
      description: earlier.description === description ? description : `${earlier.description}. ${description}`,
      content: objectOf(Object.entries({ ...content, ...earlier.content })),
      headers: objectOf(Object.entries({ ...headersOf(endpoint, status), ...earlier.headers })),
    }
  }
  for (const endpoint of variants) {
    for (const [status, declared] of Object.entries(endpoint.responses)) {
      const { description, json, types, mayBeEmpty }: DeclaredResponse =
        typeof declared === 'string' ? { description: endpoint.summary, json: declared } : declared
      add(endpoint, Number(status), qualified(endpoint, description), contentOf(json, types))
      if (mayBeEmpty) Object.assign(all[Number(status)]!, { [MAY_BE_EMPTY]: true })
    }
    for (const status of errorsOf(endpoint)) {
      const codes = Object.entries(ERRORS).filter(([, row]) => row.status === status)
      const titles = codes.map(([code, row]) => `${code}: ${row.title}`)
      if (status === 504 && endpoint.method !== 'GET') titles.push('Any code of 429 or 503, if the outcome is unknown')
      const description = titles.join('. ')
      add(endpoint, status, description, { 'application/problem+json': { schema: ref('Problem') } })
    }
  }
  return all
}

const qualified = ({ when }: HttpEndpoint, text: string): string =>
  when === undefined ? text : `With ${when}: ${text}`

function requestBodyOf({ body }: HttpEndpoint): object | undefined {
  if (body?.kind === 'raw')
    return { description: body.description, required: body.isRequired, content: contentOf(undefined, [body.type]) }
  if (body?.kind !== 'json' || body.name === undefined) return undefined
  return { required: body.isRequired, content: contentOf(body.name) }
}

/**
 * OpenAPI has one operation per method and path, so the variants are merged. `suffix` distinguishes the operations of
 * a second path to the same endpoints.
 */
function operationOf(method: string, variants: readonly HttpEndpoint[], suffix: string): object {
  const id = variants.find(({ when }) => when === undefined)?.operationId
  assert(id !== undefined, 'an endpoint with `when` needs one without it')
  const describe = (textOf: (variant: HttpEndpoint) => string): string =>
    variants.map((one) => qualified(one, textOf(one))).join('. ')
  const permissions = describe(({ permission }) => (typeof permission === 'string' ? permission : permission.byNode))
  const parameters = new Map(variants.flatMap((one) => Object.entries(one.parameters ?? {})))
  return {
    operationId: id + suffix + (method === 'HEAD' ? 'Head' : ''),
    summary: describe(({ summary }) => summary) + (method === 'HEAD' ? ', without the body' : ''),
    description: [...variants.flatMap((one) => one.description ?? []), `Permission: ${permissions}.`].join(' '),
    parameters: [...parameters].map(([name, { in: where, description, schema, isRequired }]) => ({
      name,
      in: where,
      description,
      schema,
      required: isRequired,
    })),
    requestBody: variants.map(requestBodyOf).find((body) => body !== undefined),
    responses: responsesOf(variants),
  }
}

function pathsOf(routes: RouteTable): object {
  const paths: Record<string, object> = {}
  const add = (path: string, description: string | undefined, operations: object): void => {
    const name = /\{(\w+)\}/.exec(path)?.[1]
    const parameter = { name, in: 'path', required: true, description, schema: { ...TEXT, minLength: 1 } }
    paths[path] = name === undefined ? operations : { parameters: [parameter], ...operations }
  }
  for (const [path, methods] of routes) {
    const listed = [...methods].filter(([, variants]) => variants.some((one) => one.isUnlisted !== true))
    if (listed.length === 0) continue
    const operations = (suffix: string): object =>
      Object.fromEntries(listed.map(([method, all]) => [method.toLowerCase(), operationOf(method, all, suffix)]))
    add(path, pathParameterOf(path)?.description, operations(''))
    if (path === KEY_ROUTE) add('/v1/kv64/{key64}', 'The key in canonical base64url', operations('64'))
  }
  return paths
}

function requestSchemasOf(routes: RouteTable): object {
  const all: Record<string, JsonSchema> = {}
  for (const methods of routes.values())
    for (const { body } of [...methods.values()].flat())
      if (body?.kind === 'json' && body.name !== undefined && body.schema !== undefined) all[body.name] = body.schema()
  return all
}

/** Returns the document that a node serves. */
export const openApiText = (release: string): string => JSON.stringify(portable(exactDescription(release)))

/** Describes the responses of this release only, so it allows no undeclared field. */
export function exactDescription(release: string): object {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Quorate',
      version: release,
      license: { name: 'MIT', identifier: 'MIT' },
      description:
        'A replicated key-value store. Every response has the headers Quorate-Revision, Quorate-Term, Quorate-Node, ' +
        'Quorate-Store and Quorate-Leader, or Quorate-No-Leader if the node knows no leader. ' +
        'Every error is a problem document.',
    },
    // A relative URL is correct under every address by which a client can reach the node.
    servers: [{ url: '/', description: 'The node that served this document. Every node serves all operations' }],
    paths: pathsOf(ROUTES),
    components: {
      schemas: { ...schemas, ...requestSchemasOf(ROUTES) },
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description: 'An account token, required once permissions are enforced',
        },
      },
    },
    // The token is optional, because a cluster without accounts does not require one.
    security: [{ token: [] }, {}],
  }
}

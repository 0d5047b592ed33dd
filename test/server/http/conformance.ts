// Validates every response against the OpenAPI description: its status, headers, media type and JSON fields. The
// parameters of each successful request must be valid too. The exact description rejects undeclared fields.
import { Ajv2020 } from 'ajv/dist/2020.js'
import { buildApp, type HttpApp, type HttpAppOptions } from '../../../src/server/http/app.ts'
import type { FlatHeaders, HttpReply, HttpRequest } from '../../../src/server/http/exchange.ts'
import { exactDescription, openApiText } from '../../../scripts/build/openapi/description.ts'
import { queryOf } from '../../../src/server/http/parsing/target.ts'

interface DescribedOperation {
  readonly parameters: readonly { name: string; schema: object }[]
  readonly responses: Record<number, { headers?: object; content?: Record<string, { schema: object }> }>
}

const parse = (text: string) => JSON.parse(text.replaceAll('#/components/schemas/', ''))
const { paths, components } = parse(JSON.stringify(exactDescription('0'))) as {
  paths: Record<string, Record<string, DescribedOperation>>
  components: { schemas: Record<string, object> }
}
// The published schema of errors is open, as RFC 9457 requires.
const schemas = { ...components.schemas, Problem: { ...components.schemas['Problem'], additionalProperties: false } }
const LENIENT = { strict: false, validateSchema: false, validateFormats: false }
const exact = new Ajv2020({ schemas, ...LENIENT })
export const published = new Ajv2020({ schemas: parse(openApiText('0')).components.schemas, ...LENIENT })

/** Headers for framing, caching and browsers, and those that the description declares for all responses. */
const GENERAL_HEADER =
  /^(Content-(Type|Length|Encoding)|Connection|Cache-Control|Vary|X-.*|.*-Policy|Quorate-(Revision|Term|Node|Leader|No-Leader|Store))$/

export function violationsOf(
  request: Pick<HttpRequest, 'method' | 'route' | 'target'>,
  status: number,
  headers: FlatHeaders,
  body = '',
): string[] {
  const operation = paths[request.route]?.[request.method.toLowerCase()]
  if (operation === undefined) return []
  const response = operation.responses[status]
  if (response === undefined) return ['undeclared status']
  const found = headers
    .filter((name, at) => at % 2 === 0 && !GENERAL_HEADER.test(name) && !(name in (response.headers ?? {})))
    .map((name) => `undeclared header ${name}`)
  const validate = (what: string, schema: object, value: unknown): void => {
    for (const ajv of [exact, published])
      if (!ajv.validate(schema, value)) found.push(`invalid ${what}: ${JSON.stringify(ajv.errors)}`)
  }
  const query = new URLSearchParams(status < 300 ? queryOf(request.target) : '')
  for (const { name, schema } of operation.parameters) if (query.has(name)) validate(name, schema, query.get(name))
  const { content = {} } = response
  if (!headers.includes('Content-Type') || '*/*' in content) return found
  const type = headers[headers.indexOf('Content-Type') + 1]!.split(';')[0]!
  const isStream = type === 'text/event-stream' || (type === 'application/x-ndjson' && request.method !== 'HEAD')
  if (isStream && !headers.includes('no-store, no-transform')) found.push('a stream without no-transform')
  if (content[type] === undefined) found.push(`undeclared type ${type}`)
  else if (/[/+]json$/.test(type) && body !== '') validate('body', content[type].schema, JSON.parse(body))
  return found
}

function observe(reply: HttpReply): void {
  const check = (status: number, headers: FlatHeaders, body?: string | Uint8Array): void => {
    const isJson = body !== undefined && headers.some((value) => value.endsWith('json'))
    const found = violationsOf(reply.request, status, headers, isJson ? Buffer.from(body).toString() : '')
    if (found.length === 0) return
    // An uncaught error fails the run. The server would catch one that is thrown here.
    queueMicrotask(() => {
      throw new Error(`${reply.request.method} ${reply.request.route} responded with ${status}: ${found.join('; ')}`)
    })
  }
  const [send, writeHead] = [reply.send.bind(reply), reply.writeHead.bind(reply)]
  reply.send = (status, headers, body) => {
    check(status, headers, body)
    send(status, headers, body)
  }
  reply.writeHead = (status, headers) => {
    check(status, headers)
    writeHead(status, headers)
    if (!headers.includes('application/json')) return
    const [write, end] = [reply.write.bind(reply), reply.end.bind(reply)]
    const chunks: Buffer[] = []
    reply.write = (chunk) => {
      chunks.push(Buffer.from(chunk))
      return write(chunk)
    }
    reply.end = (text = '') => {
      check(status, headers, Buffer.concat([...chunks, Buffer.from(text)]))
      end(text)
    }
  }
}

/** Like `buildApp`, but validates every response, on the fast path and on Node's server. */
export function buildCheckedApp(options: HttpAppOptions): HttpApp {
  const app = buildApp(options)
  const serve = app.dispatcher.serve.bind(app.dispatcher)
  app.dispatcher.serve = (reply, handler) => {
    observe(reply)
    serve(reply, handler)
  }
  return app
}

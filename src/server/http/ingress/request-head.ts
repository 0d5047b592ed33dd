// The fast path's parser for a request line and its headers. It accepts a strict subset of what Node's parser accepts,
// and must interpret that subset identically. It never rejects a request: Node's server handles everything else.
import type { IncomingHttpHeaders } from 'node:http'
import type { RequestHeaders } from '../exchange.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { KEY_ROUTE } from '../parsing/target.ts'
import { routeOf } from '../routes.ts'

export interface RequestHead {
  readonly method: string
  readonly target: string
  readonly route: string
  readonly fields: HeaderFields
  /** The length of the request line and headers, including the blank line. */
  readonly length: number
}

interface HeaderFields {
  /** The header lines, each ending in CRLF. */
  readonly text: string
  readonly headers: RequestHeaders
  readonly bodyLength: number
  /** The client has sent `Connection: close`. */
  readonly isLast: boolean
}

const HEAD_END = Buffer.from('\r\n\r\n')
const REQUEST_LINE = /^(?:GET|HEAD|PUT|POST|DELETE) \/v1\/(?:kv(?:64)?\/[!-~]*|batch(?:\?[!-~]*)?) HTTP\/1\.1\r\n/
/** The client sends these on the same connections as its batches, which must stay on the fast path. */
const READ_LINE = /^(?:GET \/(?:v1\/[!-~]*|version|metrics)|HEAD \/version) HTTP\/1\.1\r\n/
const VERSION_LENGTH = ' HTTP/1.1'.length
/** RFC 9110, section 5: a name is a token, and a value has no control characters except tabs. */
const HEADER_LINES = /^(?:[\w!#$%&'*+.^`|~-]+:[\t\x20-\x7e\x80-\xff]*\r\n)+$/
/** These two patterns match a value with its surrounding whitespace, on which releases of Node's parser differ. */
const CONTENT_LENGTH = /^ *(?:0|[1-9]\d{0,8})$/
const CONNECTION = /^ *(?:keep-alive|close)$/i
/** These headers change how Node's server frames the request. It treats Proxy-Connection like Connection. */
const FRAMING_HEADERS = new Set(['transfer-encoding', 'expect', 'upgrade', 'proxy-connection'])

/**
 * Parses the head at the start of `bytes`. Returns undefined if it is incomplete or Node's server must handle it.
 * `previous` is the connection's last head, whose headers are reused if they are identical.
 */
export function parseRequestHead(bytes: Buffer, previous: RequestHead | undefined): RequestHead | undefined {
  const end = bytes.indexOf(HEAD_END)
  const length = end + HEAD_END.length
  if (end === -1 || length > HTTP_LIMITS.headerBytesMax) return undefined
  const head = bytes.toString('latin1', 0, end + 2)
  const isKeyOrBatch = REQUEST_LINE.test(head)
  if (!isKeyOrBatch && !READ_LINE.test(head)) return undefined
  const lineEnd = head.indexOf('\r')
  const text = head.slice(lineEnd + 2)
  const fields = text === previous?.fields.text ? previous.fields : parseFields(text)
  if (fields === undefined) return undefined
  const method = methodOf(head)
  // The handlers of these methods do not wait for a body.
  if (fields.bodyLength > 0 && (method === 'GET' || method === 'HEAD')) return undefined
  const target = head.slice(method.length + 1, lineEnd - VERSION_LENGTH)
  const route = !isKeyOrBatch ? routeOf(target) : target['/v1/'.length] === 'k' ? KEY_ROUTE : '/v1/batch'
  return { method, target, route, fields, length }
}

/** Returns a constant, which later comparisons and lookups handle faster than a slice of the request. */
function methodOf(head: string): string {
  if (head[0] === 'G') return 'GET'
  if (head[0] === 'P') return head[1] === 'U' ? 'PUT' : 'POST'
  return head[0] === 'D' ? 'DELETE' : 'HEAD'
}

function parseFields(text: string): HeaderFields | undefined {
  if (!HEADER_LINES.test(text)) return undefined
  const headers: IncomingHttpHeaders = {}
  for (let at = 0, count = 1; at < text.length; count++) {
    const colon = text.indexOf(':', at)
    const end = text.indexOf('\r', colon)
    const name = text.slice(at, colon).toLowerCase()
    if (count > HTTP_LIMITS.headersMax || headers[name] !== undefined || FRAMING_HEADERS.has(name)) return undefined
    if (name === 'content-length' && !CONTENT_LENGTH.test(text.slice(colon + 1, end))) return undefined
    if (name === 'connection' && !CONNECTION.test(text.slice(colon + 1, end))) return undefined
    headers[name] = trimmed(text, colon + 1, end)
    at = end + 2
  }
  if (headers.host === undefined) return undefined
  const isLast = headers.connection?.toLowerCase() === 'close'
  return { text, headers, bodyLength: Number(headers['content-length'] ?? 0), isLast }
}

const isBlank = (unit: number): boolean => unit === 0x20 || unit === 0x09

/** Removes only spaces and tabs. `String.prototype.trim` would also remove the byte 0xa0. */
function trimmed(text: string, start: number, end: number): string {
  while (start < end && isBlank(text.charCodeAt(start))) start++
  while (end > start && isBlank(text.charCodeAt(end - 1))) end--
  return text.slice(start, end)
}

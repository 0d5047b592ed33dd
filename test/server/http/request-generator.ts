// Generates seeded conversations for the differential test: valid, odd and malformed requests, pipelined at random and
// split into packets. All strings have one code unit per byte.
import { BATCH_MEDIA_TYPE, encodeBatchRequest } from '../../../src/api/codec/batch-codec.ts'
import type { Prng } from '../../../src/lib/prng.ts'

export const ALLOWED_ORIGIN = 'http://app.example'

const METHODS = ['GET', 'GET', 'HEAD', 'PUT', 'PUT', 'PUT', 'POST', 'DELETE'] as const
const PATHS = ['/v1/kv/a', '/v1/kv/a/../b', '/v1/kv/%61%ff', '/v1/kv/{"}|\\^`', '/v1/kv64/YQ', '/v1/batch'] as const
const BAD_PATHS = ['/v1/kv/', '/v1/kv/%z', '/v1/kv/a#b', '/v1/kv64/*'] as const
const QUERIES = ['?', '?timeout=2s', '?consistency=stale', '?ttl=5s', '?cas=7', '?add=1', '?append', '?a=b?c'] as const

const HEADERS = [
  'X-Forwarded-For: 10.0.0.1, 10.0.0.2',
  'x-request-id:abc',
  'X-Empty:',
  'X-Blank: \t ',
  'X-Padded: \t a \t b \t ',
  'X-Latin: \xa0caf\xe9\xa0',
  "!#$%&'*+-.^_`|~: token",
  'If-Match: "7"',
  'If-Match: 7',
  'IF-NONE-MATCH: *',
  'Idempotency-Key: k1',
  'Content-Type: text/plain; charset=\xe9 ',
  'Content-Encoding: gzip',
  'Authorization: Bearer t',
  `Origin: ${ALLOWED_ORIGIN}`,
  'Origin: http://other.example',
  'Connection: Keep-Alive',
  'TE: trailers',
  'Content-Lengthy: 3',
  'Content_Length: 3',
  '__proto__: x',
] as const

const ODD_HEADERS = [
  'Connection: close',
  'Connection: close\t',
  'Connection: keep-alive, close',
  'Connection: upgrade\r\nUpgrade: h2c',
  'Proxy-Connection: close',
  'Expect: 100-continue',
  'Expect: other',
  'Transfer-Encoding: chunked',
  'Transfer-Encoding: identity',
  'Transfer-Encoding : chunked',
  'transfer-encoding:\tchunked',
  'Content-Length: 2',
  'Host: localhost',
  'constructor: x',
  'X-Folded: a\r\n b',
  'X-Bare: a\nContent-Length: 2',
  'X-Return: a\rContent-Length: 2',
  'X-Null: \0',
  'X-Delete: \x7f',
  'No colon',
  ': no name',
  ' X-Indented: 1',
  `X-Long: ${'x'.repeat(16_300)}`,
  Array.from({ length: 99 }, (_, at) => `X-${at}: 1`).join('\r\n'),
] as const

const ODD_LENGTHS = [
  '0%',
  '+%',
  '-%',
  '% ',
  '%\t',
  '\t%',
  '%, %',
  '%.0',
  '0x%',
  '',
  '%0',
  '%000000000000000000',
] as const
const ODD_LINES = [
  'GET /version HTTP/1.1',
  'OPTIONS /v1/kv/a HTTP/1.1',
  'PUT /v1/kv/a HTTP/1.0',
  'PUT /v1/kv/a HTTP/1.2',
  'PUT  /v1/kv/a HTTP/1.1',
  'PUT /v1/kv/a b HTTP/1.1',
  'put /v1/kv/a HTTP/1.1',
  'PUT /v1/batches HTTP/1.1',
  'PUT http://localhost/v1/kv/a HTTP/1.1',
  '\r\nPUT /v1/kv/a HTTP/1.1',
] as const

const READ = { op: 'read', key: 'a', consistency: 'stale', maxStaleMs: undefined, minRevision: undefined } as const
const BATCH = Buffer.from(encodeBatchRequest([READ])).toString('latin1')
/** A server that misplaces a request boundary would execute one of these bodies. */
const BODIES = [
  '',
  'x',
  '\r\n\r\n\xff\0',
  'DELETE /v1/kv/body HTTP/1.1\r\nHost: localhost\r\n\r\n',
  '0\r\n\r\nGET /v1/kv/body HTTP/1.1\r\nHost: localhost\r\n\r\n',
  'v'.repeat(5_000),
] as const

function requestOf(prng: Prng): { head: string; body: string } {
  const path = prng.pick(prng.chance(1, 12) ? BAD_PATHS : PATHS)
  const isBatch = path === '/v1/batch' && prng.chance(5, 6)
  const method = isBatch ? 'POST' : prng.pick(METHODS)
  const query = prng.chance(1, 3) ? prng.pick(QUERIES) : ''
  const line = prng.chance(1, 30) ? prng.pick(ODD_LINES) : `${method} ${path}${query} HTTP/1.1`
  const hasBody = method === 'PUT' || method === 'POST' ? prng.chance(9, 10) : prng.chance(1, 12)
  const body = isBatch ? BATCH : hasBody ? prng.pick(BODIES) : ''
  const headers = [prng.chance(1, 30) ? prng.pick(['Host: other.example', 'Host:', 'Hosts: a']) : 'Host: localhost']
  const add = (header: string): void => void headers.splice(prng.below(headers.length + 1), 0, header)
  if (isBatch) add(`Content-Type: ${BATCH_MEDIA_TYPE}`)
  const length = prng.chance(1, 25) ? prng.pick(ODD_LENGTHS) : '%'
  if (hasBody || isBatch) add(`Content-Length: ${length.replaceAll('%', String(body.length))}`)
  for (let count = prng.below(3); count > 0; count--) add(prng.pick(HEADERS))
  if (prng.chance(1, 12)) add(prng.pick(ODD_HEADERS))
  const head = `${line}\r\n${headers.join('\r\n')}\r\n\r\n`
  if (!prng.chance(1, 25)) return { head, body }
  // Replace, insert or delete one byte.
  const at = prng.below(head.length)
  const byte = prng.pick(['', '\r', '\n', ' ', ':', String.fromCharCode(prng.below(256))])
  return { head: head.slice(0, at) + byte + head.slice(at + prng.below(2)), body }
}

/** Returns the packets that a client sends on one connection. */
export function conversationOf(prng: Prng): string[] {
  let text = ''
  const cuts = new Set<number>()
  for (let count = prng.between(1, 8); count > 0; count--) {
    const { head, body } = requestOf(prng)
    if (prng.chance(1, 20)) cuts.add(text.length + prng.below(head.length))
    text += head
    if (prng.chance(1, 3)) cuts.add(text.length)
    for (let more = prng.below(3); more > 0; more--) cuts.add(text.length + prng.below(body.length + 1))
    text += body
    // Without this cut, the next request is pipelined.
    if (prng.chance(4, 5)) cuts.add(text.length)
  }
  if (prng.chance(1, 10)) text = text.slice(0, -prng.between(1, 5))
  const ends = [...cuts, text.length].toSorted((one, other) => one - other)
  return ends.map((end, at) => text.slice(ends[at - 1] ?? 0, end)).filter((packet) => packet !== '')
}

// Generates the cases of the lifecycle fuzzer: requests of every protocol that are interrupted at a random stage.
import { METHODS } from '../../../src/server/etcd/methods.ts'
import type { Prng } from '../../../src/lib/prng.ts'
import { encodeFrame, FRAME, MAGIC } from '../../../src/transport/frame.ts'
import { bytes, frame } from './harness.ts'

/** The data that one connection sends. The server runs between the chunks. */
export interface Script {
  readonly protocol: 'grpc' | 'http' | 'gateway' | 'peer'
  readonly chunks: readonly Buffer[]
  /** A case is one stream over HTTP/2, and otherwise one connection. */
  readonly cases: number
}

const pick = <T>(prng: Prng, choices: readonly T[]): T => choices[prng.below(choices.length)]!
const noise = (prng: Prng, length: number): Buffer => Buffer.from(Array.from({ length }, () => prng.below(256)))

/** Splits the data into up to three chunks. Half of the time it is truncated, and sometimes a byte is corrupted. */
function interrupt(prng: Prng, data: Buffer): Buffer[] {
  const sent = Buffer.from(data.subarray(0, prng.chance(1, 2) ? data.length : prng.below(data.length)))
  if (sent.length > 0 && prng.chance(1, 10)) sent[prng.below(sent.length)] = prng.below(256)
  const [first, second] = [0, 1].map(() => (prng.chance(1, 2) ? 0 : prng.below(sent.length + 1))).sort((a, b) => a - b)
  return [sent.subarray(0, first), sent.subarray(first, second), sent.subarray(second)].filter(({ length }) => length)
}

// ---------------------------------------------------------------------------------------------------------------- gRPC

const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 7, 8]
const [END_STREAM, END_HEADERS] = [1, 4]
/** The 14 error codes of RFC 9113, and an unknown one. */
const ERROR_CODES = 15
const STREAMS = 40

const uint32 = (value: number): Buffer => Buffer.from([value >>> 24, value >>> 16, value >>> 8, value])
const literal = (text: string): Buffer => Buffer.concat([Buffer.from([text.length]), bytes(text)])

function http2Frame(type: number, flags: number, stream: number, body: Buffer = Buffer.alloc(0)): Buffer {
  return Buffer.concat([uint32(body.length).subarray(1), Buffer.from([type, flags]), uint32(stream), body])
}

const key = bytes('fuzz')
const CALLS = Object.entries({
  '/etcdserverpb.KV/Put': { key, value: bytes('value') },
  '/etcdserverpb.KV/Range': { key },
  '/etcdserverpb.KV/Txn': { success: [{ request_range: { key } }] },
  '/etcdserverpb.Watch/Watch': { create_request: { key: bytes('quiet') } },
  '/etcdserverpb.Lease/LeaseKeepAlive': {},
  '/etcdserverpb.Maintenance/Status': {},
  '/v3electionpb.Election/Observe': { name: key },
  '/unknown/Method': {},
}).flatMap(([path, request]) =>
  (path.startsWith('/unknown') ? ['application/grpc', 'text/plain'] : ['application/grpc']).map((type) => {
    const fields = { ':method': 'POST', ':scheme': 'http', ':authority': 'localhost', ':path': path }
    const block = Object.entries({ ...fields, 'content-type': type }).flatMap(([name, value]) => [
      Buffer.alloc(1),
      literal(name),
      literal(value),
    ])
    const method = METHODS.get(path)
    return { headers: Buffer.concat(block), message: method ? frame(method.request, request) : Buffer.alloc(5) }
  }),
)

/** The frames of one stream, in order. */
function streamFrames(prng: Prng, stream: number): Buffer[] {
  const { headers, message } = pick(prng, CALLS)
  const hasBody = prng.chance(9, 10)
  const frames = [http2Frame(HEADERS, END_HEADERS | (hasBody ? 0 : END_STREAM), stream, headers)]
  if (hasBody) {
    for (const chunk of interrupt(prng, message)) frames.push(http2Frame(DATA, 0, stream, chunk))
    if (prng.chance(1, 2)) frames.push(http2Frame(DATA, END_STREAM, stream))
  }
  const code = prng.chance(1, 3) ? 0 : prng.below(ERROR_CODES)
  if (prng.chance(2, 3)) frames.push(http2Frame(RST_STREAM, 0, stream, uint32(code)))
  return frames
}

function grpc(prng: Prng): Script {
  // A window of zero keeps responses waiting in the server.
  const settings = prng.chance(1, 5) ? Buffer.from([0, 4, 0, 0, 0, 0]) : undefined
  const preface = Buffer.concat([bytes('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), http2Frame(SETTINGS, 0, 0, settings)])
  if (prng.chance(1, 10)) return { protocol: 'grpc', chunks: interrupt(prng, preface), cases: 1 }
  const stages: Buffer[][] = [[], [], [], []]
  for (let index = 0; index < STREAMS; index++) {
    let stage = 0
    for (const one of streamFrames(prng, 2 * index + 1)) {
      stages[stage]!.push(one)
      if (stage < stages.length - 1 && prng.chance(1, 2)) stage++
    }
  }
  const control = pick(prng, [
    http2Frame(GOAWAY, 0, 0, Buffer.concat([uint32(0), uint32(prng.below(ERROR_CODES))])),
    http2Frame(PING, 0, 0, noise(prng, 8)),
    http2Frame(WINDOW_UPDATE, 0, pick(prng, [0, 1]), uint32(pick(prng, [0, 1, 2 ** 31 - 1]))),
    http2Frame(prng.below(12), prng.below(256), prng.below(4), noise(prng, prng.below(12))),
  ])
  if (prng.chance(1, 2)) pick(prng, stages).push(control)
  const [first, ...later] = stages.map((frames) => Buffer.concat(frames))
  const last = later.pop()!
  const chunks = [Buffer.concat([preface, first!]), ...later, ...(last.length > 0 ? interrupt(prng, last) : [])]
  return { protocol: 'grpc', chunks, cases: STREAMS }
}

// ------------------------------------------------------------------------------------------- HTTP/1.1 and the gateway

const REQUESTS = {
  http: [
    ['GET /v1/kv/fuzz', ''],
    ['PUT /v1/kv/fuzz', 'value'],
    ['DELETE /v1/kv/fuzz', ''],
    ['GET /v1/kv?prefix=f', ''],
    ['GET /v1/watch?prefix=f', ''],
    ['POST /v1/txn', '{"then":[{"op":"get","key":"fuzz"}]}'],
    ['GET /v1/status', ''],
    ['CONNECT localhost:1', ''],
  ],
  gateway: [
    ['POST /v3/kv/put', '{"key":"ZnV6eg==","value":"MQ=="}'],
    ['POST /v3beta/kv/range', '{"key":"ZnV6eg=="}'],
    ['POST /v3/watch', '{"create_request":{"key":"ZnV6eg=="}}{"progress_request":{}}'],
    ['POST /v3/lease/keepalive', '{"ID":"0"}{"ID":"1"}'],
    ['POST /v3/election/observe', '{"name":"ZnV6eg=="}'],
  ],
} as const
const EXTRA_HEADERS = ['', '', '', 'Expect: 100-continue\r\n', 'Connection: close\r\n', 'Upgrade: h2c\r\n']

function request(prng: Prng, protocol: 'http' | 'gateway'): string {
  const [line, body] = pick<readonly [string, string]>(prng, REQUESTS[protocol])
  const head = `${line} HTTP/1.${prng.chance(1, 10) ? 0 : 1}\r\nHost: localhost\r\n${pick(prng, EXTRA_HEADERS)}`
  if (body === '') return `${head}\r\n`
  const typed = `${head}Content-Type: application/json\r\n`
  if (prng.chance(3, 4)) return `${typed}Content-Length: ${body.length}\r\n\r\n${body}`
  return `${typed}Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`
}

function http1(prng: Prng, protocol: 'http' | 'gateway'): Script {
  const pipelined = request(prng, protocol) + (prng.chance(1, 4) ? request(prng, protocol) : '')
  return { protocol, chunks: interrupt(prng, bytes(pipelined)), cases: 1 }
}

// ----------------------------------------------------------------------------------------------------------- peer port

/** Frames with valid checksums and random contents, or the start of a TLS handshake. */
function peer(prng: Prng): Script {
  const { chunks } = encodeFrame(pick(prng, Object.values(FRAME)), noise(prng, prng.below(40)))
  const tls = Buffer.concat([Buffer.from([0x16, 3, 1, 0, 20]), noise(prng, 20)])
  const data = prng.chance(1, 20) ? tls : Buffer.concat([MAGIC, ...chunks])
  return { protocol: 'peer', chunks: interrupt(prng, data), cases: 1 }
}

export const randomScript = (prng: Prng): Script =>
  pick(prng, [() => grpc(prng), () => http1(prng, 'http'), () => http1(prng, 'gateway'), () => peer(prng)])()

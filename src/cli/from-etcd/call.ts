// Unary and streaming calls to etcd's gRPC API.
import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2'
import { unescape } from 'node:querystring'
import { Frames, HEAD_BYTES } from '../../etcd/frames.ts'
import {
  AuthenticateRequest,
  AuthenticateResponse,
  RangeRequest,
  RangeResponse,
  WatchRequest,
  WatchResponse,
} from '../../etcd/messages.ts'
import { decode, encode } from '../../etcd/protobuf.ts'
import type { Given, Message } from '../../etcd/schema.ts'
import { CODE, Status } from '../../etcd/status.ts'

export interface Method<Q extends object, A extends object> {
  readonly path: string
  readonly request: Message<Q>
  readonly response: Message<A>
}

export const RANGE = { path: '/etcdserverpb.KV/Range', request: RangeRequest, response: RangeResponse }
export const WATCH = { path: '/etcdserverpb.Watch/Watch', request: WatchRequest, response: WatchResponse }
export const AUTHENTICATE = {
  path: '/etcdserverpb.Auth/Authenticate',
  request: AuthenticateRequest,
  response: AuthenticateResponse,
}

export type Metadata = Readonly<Record<string, string>>

/** A unary call fails after this long without data. */
const SILENCE_MS = 10_000
/**
 * Message size limits. An oversized unary response is rejected and can be requested in smaller pages. The stream limit
 * is higher because etcd before 3.4 does not fragment watch responses.
 */
const BYTES_MAX = { single: 64 * 1_048_576, stream: 1_024 * 1_048_576 } as const

export async function answerOf<Q extends object, A extends object>(
  session: ClientHttp2Session,
  { path, request, response }: Method<Q, A>,
  given: Given<Q>,
  metadata: Metadata,
): Promise<A> {
  const stream = session.request(headersOf(path, metadata), { endStream: false })
  const late = new Error(`no answer within ${SILENCE_MS / 1_000} s`)
  stream.setTimeout(SILENCE_MS, () => stream.destroy(late))
  stream.end(frame(request, given))
  let answer: Buffer | undefined
  for await (const [message] of messagesOf(stream, BYTES_MAX.single)) answer = message
  if (answer === undefined) throw new Error('the answer is empty')
  return decode(response, answer, Infinity)
}

/** Yields the responses that have arrived, in batches. Throws a Status if the stream ends with an error. */
export async function* answersOf<Q extends object, A extends object>(
  session: ClientHttp2Session,
  { path, request, response }: Method<Q, A>,
  given: Given<Q>,
  metadata: Metadata,
): AsyncGenerator<readonly A[], void> {
  const stream = session.request(headersOf(path, metadata), { endStream: false })
  stream.write(frame(request, given))
  for await (const messages of messagesOf(stream, BYTES_MAX.stream))
    yield messages.map((message) => decode(response, message, Infinity))
}

const headersOf = (path: string, metadata: Metadata): Metadata => ({
  ':method': 'POST',
  ':path': path,
  'content-type': 'application/grpc',
  te: 'trailers',
  ...metadata,
})

function frame<T extends object>(message: Message<T>, value: Given<T>): Buffer {
  const bytes = encode(message, value, HEAD_BYTES)
  bytes.writeUInt32BE(bytes.length - HEAD_BYTES, 1)
  return bytes
}

type Stream = ReturnType<ClientHttp2Session['request']>

async function* messagesOf(stream: Stream, bytesMax: number): AsyncGenerator<readonly Buffer[], void> {
  let end: IncomingHttpHeaders | undefined
  const note = (headers: IncomingHttpHeaders): void => {
    if (headers['grpc-status'] !== undefined) end = headers
  }
  stream.on('response', note).on('trailers', note)
  const frames = new Frames(bytesMax)
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    const messages: Buffer[] = []
    frames.push(chunk, (message) => messages.push(message))
    if (messages.length > 0) yield messages
  }
  if (end === undefined) throw new Error('the stream broke')
  const code = Number(end['grpc-status'])
  if (code !== CODE.ok) throw new Status(code, unescape(String(end['grpc-message'] ?? '')))
}

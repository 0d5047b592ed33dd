// Unary and streaming calls to etcd's gRPC API.
import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2'
import { unescape } from 'node:querystring'
import { FrameReader, FRAME_HEADER_BYTES } from '../../server/etcd/frames.ts'
import {
  AuthenticateRequest,
  AuthenticateResponse,
  RangeRequest,
  RangeResponse,
  EtcdWatchRequest,
  WatchResponse,
} from '../../server/etcd/messages.ts'
import { decode, encode } from '../../server/etcd/protobuf.ts'
import type { Encodable, ProtoMessage } from '../../server/etcd/schema.ts'
import { CODE, GrpcError } from '../../server/etcd/status.ts'

export interface GrpcMethod<Q extends object, A extends object> {
  readonly path: string
  readonly request: ProtoMessage<Q>
  readonly response: ProtoMessage<A>
}

export const RANGE = { path: '/etcdserverpb.KV/Range', request: RangeRequest, response: RangeResponse }
export const WATCH = { path: '/etcdserverpb.Watch/Watch', request: EtcdWatchRequest, response: WatchResponse }
export const AUTHENTICATE = {
  path: '/etcdserverpb.Auth/Authenticate',
  request: AuthenticateRequest,
  response: AuthenticateResponse,
}

export type GrpcMetadata = Readonly<Record<string, string>>

/** A unary call fails after this long without data. */
const RESPONSE_TIMEOUT_MS = 10_000
/**
 * Message size limits. An oversized unary response is rejected and can be requested in smaller pages. The stream limit
 * is higher because etcd before 3.4 does not fragment watch responses.
 */
const BYTES_MAX = { single: 64 * 1_048_576, stream: 1_024 * 1_048_576 } as const

export async function unaryCall<Q extends object, A extends object>(
  session: ClientHttp2Session,
  { path, request, response }: GrpcMethod<Q, A>,
  given: Encodable<Q>,
  metadata: GrpcMetadata,
): Promise<A> {
  const stream = session.request(headersOf(path, metadata), { endStream: false })
  const timeout = new Error(`no response within ${RESPONSE_TIMEOUT_MS / 1_000} s`)
  stream.setTimeout(RESPONSE_TIMEOUT_MS, () => stream.destroy(timeout))
  stream.end(frame(request, given))
  let payload: Buffer | undefined
  for await (const [message] of messagesOf(stream, BYTES_MAX.single)) payload = message
  if (payload === undefined) throw new Error('the response is empty')
  return decode(response, payload, Infinity)
}

/** Yields the responses that have arrived, in batches. Throws a GrpcError if the stream ends with an error status. */
export async function* streamingCall<Q extends object, A extends object>(
  session: ClientHttp2Session,
  { path, request, response }: GrpcMethod<Q, A>,
  given: Encodable<Q>,
  metadata: GrpcMetadata,
): AsyncGenerator<readonly A[], void> {
  const stream = session.request(headersOf(path, metadata), { endStream: false })
  stream.write(frame(request, given))
  for await (const messages of messagesOf(stream, BYTES_MAX.stream))
    yield messages.map((message) => decode(response, message, Infinity))
}

const headersOf = (path: string, metadata: GrpcMetadata): GrpcMetadata => ({
  ':method': 'POST',
  ':path': path,
  'content-type': 'application/grpc',
  te: 'trailers',
  ...metadata,
})

function frame<T extends object>(message: ProtoMessage<T>, value: Encodable<T>): Buffer {
  const bytes = encode(message, value, FRAME_HEADER_BYTES)
  bytes.writeUInt32BE(bytes.length - FRAME_HEADER_BYTES, 1)
  return bytes
}

type Stream = ReturnType<ClientHttp2Session['request']>

async function* messagesOf(stream: Stream, bytesMax: number): AsyncGenerator<readonly Buffer[], void> {
  let end: IncomingHttpHeaders | undefined
  const recordStatus = (headers: IncomingHttpHeaders): void => {
    if (headers['grpc-status'] !== undefined) end = headers
  }
  stream.on('response', recordStatus).on('trailers', recordStatus)
  const frames = new FrameReader(bytesMax)
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    const messages: Buffer[] = []
    frames.push(chunk, (message) => messages.push(message))
    if (messages.length > 0) yield messages
  }
  if (end === undefined) throw new Error('the stream ended unexpectedly')
  const code = Number(end['grpc-status'])
  if (code !== CODE.ok) throw new GrpcError(code, unescape(String(end['grpc-message'] ?? '')))
}

// One gRPC call: reads the request messages, and writes the responses and the final status.
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { ProtocolConnection } from '../http/protocol-handler.ts'
import { SLICE_BYTES } from '../budget/limits.ts'
import { type MemoryBudget, Reservation } from '../budget/memory-budget.ts'
import { writePieces, type ResponsePieces } from '../budget/output.ts'
import type { SlotHolder } from '../../lib/transient.ts'
import { decode, encode, encodedLength, encodeWithin } from './protobuf.ts'
import { MEMORY_WAIT_MS, type RpcContext, type StreamHandler, type StreamWriter } from './context.ts'
import { FrameReader, FRAME_HEADER_BYTES, withLength } from './frames.ts'
import { enclosed, protobufPieces } from './large-messages.ts'
import { METHODS, type RpcMethod, type StreamMethod, type UnaryMethod } from './methods.ts'
import type { Encodable } from './schema.ts'
import { SendQueue } from './send-queue.ts'
import type { EtcdServer } from './server.ts'
import { CODE, ETCD, GrpcError, unsupported } from './status.ts'
import { asStatus, monitorLeader, timeoutOf, type CallState } from './call-state.ts'

const OK = { 'grpc-status': '0' }
const GRPC = 'application/grpc'
const RESPONSE_HEADERS = { ':status': 200, 'content-type': GRPC }
/** Node.js copies the options and then sets `endStream`, which is slow unless the property already exists. */
const RESPONSE_OPTIONS = { endStream: false, waitForTrailers: true, sendDate: false }
/**
 * A unary call is closed when its client has neither sent nor read for this long, counted from the connection's next
 * ping at the earliest. The value exceeds the longest deadline that a call can have.
 */
const STALLED_MS = 90_000
/** After the status is sent, the client has this long to close its side of the stream. */
const LINGER_MS = 5_000
/**
 * A call that its client resets after this share of its timeout counts as timed out. The client's deadline starts
 * earlier than the node's, so its reset normally arrives first.
 */
const LATE_SHARE = 0.8
/** A request is in memory twice while it is processed: as received, and encoded for the log. */
const REQUEST_COPIES = 2
/** The largest message that protobuf allows. */
export const RESPONSE_BYTES_MAX = 2 ** 31 - 1

/** The connection that a call belongs to. */
export interface CallOwner {
  readonly store: EtcdServer
  readonly budget: MemoryBudget
  readonly rejection: Error | undefined
  readonly abort: (error: unknown) => void
  readonly login: ProtocolConnection['login']
  begin(name: string, headers: IncomingHttpHeaders, memory: Reservation): CallState
  /** Throws if the connection has too many long-lived calls. */
  register(stream: StreamWriter<object>, method: StreamMethod): () => void
}

/** A call whose stream is open, as its connection sees it. */
export interface OpenCall extends SlotHolder {
  /**
   * Starts the stall timer if this is a unary call without one. The connection calls this periodically, because most
   * calls end within milliseconds and a timer for each of them would be expensive.
   */
  startStallTimer(): void
  /** Must be called when the stream has closed. */
  closed(): void
}

const ignore = (): void => {}

/** Returns undefined if the request is not a gRPC call. */
export function serveCall(
  connection: CallOwner,
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
): OpenCall | undefined {
  // Without a listener, a stream reset by the client would raise an unhandled error. A `close` event follows.
  stream.on('error', ignore)
  const path = headers[':path'] ?? ''
  if (headers[':method'] !== 'POST' || headers['content-type']?.startsWith(GRPC) !== true) {
    rejectNonGrpc(stream)
    return undefined
  }
  const method = METHODS.get(path)
  const memory = new Reservation(connection.budget, { connection, disconnect: () => reset(stream) })
  const state = connection.begin(method === undefined ? 'other' : path, headers, memory)
  if (method?.isWrite !== true) state.measured.markAsRead()
  const call = new GrpcCall(connection, stream, state, memory)
  if (connection.rejection !== undefined) call.end(new GrpcError(CODE.unavailable, connection.rejection.message))
  else if (method === undefined) call.end(unsupported(`Unknown method ${path.slice(0, 100)}.`))
  else call.serve(method, headers)
  return call
}

/** After RST_STREAM(NO_ERROR) a stream is closed but not yet destroyed, and it still emits `end`. */
const isGone = (stream: ServerHttp2Stream): boolean => stream.closed || stream.destroyed

/**
 * Resets a stream with INTERNAL_ERROR. REFUSED_STREAM would wrongly tell the client that its write was not applied.
 * Clients resume their watches on a new stream.
 */
const reset = (stream: ServerHttp2Stream): void => stream.close(constants.NGHTTP2_INTERNAL_ERROR)

/** HTTP/2 is supported only for gRPC; the native API uses HTTP/1.1. */
function rejectNonGrpc(stream: ServerHttp2Stream): void {
  if (isGone(stream)) return
  stream.respond({ ':status': 415, 'content-type': 'text/plain' })
  stream.end('This port supports HTTP/2 only for the etcd API (gRPC). Use HTTP/1.1 for everything else.\n')
  stream.resume()
}

class GrpcCall implements StreamWriter<object>, OpenCall {
  slot = -1
  readonly #connection: CallOwner
  readonly #stream: ServerHttp2Stream
  readonly #state: CallState
  readonly #memory: Reservation
  readonly #frames = new FrameReader()
  #queue: SendQueue | undefined
  #method: RpcMethod | undefined
  #handler: StreamHandler<object> | undefined
  /** Called when the stream of a streaming call has closed. */
  #onClosed: (() => void) | undefined
  #needsStallTimer = false
  /** From this time on, a unary call without a response counts as timed out when it is closed. */
  #lateAtMs: number | undefined
  #hasBegun = false
  #isOver = false
  /** Bytes reserved for the message that is being received. */
  #uploadBytes = 0
  #isWaitingForMemory = false
  #bytesSinceProgress = 0
  #result: Readonly<Record<string, string>> = OK

  constructor(connection: CallOwner, stream: ServerHttp2Stream, state: CallState, memory: Reservation) {
    this.#connection = connection
    this.#stream = stream
    this.#state = state
    this.#memory = memory
  }

  serve(method: RpcMethod, headers: IncomingHttpHeaders): void {
    this.#method = method
    if ('handle' in method) this.#serveOne(method, timeoutOf(headers['grpc-timeout']))
    else this.#guard(() => this.#serveMany(method))
  }

  /** Serves a unary call. */
  #serveOne(method: UnaryMethod, timeoutMs: number): void {
    const stream = this.#stream
    let request: Buffer | undefined
    this.#needsStallTimer = true
    const take = (message: Buffer): void => {
      // Only the last message is kept.
      if (request !== undefined) this.#memory.release(REQUEST_COPIES * request.length)
      request = message
    }
    stream.on('data', (chunk: Buffer) => this.#guard(() => this.#receive(chunk, take)))
    stream.on('end', () => {
      if (this.#isOver || isGone(stream)) return
      this.#guard(() => {
        if (request === undefined || !this.#frames.isEmpty)
          throw new GrpcError(CODE.internal, 'The request message is missing or truncated.')
        if (method.ignoresHasLeader !== true) this.#state.checkLeader()
        const context = this.#state.context(timeoutMs)
        this.#lateAtMs = context.deadlineMs - (1 - LATE_SHARE) * timeoutMs
        method.handle(context, decode(method.request, request)).then(
          (response) => this.#guard(() => this.#respond(method, response)),
          (error: unknown) => this.end(error),
        )
      })
    })
  }

  startStallTimer(): void {
    const stream = this.#stream
    if (!this.#needsStallTimer || isGone(stream)) return
    this.#needsStallTimer = false
    stream.setTimeout(STALLED_MS, () => (this.#hasBegun ? reset(stream) : stream.close()))
  }

  #respond(method: UnaryMethod, response: Encodable<object>): void {
    if (this.#isOver || isGone(this.#stream)) return
    const bytes = encodeWithin(method.response, response, FRAME_HEADER_BYTES, SLICE_BYTES)
    if (bytes === undefined) return this.#respondInPieces(framePieces(method, response))
    this.#begin()
    this.#state.done()
    this.#memory.charge(bytes.length - this.#memory.bytes)
    this.#endResponse(withLength(bytes))
  }

  #respondInPieces(pieces: ResponsePieces): void {
    this.#begin()
    this.#state.done()
    writePieces(this.#memory, this.#stream, pieces).then(
      () => this.#guard(() => this.#endResponse()),
      (error: unknown) => this.end(error),
    )
  }

  #endResponse(bytes?: Buffer): void {
    this.#isOver = true
    this.#memory.awaitClient()
    if (!isGone(this.#stream)) this.#stream.end(bytes)
  }

  /**
   * Pauses the stream until the memory for an incomplete message is reserved. `take` receives each complete message and
   * the bytes reserved for it.
   */
  #receive(chunk: Buffer, take: (message: Buffer, reservedBytes: number) => void): void {
    const memory = this.#memory
    this.#frames.push(chunk, (message) => {
      const reserved = this.#uploadBytes
      this.#uploadBytes = 0
      if (reserved > 0) memory.clientProgressed()
      take(message, reserved)
    })
    const bytes = REQUEST_COPIES * this.#frames.incompleteLength
    if (bytes === 0 || this.#isWaitingForMemory) return
    if (this.#uploadBytes > 0) return this.#noteUpload(chunk.length)
    this.#isWaitingForMemory = true
    this.#stream.pause()
    memory.reserveUpload(bytes, MEMORY_WAIT_MS, (error) => {
      this.#isWaitingForMemory = false
      if (error !== undefined) return this.end(error)
      this.#uploadBytes = bytes
      memory.awaitClient()
      this.resume()
    })
  }

  #noteUpload(length: number): void {
    this.#bytesSinceProgress += length
    if (this.#bytesSinceProgress < SLICE_BYTES) return
    this.#bytesSinceProgress = 0
    this.#memory.clientProgressed()
    this.#memory.awaitClient()
  }

  #serveMany(method: StreamMethod): void {
    const stream = this.#stream
    const { store } = this.#connection
    this.#state.markLongLived()
    const forget = this.#connection.register(this, method)
    const handler: StreamHandler<object> = method.open(this)
    this.#handler = handler
    const unneeded = this.#state.requiresLeader ? monitorLeader(store, () => this.end(ETCD.noLeader())) : () => {}
    const take = (message: Buffer, reservedBytes: number): void => {
      this.#memory.release(reservedBytes)
      handler.take(decode(method.request, message))
    }
    stream.on('data', (chunk: Buffer) => {
      this.#guard(() => this.#receive(chunk, take))
      // Backpressure: stop reading requests while the client is not reading responses.
      if (!this.#isOver && this.#mustPause) stream.pause()
    })
    stream.on('end', () => {
      if (!this.#isOver) handler.ended()
    })
    const login = method.isOpenEnded === true && !this.#state.hasToken ? this.#connection.login : undefined
    const ignoreExpiry = login?.onExpiry(() => this.end(ETCD.loginExpired()))
    this.#onClosed = () => {
      forget()
      ignoreExpiry?.()
      unneeded()
      handler.closed()
    }
  }

  resume(): void {
    if (!this.#mustPause) this.#stream.resume()
  }

  get #mustPause(): boolean {
    return this.#isWaitingForMemory || this.#queue?.isBusy === true || this.#handler?.isFull === true
  }

  context(): RpcContext {
    return this.#state.context()
  }

  send(message: Encodable<object>): boolean {
    if (this.#isOver || isGone(this.#stream) || this.#method === undefined) return false
    const method = this.#method
    this.#begin()
    this.#queue ??= new SendQueue({
      memory: this.#memory,
      output: this.#stream,
      type: method.response,
      encodeWhole: (whole) => frame(method, whole),
      encodePieces: (large) => framePieces(method, large),
      onDrained: () => {
        this.resume()
        this.#handler?.drained()
      },
      onError: this.#connection.abort,
    })
    return this.#queue.send(message)
  }

  /** Ends the call. It must never throw, because it is the final error handler for the call's promises and timers. */
  end(error?: unknown): void {
    if (this.#isOver) return
    this.#isOver = true
    try {
      this.#finish(error)
    } catch (fault) {
      this.#connection.abort(fault)
    }
  }

  #finish(error: unknown): void {
    const stream = this.#stream
    if (error !== undefined) {
      const { code, message, limit } = asStatus(this.#state, error)
      this.#result = {
        'grpc-status': String(code),
        'grpc-message': percentEncoded(message),
        ...(limit && { 'quorate-limit': limit }),
      }
    }
    this.#state.done()
    if (isGone(stream)) return void stream.resume()
    if (this.#queue !== undefined) this.#queue.finish(() => stream.end())
    else if (this.#hasBegun) stream.end()
    else {
      // A Trailers-Only response: the status is sent in the only header block.
      const identity = { 'grpc-accept-encoding': 'identity' }
      stream.respond({ ...RESPONSE_HEADERS, ...identity, ...this.#result }, { endStream: true })
    }
    // Discard further input until the client closes the stream or the linger timeout expires.
    stream.resume()
    this.#closeWhenIdle()
  }

  /**
   * Closes the stream after an idle timeout. The status is sent after the last message, so a client that is still
   * reading gets a longer timeout, unless the connection is shutting down.
   */
  #closeWhenIdle(): void {
    const stream = this.#stream
    this.#needsStallTimer = false
    let hasSentStatus = !this.#hasBegun
    const timeoutMs = hasSentStatus || stream.session?.closed === true ? LINGER_MS : STALLED_MS
    stream.setTimeout(timeoutMs, () => (hasSentStatus ? stream.close() : reset(stream)))
    stream.once('wantTrailers', () => {
      hasSentStatus = true
      stream.setTimeout(LINGER_MS)
    })
  }

  #begin(): void {
    if (this.#hasBegun) return
    this.#hasBegun = true
    const stream = this.#stream
    stream.on('wantTrailers', () => {
      if (!isGone(stream)) stream.sendTrailers(this.#result)
    })
    stream.respond(RESPONSE_HEADERS, RESPONSE_OPTIONS)
  }

  /** Runs `act`, and ends the call if it throws. */
  #guard(act: () => void): void {
    if (this.#isOver) return
    try {
      act()
    } catch (error) {
      this.end(error)
    }
  }

  closed(): void {
    const isUnanswered = !this.#isOver && !this.#hasBegun
    if (isUnanswered && this.#lateAtMs !== undefined && this.#connection.store.clock.now() >= this.#lateAtMs) {
      const { measured } = this.#state
      measured.code = 'TIMEOUT'
      measured.activity?.onError({ code: 'TIMEOUT', detail: 'The deadline of the call passed.' })
    }
    this.#isOver = true
    this.#frames.clear()
    this.#memory.close()
    this.#state.done()
    this.#onClosed?.()
  }
}

/** Encodes a message with its gRPC frame header. */
const frame = ({ response }: RpcMethod, message: Encodable<object>): Buffer =>
  withLength(encode(response, message, FRAME_HEADER_BYTES))

function framePieces({ response }: RpcMethod, message: Encodable<object>): ResponsePieces {
  const length = encodedLength(response, message)
  if (length > RESPONSE_BYTES_MAX)
    throw new GrpcError(CODE.invalidArgument, 'The response would exceed 2 GiB; set a limit, or use RangeStream.')
  const head = Buffer.alloc(FRAME_HEADER_BYTES)
  head.writeUInt32BE(length, 1)
  return enclosed(head, protobufPieces(response, message))
}

const percentEncoded = (text: string): string =>
  text.replaceAll(/[^\x20-\x24\x26-\x7e]/gu, (unit) =>
    [...Buffer.from(unit)].map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  )

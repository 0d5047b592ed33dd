// One call over HTTP/2: reads its messages, and writes its answers and how it ended.
import { constants } from 'node:http2'
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import { decode, encode } from './protobuf.ts'
import type { Connection } from './connection.ts'
import type { Context, Inlet, Outlet } from './context.ts'
import { Frames, HEAD_BYTES } from './frames.ts'
import { METHODS } from './methods.ts'
import type { Method, StreamMethod, UnaryMethod } from './methods.ts'
import type { Given } from './schema.ts'
import { CODE, ETCD, Status, unsupported } from './status.ts'
import { asStatus, needLeader, timeoutOf } from './work.ts'
import type { Work } from './work.ts'

const OK = { 'grpc-status': '0' }
const GRPC = 'application/grpc'
/** A call whose client neither sends its request nor reads its answer ends after this time. Longer than any deadline. */
const STALLED_MS = 90_000
const LINGER_MS = 5_000

export function serveCall(connection: Connection, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
  // Without a listener, the reset of a stream by its client would end the process. `close` follows.
  stream.on('error', () => {})
  const path = headers[':path'] ?? ''
  if (headers[':method'] !== 'POST' || headers['content-type']?.startsWith(GRPC) !== true) return refuseForeign(stream)
  const method = METHODS.get(path)
  const work = connection.begin(method === undefined ? 'other' : path, headers)
  const call = new Call(connection, stream, work)
  if (connection.refusal !== undefined) return call.end(new Status(CODE.unavailable, connection.refusal.message))
  if (method === undefined) return call.end(unsupported(`Unknown method ${path.slice(0, 100)}.`))
  call.serve(method, headers)
}

/** After RST_STREAM(NO_ERROR) a stream is closed but not yet destroyed, and it still emits `end`. */
const isGone = (stream: ServerHttp2Stream): boolean => stream.closed || stream.destroyed

/** Everything else than gRPC is served over HTTP/1.1. */
function refuseForeign(stream: ServerHttp2Stream): void {
  if (isGone(stream)) return
  stream.respond({ ':status': 415, 'content-type': 'text/plain' })
  stream.end('Over HTTP/2 this port serves only clients of etcd (gRPC). Use HTTP/1.1 for everything else.\n')
  stream.resume()
}

class Call implements Outlet<object> {
  readonly #connection: Connection
  readonly #stream: ServerHttp2Stream
  readonly #work: Work
  readonly #frames: Frames
  #method: Method | undefined
  #inlet: Inlet<object> | undefined
  #hasBegun = false
  #isOver = false
  /** Bytes of the answers that wait for the client. */
  #unread = 0
  #result: Readonly<Record<string, string>> = OK

  constructor(connection: Connection, stream: ServerHttp2Stream, work: Work) {
    this.#connection = connection
    this.#stream = stream
    this.#work = work
    this.#frames = new Frames(connection.memory)
  }

  serve(method: Method, headers: IncomingHttpHeaders): void {
    this.#method = method
    if ('answer' in method) this.#serveOne(method, timeoutOf(headers['grpc-timeout']))
    else this.#serveMany(method)
  }

  /** One request, one answer. */
  #serveOne(method: UnaryMethod, timeoutMs: number): void {
    const stream = this.#stream
    let request: Buffer | undefined
    stream.setTimeout(STALLED_MS, () => stream.close())
    stream.on('data', (chunk: Buffer) => {
      this.#guard(() =>
        this.#frames.push(chunk, (message) => {
          request = message
        }),
      )
    })
    stream.on('end', () => {
      if (this.#isOver || isGone(stream)) return
      this.#guard(() => {
        if (request === undefined || !this.#frames.isEmpty) throw new Status(CODE.internal, 'The request is cut off.')
        this.#work.checkLeader()
        const context = this.#work.context(timeoutMs)
        method.answer(context, decode(method.request, request)).then(
          (answer) => this.#guard(() => this.#answer(method, answer)),
          (error: unknown) => this.end(error),
        )
      })
    })
    stream.on('close', () => this.#closed())
  }

  #answer(method: UnaryMethod, answer: Given<object>): void {
    if (this.#isOver || isGone(this.#stream)) return
    const bytes = frame(method, answer)
    const { memory } = this.#connection
    memory.hold(bytes.length)
    this.#stream.on('close', () => memory.release(bytes.length))
    this.#begin()
    this.#isOver = true
    this.#work.done()
    this.#stream.end(bytes)
  }

  #serveMany(method: StreamMethod): void {
    const stream = this.#stream
    const { store } = this.#connection
    this.#work.waits()
    const inlet: Inlet<object> = method.open(this)
    this.#inlet = inlet
    const forget = this.#connection.register(this)
    const unneeded = this.#work.requiresLeader ? needLeader(store, () => this.end(ETCD.noLeader())) : () => {}
    stream.on('drain', () => {
      this.resume()
      inlet.drained()
    })
    stream.on('data', (chunk: Buffer) => {
      this.#guard(() => this.#frames.push(chunk, (message) => inlet.take(decode(method.request, message))))
      // Who does not read answers gets no more of them.
      if (stream.writableNeedDrain || inlet.isFull === true) stream.pause()
    })
    stream.on('end', () => {
      if (!this.#isOver) inlet.ended()
    })
    stream.on('close', () => {
      forget()
      unneeded()
      this.#closed()
      inlet.closed()
    })
  }

  resume(): void {
    if (!this.#stream.writableNeedDrain && this.#inlet?.isFull !== true) this.#stream.resume()
  }

  context(): Context {
    return this.#work.context()
  }

  send(message: Given<object>): boolean {
    if (this.#isOver || isGone(this.#stream) || this.#method === undefined) return false
    const bytes = frame(this.#method, message)
    try {
      this.#connection.memory.hold(bytes.length)
    } catch {
      // Clients go on where they were, with another stream.
      this.#isOver = true
      this.#stream.close(constants.NGHTTP2_REFUSED_STREAM)
      return false
    }
    this.#unread += bytes.length
    this.#begin()
    return this.#stream.write(bytes, () => this.#read(bytes.length))
  }

  #read(length: number): void {
    // All were released when the stream closed.
    const released = Math.min(length, this.#unread)
    this.#unread -= released
    this.#connection.memory.release(released)
  }

  /** Never throws: it is the last handler of every promise and timer of the call. */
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
      const { code, message } = asStatus(this.#work, error)
      this.#result = { 'grpc-status': String(code), 'grpc-message': percentEncoded(message) }
    }
    this.#work.done()
    if (isGone(stream)) return void stream.resume()
    if (this.#hasBegun) stream.end()
    else {
      // The whole answer is one block of headers.
      const identity = { 'grpc-accept-encoding': 'identity' }
      stream.respond({ ':status': 200, 'content-type': GRPC, ...identity, ...this.#result }, { endStream: true })
    }
    // What the client still sends is thrown away, for a while.
    stream.resume()
    stream.setTimeout(LINGER_MS, () => stream.close())
  }

  #begin(): void {
    if (this.#hasBegun) return
    this.#hasBegun = true
    const stream = this.#stream
    stream.on('wantTrailers', () => {
      if (!isGone(stream)) stream.sendTrailers(this.#result)
    })
    stream.respond({ ':status': 200, 'content-type': GRPC }, { waitForTrailers: true })
  }

  /** Ends the call with the error of `act`. */
  #guard(act: () => void): void {
    if (this.#isOver) return
    try {
      act()
    } catch (error) {
      this.end(error)
    }
  }

  #closed(): void {
    this.#isOver = true
    this.#frames.clear()
    this.#read(this.#unread)
    this.#work.done()
  }
}

/** A message with its head. */
function frame({ response }: Method, message: Given<object>): Buffer {
  const bytes = encode(response, message, HEAD_BYTES)
  bytes.writeUInt32BE(bytes.length - HEAD_BYTES, 1)
  return bytes
}

const percentEncoded = (text: string): string =>
  text.replaceAll(/[^\x20-\x24\x26-\x7e]/gu, (unit) =>
    [...Buffer.from(unit)].map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`).join(''),
  )

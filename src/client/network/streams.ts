// Reads newline-delimited JSON streams for watches, observers and scans. Reconnects to another node when a stream ends,
// breaks or goes silent. Callers interpret the lines and use `query` to set where the next connection resumes.
import { LineSplitter } from '../../lib/lines.ts'
import { isObject } from '../../lib/objects.ts'
import type { JsonObject } from '../../lib/objects.ts'
import { problem, ResponseError, header, parseJson, unexpected } from './responses.ts'
import type { AttemptFailure } from './responses.ts'
import { failureOf, recordResponseHeaders } from './call.ts'
import { ClientError, isRetryableClientCode } from '../values/client-error.ts'
import type { CallHost } from './call-host.ts'
import type { Endpoint } from './endpoints.ts'
import { decide, isEndpointDown, backoffMs } from './retry-policy.ts'
import { pause } from './pause.ts'
import { Cancellation, inBackground, TransportError } from './transport.ts'
import type { RoutineTimer, TransportStream } from './transport.ts'

const STREAM = {
  /** Maximum wait for the response headers. */
  connectMsMax: 5_000,
  /** Nodes send a line at least every five seconds. The connection is considered dead after three missed intervals. */
  silenceMsMax: 16_000,
  /** The largest event has two 1.5 MiB values, and JSON escaping can turn one byte into six. */
  lineBytesMax: 24 * 1_048_576,
  /** Maximum number of bytes read from an error body. */
  problemBytesMax: 65_536,
} as const

export interface StreamRequest {
  /** The method name used in error messages, such as `watch`. */
  readonly name: string
  readonly path: string
  /** Called before each connection. */
  readonly query: () => readonly string[]
  /** Cancels the stream. */
  readonly signal: AbortSignal
  /** Timeout for the first connection. Reconnection has no timeout unless `isFinite` is set. */
  readonly timeoutMs: number
  /**
   * If set, the stream is not reopened after it ends normally. After a disconnect, the new connection first repeats the
   * last document, and `timeoutMs` limits the wait for the document after it.
   */
  readonly isFinite?: boolean
  /** The stream's connections and timers do not keep the process alive. */
  readonly isBackground?: boolean
  /** Called with the status and headers of each response. */
  readonly onHead?: (head: TransportStream) => void
}

type StreamHost = Pick<CallHost, 'context'>

/** The marker yielded at the start of each connection. */
export const NEW_CONNECTION = { event: 'connected' } as const

/** Cancels a stream when the caller's signal is aborted or the client is closed. */
export class StreamLifetime {
  readonly #controller = new AbortController()
  readonly #callerSignal: AbortSignal | undefined
  readonly #forget: () => void
  #why: 'ABORTED' | 'CLOSED' | undefined

  constructor(host: CallHost, signal: AbortSignal | undefined) {
    const finish = (why: 'ABORTED' | 'CLOSED'): void => {
      this.#why ??= why
      this.#controller.abort()
    }
    this.#callerSignal = signal
    const leave = host.register({ close: () => finish('CLOSED') })
    const unlisten = signal && host.context.abortListeners.add(signal, () => finish('ABORTED'))
    if (signal?.aborted === true) finish('ABORTED')
    this.#forget = () => {
      leave()
      unlisten?.()
    }
  }

  /** The signal to pass in the {@link StreamRequest}. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** Cancels the stream and unregisters it. Must always be called. */
  leave(): void {
    this.#forget()
    this.#controller.abort()
  }

  /** Throws if the stream was cancelled by the caller's signal or by closing the client. */
  check(name: string): void {
    if (this.#why === undefined) return
    const facts = { outcome: 'not-applied', retryable: false, cause: this.#callerSignal?.reason as unknown } as const
    const why = this.#why === 'CLOSED' ? 'the client was closed' : 'its signal was aborted'
    throw new ClientError(this.#why, `${name} was cancelled: ${why}`, facts)
  }
}

/**
 * Yields the JSON documents from successive connections, with NEW_CONNECTION before each connection's documents.
 * Returns normally when the signal is aborted. Throws on a non-retryable failure.
 */
export async function* streamDocuments(caller: StreamHost, request: StreamRequest): AsyncGenerator<JsonObject, void> {
  const { isFinite = false, isBackground = false } = request
  const { clock, endpoints } = caller.context
  const host = isBackground ? { context: { ...caller.context, clock: inBackground(clock) } } : caller
  const tried = new Set<Endpoint>()
  /** Number of leading documents on a connection that may be duplicates. */
  const knownMax = isFinite ? 1 : 0
  let deadlineMs = clock.now() + request.timeoutMs
  let hasBegun = false
  let pauses = 0
  for (;;) {
    let documents = 0
    if (request.signal.aborted) return
    const endpoint = endpoints.choose({ wantsLeader: false, tried, nowMs: clock.now() })
    let failure: AttemptFailure
    const leftMs = hasBegun ? STREAM.connectMsMax : Math.max(1, deadlineMs - clock.now())
    try {
      for await (const document of oneConnection(host, request, endpoint, Math.min(leftMs, STREAM.connectMsMax))) {
        hasBegun = true
        if (document !== NEW_CONNECTION && ++documents > knownMax) {
          pauses = 0
          tried.clear()
        }
        yield document
      }
      if (isFinite) return
      failure = ENDED
    } catch (error) {
      failure = failureOf(error, undefined)
      if (isEndpointDown(failure.kind)) endpoints.down(endpoint, clock.now(), failure.message)
    }
    if (request.signal.aborted) return
    tried.add(endpoint)
    const decision = decide('read', failure.kind, failure.outcome)
    if (isFinite && documents > knownMax) deadlineMs = clock.now() + request.timeoutMs
    const isTooLate = (isFinite || !hasBegun) && clock.now() >= deadlineMs
    if (decision === 'fail' || isTooLate) throw streamError(request.name, failure)
    if (decision === 'elsewhere' && endpoints.hasUntried(tried, clock.now())) continue
    tried.clear()
    await pause(host.context, backoffMs(pauses++, failure.retryAfterMs ?? 0, host.context.prng), request.signal)
  }
}

/**
 * A node that is shutting down ends its streams cleanly. The client treats this like a broken connection and
 * reconnects.
 */
const ENDED: AttemptFailure = {
  kind: 'broken',
  code: 'CONNECTION_LOST',
  outcome: 'not-applied',
  retryable: true,
  message: 'the stream ended',
}

export function streamError(name: string, failure: AttemptFailure): ClientError {
  const { code, message, retryable, status, details, cause } = failure
  return new ClientError(code, `${name} failed: ${message}`, {
    outcome: 'not-applied',
    retryable,
    status,
    details,
    cause,
  })
}

async function* oneConnection(
  host: StreamHost,
  request: StreamRequest,
  endpoint: Endpoint,
  connectMs: number,
): AsyncGenerator<JsonObject, void> {
  const { context } = host
  const cancellation = new Cancellation()
  const unlisten = context.abortListeners.add(request.signal, () => cancellation.cancel())
  let stream: TransportStream | undefined
  try {
    stream = await withTimeout(host, cancellation, connectMs, () => connect(host, request, endpoint, cancellation))
    recordResponseHeaders(context, endpoint, stream)
    await checkHead(stream)
    request.onHead?.(stream)
    context.endpoints.up(endpoint)
    yield NEW_CONNECTION
    const chunks = stream.body[Symbol.asyncIterator]()
    const lines = new LineSplitter()
    for (;;) {
      // The timeout covers only the wait for the node, not the time that the consumer takes.
      const chunk = await withTimeout(host, cancellation, STREAM.silenceMsMax, () => chunks.next(), 'liveness-check')
      if (chunk.done !== true) {
        for (const line of lines.push(chunk.value)) yield documentOf(line)
        if (lines.pendingBytes > STREAM.lineBytesMax) throw lineTooLong()
        continue
      }
      // Behind an HTTP/1.0 proxy, a partial line is the only sign that a listing was truncated.
      if (lines.pendingBytes > 0) throw new TransportError('broken', 'the stream ended in the middle of a line')
      return
    }
  } finally {
    unlisten()
    stream?.close()
    cancellation.cancel()
  }
}

export function connect(
  { context }: StreamHost,
  request: Pick<StreamRequest, 'name' | 'path' | 'query' | 'isBackground'>,
  { origin, basePath }: Endpoint,
  cancellation: Cancellation,
): Promise<TransportStream> {
  const { transport } = context
  if (transport.stream === undefined) {
    const facts = { outcome: 'not-applied', retryable: false } as const
    throw new ClientError(
      'UNAVAILABLE',
      `${request.name} failed: the transport given to this client does not support streams`,
      facts,
    )
  }
  const query = request.query()
  const target = query.length === 0 ? request.path : `${request.path}?${query.join('&')}`
  const headers = { accept: 'application/x-ndjson' }
  return transport.stream({
    endpoint: origin,
    method: 'GET',
    path: basePath + target,
    headers,
    body: undefined,
    cancellation,
    isBackground: request.isBackground,
  })
}

/** Cancels the connection if `step` takes longer than `ms`. */
export async function withTimeout<T>(
  host: StreamHost,
  cancellation: Cancellation,
  ms: number,
  step: () => Promise<T>,
  routine?: RoutineTimer,
): Promise<T> {
  let isTimedOut = false
  const onTimeout = (): void => {
    isTimedOut = true
    cancellation.cancel()
  }
  const timer = host.context.clock.after(ms, onTimeout, routine)
  try {
    return await step()
  } catch (error) {
    throw isTimedOut ? new TransportError('broken', `the node sent nothing for ${Math.round(ms)} ms`, error) : error
  } finally {
    timer.cancel()
  }
}

async function checkHead(stream: TransportStream): Promise<void> {
  const { status, headers } = stream
  if (status !== 200) {
    const body = await firstBytes(stream.body)
    throw new ResponseError(problem({ status, headers, body }))
  }
  if (!header(stream, 'content-type')?.startsWith('application/x-ndjson'))
    throw unexpected({ status, headers, body: new Uint8Array(0) }, 'the body is not a stream of JSON lines')
}

export async function firstBytes(body: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of body) {
    chunks.push(chunk)
    length += chunk.length
    if (length > STREAM.problemBytesMax) break
  }
  return Buffer.concat(chunks)
}

function documentOf(line: Uint8Array): JsonObject {
  const document = parseJson(line)
  if (isObject(document)) return document
  throw new ResponseError({
    kind: 'unreadable',
    code: 'UNEXPECTED_ANSWER',
    outcome: 'not-applied',
    retryable: isRetryableClientCode('UNEXPECTED_ANSWER'),
    message: 'a line of the stream is not a JSON object',
  })
}

function lineTooLong(): ResponseError {
  return new ResponseError({
    kind: 'unreadable',
    code: 'UNEXPECTED_ANSWER',
    outcome: 'not-applied',
    retryable: false,
    message: `a line of the stream has more than ${STREAM.lineBytesMax} bytes`,
  })
}

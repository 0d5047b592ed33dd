// The attempts of a supervised object: one request or one stream, at the node that the supervisor selects. An attempt
// fails if the node stays silent, and is never retried here. It reports to Timing, so that the next one gets more time if
// the cluster is slow.
import { RECONNECT_SPREAD_HEADER, REQUIRE_LEADER_HEADER } from '../../api/headers.ts'
import { LineSplitter } from '../../lib/lines.ts'
import { isObject, type JsonObject } from '../../lib/objects.ts'
import { ClientError } from '../errors/client-error.ts'
import { failureOf, recordResponseHeaders } from './call.ts'
import { AttemptProgress } from './attempt-progress.ts'
import type { ClientRequest } from './requests.ts'
import { header, parseJson, problem, ResponseError, unexpected, type AttemptFailure } from './responses.ts'
import { isErrorCode, type RequestKind } from './retry-policy.ts'
import type { Supervisor } from './supervisor.ts'
import { Cancellation, TransportError, type RoutineTimer, type TransportStream } from './transport.ts'

export const STREAM = {
  /** Nodes send a line every five to six seconds. The connection is considered dead after two missed intervals. */
  silenceMsMax: 12_000,
  /** The largest event has two 1.5 MiB values, and JSON escaping can turn one byte into six. */
  lineBytesMax: 24 * 1_048_576,
  /** Maximum number of bytes read from an error body. */
  problemBytesMax: 65_536,
} as const

export interface SendOptions {
  /** How long the node may hold the request, in addition to the time of an ordinary attempt. */
  readonly waitMs?: number
  /** Cancels the request. Default: the supervisor's signal. */
  readonly signal?: AbortSignal
}

/** The node's timeout is shorter than the attempt's, so that its response, which states the reason, arrives first. */
export function timeoutParameter(supervisor: Supervisor, kind: RequestKind = 'read'): string {
  return `timeout=${supervisor.context.timing.objectNodeTimeoutMs(supervisor.attemptMs(kind))}ms`
}

/** Sends a request once. */
export async function sendOnce<T>(
  supervisor: Supervisor,
  request: ClientRequest<T>,
  { waitMs = 0, signal = supervisor.signal }: SendOptions,
): Promise<T> {
  const { context } = supervisor
  const endpoint = supervisor.selectEndpoint({ wantsLeader: true })
  const { method, headers, kind } = request
  const attemptMs = supervisor.attemptMs(kind)
  const query = [...request.query, timeoutParameter(supervisor, kind)]
  const path = `${endpoint.basePath}${request.path}?${query.join('&')}`
  const attempt = new Attempt(supervisor, signal)
  try {
    const { cancellation, progress } = attempt
    const message = {
      endpoint: endpoint.origin,
      method,
      path,
      headers,
      body: request.body?.(0),
      cancellation,
      progress,
    }
    const send = () => context.transport.send({ ...message, isApart: true, avoidsIdleConnection: true })
    const response = await attempt.within(
      attemptMs + waitMs,
      send,
      noResponse,
      waitMs > 0 ? 'liveness-check' : undefined,
    )
    recordResponseHeaders(context, endpoint, response)
    const value = request.parse(response, 0)
    if (waitMs === 0) context.timing.responded(kind, progress.ageMs)
    context.endpoints.up(endpoint)
    return value
  } catch (error) {
    if (waitMs === 0) attempt.recordFailure(kind, error)
    throw error
  } finally {
    attempt.unlisten()
  }
}

/** Waits for an attempt that another object may have started, as long as this object would wait for its own. */
export function awaitSharedAttempt<T>(supervisor: Supervisor, shared: Promise<T>): Promise<T> {
  const attempt = new Attempt(supervisor, supervisor.signal)
  const wait = (): Promise<T> =>
    new Promise((resolve, reject) => {
      attempt.cancellation.onCancel = () => reject(new TransportError('broken', 'the request was cancelled'))
      shared.then(resolve, reject)
    })
  return attempt.within(supervisor.attemptMs('repeatable'), wait, noResponse).finally(attempt.unlisten)
}

export interface StreamRequest {
  readonly path: string
  readonly query: readonly string[]
  /** The connection does not keep the process alive. */
  readonly isBackground?: boolean | undefined
  /** Maximum wait for the response headers. Default: the time of an ordinary attempt. */
  readonly headMsMax?: number
  /** Maximum wait for the next chunk. The time that the consumer takes does not count. */
  readonly silenceMsMax?: number | (() => number)
  readonly headers?: Readonly<Record<string, string>>
  /** Called with the status and headers of a successful response. */
  readonly onHead?: (head: TransportStream) => void
}

/** Yields the body of one response as it arrives. */
export async function* readChunks(supervisor: Supervisor, request: StreamRequest): AsyncGenerator<Uint8Array, void> {
  const { context } = supervisor
  const { query, isBackground, headMsMax = supervisor.attemptMs('read'), silenceMsMax = STREAM.silenceMsMax } = request
  const open = context.transport.stream?.bind(context.transport)
  if (open === undefined) throw noStreams(supervisor.name)
  const endpoint = supervisor.selectEndpoint({ wantsLeader: false })
  const path = endpoint.basePath + (query.length === 0 ? request.path : `${request.path}?${query.join('&')}`)
  const attempt = new Attempt(supervisor, supervisor.signal)
  const { cancellation, progress } = attempt
  const message = {
    endpoint: endpoint.origin,
    method: 'GET',
    path,
    headers: { ...HEADERS, ...request.headers },
    body: undefined,
  } as const
  let stream: TransportStream | undefined
  try {
    const avoidsIdleConnection = !context.timing.mayReuseIdleConnection(supervisor)
    const opening = () => open({ ...message, cancellation, progress, isBackground, avoidsIdleConnection })
    stream = await attempt.within(headMsMax, opening, silentStream)
    const { status, headers, body } = stream
    recordResponseHeaders(context, endpoint, stream)
    if (status !== 200)
      throw new ResponseError(
        problem({ status, headers, body: await attempt.within(headMsMax, () => firstBytes(body), silentStream) }),
      )
    request.onHead?.(stream)
    context.endpoints.up(endpoint)
    context.timing.streamOpened(Number(header(stream, RECONNECT_SPREAD_HEADER.toLowerCase())))
    supervisor.markStreaming()
    const chunks = body[Symbol.asyncIterator]()
    const timeoutError = typeof silenceMsMax === 'number' ? silentStream : staleStream
    for (;;) {
      const waitMs = typeof silenceMsMax === 'number' ? silenceMsMax : silenceMsMax()
      const chunk = await attempt.within(waitMs, () => chunks.next(), timeoutError, 'liveness-check')
      if (chunk.done === true) return
      yield chunk.value
    }
  } catch (error) {
    attempt.recordFailure('read', error)
    throw error
  } finally {
    attempt.unlisten()
    stream?.close()
    cancellation.cancel()
  }
}

const HEADERS = { accept: 'application/x-ndjson', [REQUIRE_LEADER_HEADER.toLowerCase()]: 'true' }

/** Yields the JSON lines of one response. */
export async function* readDocuments(supervisor: Supervisor, request: StreamRequest): AsyncGenerator<JsonObject, void> {
  const onHead = (head: TransportStream): void => {
    if (!header(head, 'content-type')?.startsWith('application/x-ndjson'))
      throw unexpected({ ...head, body: new Uint8Array(0) }, 'the body is not a stream of JSON lines')
    request.onHead?.(head)
  }
  const lines = new LineSplitter()
  for await (const chunk of readChunks(supervisor, { ...request, onHead })) {
    for (const line of lines.push(chunk)) {
      const document = parseJson(line)
      if (!isObject(document)) throw new TransportError('unreadable', 'a line of the stream is not a JSON object')
      if (document['event'] === 'problem') throw new ResponseError(failureOfProblem(document))
      yield document
    }
    if (lines.pendingBytes > STREAM.lineBytesMax)
      throw new TransportError('unreadable', `a line of the stream has more than ${STREAM.lineBytesMax} bytes`)
  }
  // Behind an HTTP/1.0 proxy, a partial line is the only sign that a listing was truncated.
  if (lines.pendingBytes > 0) throw new TransportError('broken', 'the stream ended in the middle of a line')
}

/**
 * The failure of an endless stream that the node has ended, for example because it is shutting down. The node is not
 * marked as failed, because it also ends the streams of slow readers.
 */
export const streamEnded = (message = ENDED.message): ResponseError => new ResponseError({ ...ENDED, message })

const ENDED: AttemptFailure = {
  kind: 'TIMEOUT',
  code: 'CONNECTION_LOST',
  outcome: 'not-applied',
  retryable: true,
  message: 'the stream ended',
}

function failureOfProblem({ code, detail, retryable }: JsonObject): AttemptFailure {
  // The token has expired. The next connection may have a new one, and is rejected otherwise.
  if (code === 'UNAUTHENTICATED') return ENDED
  const known = typeof code === 'string' && isErrorCode(code) ? code : 'INTERNAL'
  const message = typeof detail === 'string' ? detail : known
  return { kind: known, code: known, outcome: 'not-applied', retryable: retryable === true, message }
}

type TimeoutError = (cause: unknown, ms: number) => Error

const noResponse: TimeoutError = (cause, ms) => new ResponseError(failureOf(cause, ms))
const silentStream: TimeoutError = (cause, ms) =>
  new TransportError('broken', `the node sent nothing for ${Math.round(ms)} ms`, cause)

const staleStream: TimeoutError = (cause) =>
  new TransportError('broken', `the stream was silent or behind the store for ${STREAM.silenceMsMax} ms`, cause)

/** Cancels one request when a signal is aborted or the node stays silent. */
class Attempt {
  readonly cancellation = new Cancellation()
  readonly progress: AttemptProgress
  readonly unlisten: () => void
  readonly #supervisor: Supervisor

  constructor(supervisor: Supervisor, signal: AbortSignal) {
    if (signal.aborted) throw supervisor.cancellation()
    this.progress = new AttemptProgress(supervisor.context.timing)
    this.#supervisor = supervisor
    this.unlisten = supervisor.context.abortListeners.add(signal, () => this.cancellation.cancel())
  }

  recordFailure(kind: RequestKind, error: unknown): void {
    const { timing, endpoints } = this.#supervisor.context
    if (error instanceof ResponseError && error.failure.kind === 'TIMEOUT' && endpoints.leaderName !== undefined)
      timing.timedOut(kind, this.progress.ageMs)
  }

  /** Cancels the request if `step` takes longer than `ms`. */
  async within<T>(ms: number, step: () => Promise<T>, timeoutError: TimeoutError, routine?: RoutineTimer): Promise<T> {
    let isTimedOut = false
    const onTimeout = (): void => {
      isTimedOut = true
      if (routine === undefined) this.#supervisor.context.timing.wasSilent(ms)
      this.progress.onOverdue?.()
      this.cancellation.cancel()
    }
    const { clock } = this.#supervisor.context
    const dueAtMs = clock.now() + ms
    const onDue = (): void => {
      const moreMs = this.#supervisor.context.timing.objectGraceMs(this.#supervisor, clock.now() - dueAtMs)
      if (moreMs === 0) onTimeout()
      else timer = clock.after(moreMs, onTimeout)
    }
    let timer = clock.after(ms, routine === undefined ? onDue : onTimeout, routine)
    try {
      return await step()
    } catch (error) {
      throw isTimedOut ? timeoutError(error, ms) : error
    } finally {
      timer.cancel()
    }
  }
}

async function firstBytes(body: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of body) {
    chunks.push(chunk)
    length += chunk.length
    if (length > STREAM.problemBytesMax) break
  }
  return Buffer.concat(chunks)
}

const noStreams = (name: string): ClientError =>
  new ClientError('UNAVAILABLE', `${name} failed: the transport given to this client does not support streams`, {
    outcome: 'not-applied',
    retryable: false,
  })

// The connection to etcd. It uses one member at a time and fails over to the next.
import { connect, type ClientHttp2Session } from 'node:http2'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Encodable } from '../../server/etcd/schema.ts'
import { CODE, ETCD, GrpcError } from '../../server/etcd/status.ts'
import { omitIssuers } from '../../tls/issuer-cycles.ts'
import { describeConnectionError, type EtcdConnectionConfig, type EtcdUser } from './connection-config.ts'
import { unaryCall, streamingCall, AUTHENTICATE, type GrpcMetadata, type GrpcMethod } from './grpc-call.ts'

/** Connect timeout and retry delay, in milliseconds. */
const TIMES = { connect: 5_000, between: 250 } as const
/** HTTP/2 flow control window. The default of 64 KiB limits throughput on high-latency links. */
const WINDOW_BYTES = 4 * 1_048_576
/** HTTP/2 session memory limit, in megabytes. */
const SESSION_MEMORY = 256

/** No etcd member is available. The condition may be temporary. */
export class EtcdUnavailableError extends Error {
  override readonly name = 'EtcdAway'
}

export class EtcdConnection {
  readonly #config: EtcdConnectionConfig
  readonly #signal: AbortSignal
  /** The index of the endpoint in use. */
  #endpointIndex = 0
  #session: Promise<ClientHttp2Session> | undefined
  #token: GrpcMetadata = {}
  /** Whether etcd has ever responded. If so, failures are assumed to be temporary. */
  #hasResponded = false

  /** `signal` cancels connecting and retrying; `close` cancels calls in progress. */
  constructor(config: EtcdConnectionConfig, signal: AbortSignal) {
    this.#config = config
    this.#signal = signal
  }

  /**
   * Sends an idempotent request, with retries. Throws a GrpcError if etcd rejects it. Throws an EtcdUnavailableError if
   * no member responds within `patienceMs`. If etcd has never responded, each endpoint is tried only once, unless
   * `waitsForFirstContact` is set.
   */
  async request<Q extends object, A extends object>(
    method: GrpcMethod<Q, A>,
    given: Encodable<Q>,
    patienceMs = this.#config.timeoutMs,
  ): Promise<A> {
    const startMs = performance.now()
    for (let nth = 1; ; nth++) {
      this.#signal.throwIfAborted()
      try {
        return await this.#attempt(method, given)
      } catch (error) {
        this.#signal.throwIfAborted()
        if (!(error instanceof EtcdUnavailableError)) throw error
        if (nth < this.#config.endpoints.length) continue
        const limitMs = this.#hasResponded || this.#config.waitsForFirstContact ? patienceMs : 0
        if (performance.now() - startMs >= limitMs) throw error
        await sleep(TIMES.between, undefined, { signal: this.#signal })
      }
    }
  }

  /** Yields the responses of a stream in batches. Throws a GrpcError or an EtcdUnavailableError. */
  async *receive<Q extends object, A extends object>(
    method: GrpcMethod<Q, A>,
    given: Encodable<Q>,
    metadata: GrpcMetadata,
  ): AsyncGenerator<readonly A[], void> {
    const endpointIndex = this.#endpointIndex
    try {
      yield* streamingCall(await this.#connected(), method, given, { ...metadata, ...this.#token })
    } catch (error) {
      throw this.#failure(error, endpointIndex)
    }
  }

  close(): void {
    this.#session?.then(destroySession).catch(() => {})
    this.#session = undefined
  }

  async #attempt<Q extends object, A extends object>(
    method: GrpcMethod<Q, A>,
    given: Encodable<Q>,
    isRetry = false,
  ): Promise<A> {
    const endpointIndex = this.#endpointIndex
    try {
      const response = await unaryCall(await this.#connected(), method, given, this.#token)
      this.#hasResponded = true
      return response
    } catch (error) {
      const failure = this.#failure(error, endpointIndex)
      if (isRetry || !(failure instanceof GrpcError && isStaleToken(failure))) throw failure
      return this.#attempt(method, given, true)
    }
  }

  /**
   * Classifies a failure and returns the error to throw. Unless etcd rejected the request, the connection fails over
   * from `endpointIndex` to the next endpoint.
   */
  #failure(error: unknown, endpointIndex: number): GrpcError | EtcdUnavailableError {
    if (error instanceof GrpcError) {
      this.#hasResponded = true
      // Reconnecting obtains a new token.
      if (isStaleToken(error)) this.close()
      if (!TRANSIENT_CODES.has(error.code)) return error
    }
    const { endpoints } = this.#config
    const url = endpoints[endpointIndex]!
    if (endpointIndex === this.#endpointIndex) {
      this.close()
      this.#endpointIndex = (endpointIndex + 1) % endpoints.length
    }
    return new EtcdUnavailableError(`etcd at ${url} ${describeConnectionError(error, url, this.#hasResponded)}`, {
      cause: error,
    })
  }

  async #connected(): Promise<ClientHttp2Session> {
    for (;;) {
      const opening = (this.#session ??= this.#connect())
      const session = await opening
      if (!session.closed && !session.destroyed) return session
      if (this.#session === opening) this.#session = undefined
    }
  }

  async #connect(): Promise<ClientHttp2Session> {
    const { endpoints, tls, user } = this.#config
    const session = connect(endpoints[this.#endpointIndex]!, {
      secureContext: tls.material()?.context,
      maxSessionMemory: SESSION_MEMORY,
      settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
    })
    omitIssuers(session.socket)
    await established(session, this.#signal)
    session.setLocalWindowSize(WINDOW_BYTES)
    this.#token = user === undefined ? {} : await tokenFor(session, user)
    return session
  }
}

/**
 * Code that awaits a response resumes while nghttp2 is still processing its last frame. Destroying the session there
 * can free the frame's stream, and Node.js then writes to freed memory. This waits until nghttp2 has returned.
 */
export const destroySession = (session: ClientHttp2Session): void => void setImmediate(() => session.destroy())

const TRANSIENT_CODES: ReadonlySet<number> = new Set([CODE.unavailable, CODE.deadlineExceeded])

/** Tokens expire after a few minutes, and whenever etcd's users change. */
const isStaleToken = ({ code, message }: GrpcError): boolean =>
  code === CODE.unauthenticated || message === 'etcdserver: revision of auth store is old'

function established(session: ClientHttp2Session, signal: AbortSignal): Promise<void> {
  // Without a listener, an error between two requests would crash the process.
  session.on('error', () => {})
  return new Promise((resolve, reject) => {
    const end = (error?: Error): void => {
      clearTimeout(timer)
      signal.removeEventListener('abort', onAbort)
      if (error === undefined) return resolve()
      session.destroy()
      reject(error)
    }
    const onAbort = (): void => end(new Error('interrupted'))
    const timer = setTimeout(end, TIMES.connect, new Error(`no connection within ${TIMES.connect / 1_000} s`))
    signal.addEventListener('abort', onAbort)
    session.once('connect', () => end())
    session.once('error', end)
    session.once('close', () => end(new Error('the connection was closed')))
    if (signal.aborted) onAbort()
  })
}

/** Resolves with empty metadata if authentication is disabled in etcd. */
async function tokenFor(session: ClientHttp2Session, user: EtcdUser): Promise<GrpcMetadata> {
  try {
    const { token } = await unaryCall(session, AUTHENTICATE, user, {})
    return { token }
  } catch (error) {
    if (error instanceof GrpcError && error.message === ETCD.authOff().message) return {}
    throw error
  }
}

// The interface between the client and the network. A transport sends one HTTP request and returns a complete response
// or a stream. It must not retry, follow redirects or set deadlines; the client does that. undici-transport.ts is the
// real implementation, and simulations provide their own.
import { isBranded } from '../../lib/brand.ts'
import { clearTimeout, now, setTimeout } from './real-timers.ts'

/**
 * Cancels one attempt. It works like an AbortController, but has a single listener and is much cheaper to create.
 */
export class Cancellation {
  /** Also matches instances created by another copy of the client. */
  static [Symbol.hasInstance](value: unknown): boolean {
    return isBranded('quorate.Cancellation', Cancellation, this, value)
  }

  static {
    Object.defineProperty(this.prototype, Symbol.for('quorate.Cancellation'), { value: true })
  }

  #isCancelled = false
  /** `cancel` calls this listener. A listener that is set after the cancellation is never called. */
  onCancel: (() => void) | undefined

  /** Whether `cancel` has been called. */
  get isCancelled(): boolean {
    return this.#isCancelled
  }

  /** Cancels the request. Further calls have no effect. */
  cancel(): void {
    if (this.#isCancelled) return
    this.#isCancelled = true
    this.onCancel?.()
  }
}

/** An HTTP request to a node. */
export interface TransportRequest {
  /** Origin of the endpoint, such as http://127.0.0.1:7700. */
  readonly endpoint: string
  /** The HTTP method. */
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'POST'
  /** The path and query. Must be sent byte for byte, without normalization. */
  readonly path: string
  /** The request headers, by name. */
  readonly headers: Readonly<Record<string, string>>
  /** Undefined for a request without a body. */
  readonly body: Uint8Array | undefined
  /** Cancels the attempt. `send` must then reject immediately, whatever the state of the connection. */
  readonly cancellation: Cancellation
  /**
   * If set, the request must not count towards any connection limit. The client sets it when it waits for a lock,
   * which could otherwise block other calls. It also sets it for keep-alives, because a delay could lose the lease.
   */
  readonly isApart?: boolean | undefined
  /** If set, the token is not sent, because discovery has not yet verified the server at this address. */
  readonly isAnonymous?: boolean | undefined
  /** If set for a stream, its connection must not keep the process alive. */
  readonly isBackground?: boolean | undefined
  /**
   * If set, the request should not use a connection that has been idle, because a firewall may have dropped it. The
   * client sets it when a retry would be impossible or expensive.
   */
  readonly avoidsIdleConnection?: boolean | undefined
  /** A transport may report progress here, so that the client does not mistake a slow request for a lost one. */
  readonly progress?: RequestProgress | undefined
  /** Unused. It remains so that existing transports still compile. */
  readonly onAddressCount?: ((count: number) => void) | undefined
}

/** Lets a transport report how far a request has come. The client adjusts its timeouts accordingly. */
export interface RequestProgress {
  /** Reports that the request is waiting for a DNS lookup. */
  lookupStarted(): void
  /** Reports that the lookup has ended, or that the request no longer waits for it. */
  lookupEnded(hasFailed: boolean): void
  /**
   * Reports that the request is waiting for a connection: for a handshake or, if `isQueued`, for other requests to
   * finish. Until `connected`, it may be moved to another node.
   */
  connectStarted?(isQueued?: boolean): void
  /** Reports that the request has a connection. */
  connected?(): void
  /** Reports that a part of the response has arrived. */
  received(): void
  /**
   * The transport may set this listener. The client calls it if the request has had no response for too long, just
   * before the retry. That retry should use a new connection, and another address if the host has several.
   */
  onOverdue: (() => void) | undefined
}

/** A complete HTTP response. */
export interface TransportResponse {
  /** The HTTP status, which may be that of an error. */
  readonly status: number
  /** Keyed by lowercase name. A repeated header is an array. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  /** The complete body. */
  readonly body: Uint8Array
}

/** An HTTP response with a streaming body, such as a watch. */
export interface TransportStream {
  /** The HTTP status, which may be that of an error. */
  readonly status: number
  /** The response headers, by lowercase name. */
  readonly headers: TransportResponse['headers']
  /**
   * The body chunks, readable once. Buffering ahead of the reader must be bounded. Throws a {@link TransportError} if
   * the connection closes before the body is complete, or if the request is cancelled.
   */
  readonly body: AsyncIterable<Uint8Array>
  /** Closes the connection. Safe to call at any time, and more than once. */
  close(): void
}

/**
 * - `not-sent`: no byte of the request reached the node. The client retries writes after this failure, so a transport
 *   must report `broken` if in doubt.
 * - `broken`: the connection closed before the response was complete.
 * - `unreadable`: the response is not valid HTTP, or is too large.
 */
export type TransportFailure = 'not-sent' | 'broken' | 'unreadable'

const BRAND = 'quorate.TransportError'

/** The error that a transport throws when an attempt fails. */
export class TransportError extends Error {
  /** Also matches errors created by another copy of the client. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return isBranded(BRAND, TransportError, this, value)
  }

  static {
    Object.defineProperty(this.prototype, Symbol.for(BRAND), { value: true })
  }

  override readonly name = 'TransportError'
  /** Tells the client whether the request may have reached the node. */
  readonly kind: TransportFailure

  constructor(kind: TransportFailure, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.kind = kind
  }
}

/** Sends the requests of a client. */
export interface Transport {
  /** Sends a request and resolves with the complete response. Must reject only with a {@link TransportError}. */
  send(request: TransportRequest): Promise<TransportResponse>
  /**
   * Sends a request and resolves when the response headers arrive. Must reject only with a {@link TransportError}.
   * Cancelling the request also closes the stream. Watches require this method.
   */
  stream?(request: TransportRequest): Promise<TransportStream>
  /** Aborts all requests and closes all connections. */
  close(): Promise<void>
}

/**
 * Marks a timer that fires even while the application is idle. It either renews a lease, or checks that a lease, stream
 * or member is still alive. A simulated clock may jump over idle time and run these timers late. It must then run the
 * renewals before the checks. A real clock ignores this mark.
 */
export type RoutineTimer = { readonly renews: string } | 'liveness-check'

/** The clock and timers of a client. Simulations replace them. */
export interface ClientClock {
  /** Monotonic time in milliseconds. */
  now(): number
  /** Calls `callback` once, after the delay. */
  after(delayMs: number, callback: () => void, routine?: RoutineTimer): { cancel(): void }
  /** The simulated Unix time in milliseconds, as the nodes see it. Only a simulated clock needs it. */
  wallMs?(): number
  /** True for a simulated clock that jumps over idle time. A {@link RoutineTimer} then counts as having run on time. */
  readonly skipsIdleTime?: boolean
  /** Like `after`, but does not keep the process alive. Defaults to `after`. */
  inBackground?(delayMs: number, callback: () => void, routine?: RoutineTimer): { cancel(): void }
  /** Like `after`, but for lease keep-alive and expiry timers. Defaults to `after`. */
  whileHeld?(delayMs: number, callback: () => void, routine?: RoutineTimer): { cancel(): void }
}

export const SYSTEM_CLOCK: ClientClock = {
  now,
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs)
    return { cancel: () => clearTimeout(timer) }
  },
  inBackground(delayMs, callback) {
    const timer = setTimeout(callback, delayMs).unref()
    return { cancel: () => clearTimeout(timer) }
  },
}

/** Wraps a clock so that its timers do not keep the process alive. */
export const inBackground = (clock: ClientClock): ClientClock => ({
  now: () => clock.now(),
  after: (...timer) => clock.inBackground?.(...timer) ?? clock.after(...timer),
})

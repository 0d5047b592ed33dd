// Sends one request, retrying with backoff until its deadline. retry-policy.ts decides whether a failure is retried.
// The outcome of the call is `unknown` if the outcome of any attempt is.
import type { Outcome } from '../../api/errors.ts'
import { WIRE_LIMITS } from '../../api/limits.ts'
import type { Prng } from '../../lib/prng.ts'
import type { SlotHolder } from '../../lib/transient.ts'
import type { AbortListeners } from './abort-listeners.ts'
import { AttemptTimer, type AttemptBudget } from './attempt-timer.ts'
import { ResponseError, nodeHeaders, storeRevision, type AttemptFailure } from './responses.ts'
import { ClientError, isRetryableClientCode } from '../errors/client-error.ts'
import type { Endpoint, Endpoints } from './endpoints.ts'
import type { ClientRequest } from './requests.ts'
import { decide, isEndpointDown, backoffMs } from './retry-policy.ts'
import type { RespondingStore } from './store-tracking.ts'
import { TransportError, type ClientClock, type Transport, type TransportResponse } from './transport.ts'

/** State shared by all calls of a client. */
export interface CallContext {
  readonly transport: Transport
  readonly clock: ClientClock
  readonly prng: Prng
  readonly endpoints: Endpoints
  readonly readFrom: 'leader' | 'any'
  readonly abortListeners: AbortListeners
  /** The host name and process ID, used as the default lock owner. */
  readonly processName: string
  readonly store: RespondingStore
}

export interface CallSettings {
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** Makes a single attempt, at this endpoint. */
  readonly only?: Endpoint | undefined
  /**
   * Marks a background request. It tries each endpoint at most once, and its result does not affect endpoint health or
   * leader tracking.
   */
  readonly isProbe?: boolean | undefined
}

const ATTEMPT = {
  /**
   * Bounds on the timeout of one attempt of a retryable request, which is a third of the call's timeout. Requests that
   * cannot be retried get all the remaining time.
   */
  readMsMin: 500,
  readMsMax: 5_000,
  /**
   * Minimum time that must remain after a backoff. Otherwise the deadline could cut off the next attempt and turn a
   * `not-applied` write into an `unknown` one.
   */
  leftMsMin: 50,
  /**
   * The timeout sent to the node is shorter than the attempt's timeout by up to this margin. The node's response, which
   * states the exact outcome, then arrives before the client gives up.
   */
  marginMsMax: 250,
} as const

interface FailedAttempt {
  readonly endpoint: Endpoint
  readonly failure: AttemptFailure
  /**
   * The deadline passed before anything was sent. The previous failure is then more informative and is reported
   * instead.
   */
  readonly isCutOffUnsent: boolean
}

/** The reason that a call was cancelled. */
type Interruption = 'aborted' | 'closed'

export class Call<T> implements SlotHolder {
  slot = -1
  readonly #context: CallContext
  readonly #request: ClientRequest<T>
  readonly #settings: CallSettings
  readonly #startedMs: number
  readonly #deadlineMs: number
  readonly #tried = new Set<Endpoint>()
  #attempts = 0
  #pauses = 0
  /** Number of attempts that timed out. */
  #timeouts = 0
  #outcome: Outcome = 'not-applied'
  #interruption: Interruption | undefined
  /** Cancels the current attempt or backoff. */
  #interrupt: (() => void) | undefined

  constructor(context: CallContext, request: ClientRequest<T>, settings: CallSettings) {
    this.#context = context
    this.#request = request
    this.#settings = settings
    this.#startedMs = context.clock.now()
    this.#deadlineMs = this.#startedMs + settings.timeoutMs
  }

  async run(): Promise<T> {
    const { signal } = this.#settings
    if (signal === undefined) return this.#attemptUntilDone()
    if (signal.aborted) this.#interruption = 'aborted'
    const unlisten = this.#context.abortListeners.add(signal, () => this.#end('aborted'))
    try {
      return await this.#attemptUntilDone()
    } finally {
      unlisten()
    }
  }

  /** Cancels the call with CLOSED. */
  close(): void {
    this.#end('closed')
  }

  #end(why: Interruption): void {
    this.#interruption ??= why
    this.#interrupt?.()
  }

  async #attemptUntilDone(): Promise<T> {
    const { endpoints, clock } = this.#context
    let reported: FailedAttempt | undefined
    for (;;) {
      if (this.#interruption !== undefined) throw this.#interrupted(reported?.failure)
      const wantsLeader = this.#request.kind !== 'read' || this.#context.readFrom === 'leader'
      const endpoint = this.#settings.only ?? endpoints.choose({ wantsLeader, tried: this.#tried, nowMs: clock.now() })
      const result = await this.#attempt(endpoint)
      if ('value' in result) return result.value

      const { failure } = result
      if (reported === undefined || !result.isCutOffUnsent) reported = result
      this.#outcome = this.#request.kind !== 'read' && failure.outcome === 'unknown' ? 'unknown' : this.#outcome
      if (this.#interruption !== undefined) throw this.#interrupted(failure)
      if (!(await this.#shouldRetry(endpoint, failure))) throw this.#failed(reported)
    }
  }

  /** Waits for the backoff, if any, and returns whether to make another attempt. */
  async #shouldRetry(endpoint: Endpoint, failure: AttemptFailure): Promise<boolean> {
    const { endpoints, clock, prng } = this.#context
    if (this.#settings.only !== undefined) return false
    const decision = decide(this.#request.kind, failure.kind, failure.outcome)
    if (decision === 'fail') return false

    this.#tried.add(endpoint)
    const nowMs = clock.now()
    if (decision === 'elsewhere' && endpoints.hasUntried(this.#tried, nowMs)) return nowMs < this.#deadlineMs
    if (this.#settings.isProbe === true) return false

    // After a backoff, every endpoint may be tried again.
    this.#tried.clear()
    const pause = backoffMs(this.#pauses++, failure.retryAfterMs ?? 0, prng)
    if (nowMs + pause > this.#deadlineMs - ATTEMPT.leftMsMin) return false
    await this.#pause(pause)
    return true
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#context.clock.after(ms, resolve)
      this.#interrupt = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  async #attempt(endpoint: Endpoint): Promise<{ value: T } | FailedAttempt> {
    const { transport, clock, endpoints } = this.#context
    const { method, headers, isApart } = this.#request
    const timer = new AttemptTimer(clock, endpoint, this.#attemptBudget())
    const { cancellation, onAddressCount } = timer
    this.#interrupt = () => cancellation.cancel()
    this.#attempts++
    try {
      const path = endpoint.basePath + this.#target(timer.budgetMs)
      const body = this.#request.body?.()
      const isAnonymous = path === `${endpoint.basePath}/version`
      const { origin } = endpoint
      const request = {
        endpoint: origin,
        method,
        path,
        headers,
        body,
        cancellation,
        isApart,
        isAnonymous,
        onAddressCount,
      }
      const response = await transport.send(request)
      // Parsing settles the batched calls, which may close this call. There is nothing left to cancel by then.
      this.#interrupt = undefined
      const { isProbe } = this.#settings
      if (isProbe !== true) recordResponseHeaders(this.#context, endpoint, response)
      const value = this.#request.parse(response)
      if (isProbe !== true) endpoints.up(endpoint)
      return { value }
    } catch (error) {
      const { isTimedOut, budgetMs } = timer
      if (isTimedOut) this.#timeouts++
      const failure = failureOf(error, isTimedOut ? budgetMs : undefined)
      // Cancellation by the caller says nothing about the endpoint's health.
      if (this.#interruption === undefined) this.#updateEndpointHealth(endpoint, failure)
      this.#request.onFailure?.(failure)
      return { endpoint, failure, isCutOffUnsent: isTimedOut && failure.kind === 'not-sent' }
    } finally {
      timer.stop()
    }
  }

  #attemptBudget(): AttemptBudget {
    const leftMs = Math.max(1, this.#deadlineMs - this.#context.clock.now())
    const third = this.#settings.timeoutMs / 3
    const shareMs = Math.min(leftMs, Math.max(ATTEMPT.readMsMin, Math.min(ATTEMPT.readMsMax, third)))
    return { leftMs, shareMs, addressesMin: this.#addressesForRetry() }
  }

  /**
   * Returns how many addresses the endpoint needs for a retry to reach another node. The last untried address gets all
   * the remaining time, because the request may just be slow, and the addresses may belong to one node, like those of
   * `localhost`. Keep-alives are never slow, so they continue to alternate.
   */
  #addressesForRetry(): number {
    const { kind, isApart } = this.#request
    const { only, isProbe } = this.#settings
    if (kind === 'write' || kind === 'admin' || only !== undefined) return Infinity
    if (this.#context.endpoints.all.length > 1) return 1
    if (isProbe === true) return Infinity
    return isApart === true ? 2 : this.#timeouts + 2
  }

  #target(budgetMs: number): string {
    const { path, query, takesTimeout } = this.#request
    if (!takesTimeout) return query.length === 0 ? path : `${path}?${query.join('&')}`
    const marginMs = Math.min(ATTEMPT.marginMsMax, budgetMs / 10)
    const timeoutMs = Math.max(1, Math.min(WIRE_LIMITS.timeoutMsMax, Math.floor(budgetMs - marginMs)))
    return `${path}?${[...query, `timeout=${timeoutMs}ms`].join('&')}`
  }

  #updateEndpointHealth(endpoint: Endpoint, failure: AttemptFailure): void {
    if (this.#settings.isProbe === true) return
    const { endpoints, clock } = this.#context
    if (isEndpointDown(failure.kind)) endpoints.down(endpoint, clock.now(), failure.message)
    else endpoints.up(endpoint)
  }

  #failed({ endpoint, failure }: FailedAttempt): ClientError {
    const hint =
      this.#outcome === 'unknown'
        ? '; it may or may not have been applied, and may still be; read the current state before retrying'
        : ''
    // Transport errors already name the endpoint.
    const where = failure.message.includes(endpoint.url) ? '' : `, last at ${endpoint.url}`
    return new ClientError(
      failure.code,
      `${this.#request.name} failed: ${failure.message} (${this.#attemptSummary()}${where})${hint}`,
      {
        outcome: this.#outcome,
        retryable: failure.retryable,
        status: failure.status,
        details: failure.details,
        attempts: this.#attempts,
        cause: failure.cause,
      },
    )
  }

  #interrupted(last: AttemptFailure | undefined): ClientError {
    const code = this.#interruption === 'closed' ? 'CLOSED' : 'ABORTED'
    const what = code === 'CLOSED' ? 'the client was closed' : 'its signal was aborted'
    const hint = this.#outcome === 'unknown' ? '; it may or may not have been applied, and may still be' : ''
    return new ClientError(code, `${this.#request.name} was cancelled: ${what} (${this.#attemptSummary()})${hint}`, {
      outcome: this.#outcome,
      retryable: isRetryableClientCode(code),
      attempts: this.#attempts,
      cause: code === 'ABORTED' ? this.#settings.signal?.reason : last?.cause,
    })
  }

  #attemptSummary(): string {
    const elapsedMs = Math.round(this.#context.clock.now() - this.#startedMs)
    return `${this.#attempts} ${this.#attempts === 1 ? 'attempt' : 'attempts'} in ${elapsedMs} ms`
  }
}

/** Updates the node names, the leader, the store and its last revision from the headers of a response. */
export function recordResponseHeaders(
  context: Pick<CallContext, 'endpoints' | 'store'>,
  endpoint: Endpoint,
  response: Pick<TransportResponse, 'headers'>,
): void {
  const seen = nodeHeaders(response)
  if (seen !== undefined) context.endpoints.observe(endpoint, seen)
  context.store.observe(response)
  context.store.observeRevision(storeRevision(response) ?? 0)
}

/**
 * Converts a transport or parser error to a failure. Any other error is a bug and is rethrown. `timedOutAfterMs` is set
 * if the attempt timed out.
 */
export function failureOf(error: unknown, timedOutAfterMs: number | undefined): AttemptFailure {
  if (error instanceof ResponseError) return error.failure
  if (!(error instanceof TransportError)) throw error
  if (error.kind === 'not-sent') {
    return {
      kind: 'not-sent',
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
      retryable: isRetryableClientCode('UNAVAILABLE'),
      message: error.message,
      cause: error,
    }
  }
  if (timedOutAfterMs !== undefined) {
    return {
      kind: 'timeout',
      code: 'TIMEOUT',
      outcome: 'unknown',
      retryable: true,
      message: `no response within ${Math.round(timedOutAfterMs)} ms`,
      cause: error,
    }
  }
  const code = error.kind === 'broken' ? 'CONNECTION_LOST' : 'UNEXPECTED_ANSWER'
  return {
    kind: error.kind,
    code,
    outcome: 'unknown',
    retryable: isRetryableClientCode(code),
    message: error.message,
    cause: error,
  }
}

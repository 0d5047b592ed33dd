// Sends one request, retrying with backoff until its deadline. retry-policy.ts decides whether a failure is retried.
// The outcome of the call is `unknown` if the outcome of any attempt is.
//
// Silence can mean a frozen node, a dropped connection or a slow cluster, and the client cannot tell which. A silent
// attempt is therefore never cancelled. If the request is safe to retry, another attempt starts beside it, and the
// first successful response wins.
import type { Outcome } from '../../api/errors.ts'
import type { Prng } from '../../lib/prng.ts'
import type { SlotHolder } from '../../lib/transient.ts'
import type { AbortListeners } from './abort-listeners.ts'
import { ResponseError, nodeHeaders, storeRevision, type AttemptFailure } from './responses.ts'
import { ClientError, isRetryableClientCode, UNKNOWN_HINT } from '../errors/client-error.ts'
import type { Endpoint, Endpoints } from './endpoints.ts'
import { AttemptProgress } from './attempt-progress.ts'
import type { Deadline } from './deadline.ts'
import { backoffMs, hasTimeFor, LARGE_REQUEST, type CallPlan, type Timing } from './timing.ts'
import type { ClientRequest } from './requests.ts'
import { decide, isEndpointDown } from './retry-policy.ts'
import type { RespondingStore } from './store-tracking.ts'
import { Cancellation, TransportError, type ClientClock, type Transport, type TransportResponse } from './transport.ts'

/** State shared by all calls of a client. */
export interface CallContext {
  readonly transport: Transport
  readonly clock: ClientClock
  readonly timing: Timing
  readonly prng: Prng
  readonly endpoints: Endpoints
  readonly readFrom: 'leader' | 'any'
  readonly abortListeners: AbortListeners
  /** The host name and process ID, used as the default lock owner. */
  readonly processName: string
  readonly store: RespondingStore
}

export interface CallSettings {
  /** A timeout in milliseconds, a deadline that is already running, or undefined for the client's default. */
  readonly timeout: Deadline | number | undefined
  readonly signal: AbortSignal | undefined
  /** Makes a single attempt, at this endpoint. */
  readonly only?: Endpoint | undefined
  /**
   * Marks a background request. It tries each endpoint at most once, and its result does not affect endpoint health or
   * leader tracking.
   */
  readonly isProbe?: boolean | undefined
  /** Starts at the client's node for background requests, instead of the leader. */
  readonly usesHome?: boolean | undefined
}

interface Attempt {
  readonly index: number
  readonly endpoint: Endpoint
  readonly cancellation: Cancellation
  readonly progress: AttemptProgress
  /** Another attempt was started because this one was silent. */
  isOverdue: boolean
  hadGrace: boolean
  hasResponse: boolean
}

interface FailedAttempt {
  readonly attempt: Attempt
  readonly failure: AttemptFailure
}

/** How a call ends. `error` is an exception from a callback or a transport. */
type Ending<T> = { readonly value: T } | { readonly error: unknown } | 'failed'

/** The reason that a call was cancelled. */
type Interruption = 'aborted' | 'closed'

export class Call<T> implements SlotHolder {
  slot = -1
  readonly #context: CallContext
  readonly #request: ClientRequest<T>
  readonly #settings: CallSettings
  readonly #plan: CallPlan
  readonly #tried = new Set<Endpoint>()
  /** The attempts in progress, oldest first. */
  #open: Attempt[] = []
  #attempts = 0
  #pauses = 0
  /** The time of the next attempt, after a failure. Infinity if there will be none. */
  #retryAtMs: number | undefined
  /** The size of the request if it is large, or 0. */
  #bulkBytes = 0
  /** Asks whether the node of a large request is alive. */
  #probe: Cancellation | undefined
  #isNodeAlive = false
  /** Until this time, silence does not start another attempt. */
  #patientUntilMs = 0
  #outcome: Outcome = 'not-applied'
  /** The failure to report. */
  #reported: FailedAttempt | undefined
  #interruption: Interruption | undefined
  /** A `stopping` call has cancelled its attempts, and waits for the transport to say whether they were sent. */
  #state: 'running' | 'stopping' | 'ended' = 'running'
  #isTimedOut = false
  #timer: { cancel(): void } | undefined
  #resolve: ((ending: Ending<unknown>) => void) | undefined

  constructor(context: CallContext, request: ClientRequest<T>, settings: CallSettings) {
    this.#context = context
    this.#request = request
    this.#settings = settings
    this.#plan = context.timing.planCall(request.kind, settings.timeout)
  }

  async run(): Promise<T> {
    const { signal } = this.#settings
    if (signal?.aborted === true) this.#interruption = 'aborted'
    if (this.#interruption !== undefined) throw this.#interrupted(undefined)
    const unlisten = signal && this.#context.abortListeners.add(signal, () => this.#interrupt('aborted'))
    const ending = await new Promise<Ending<unknown>>((resolve) => {
      this.#resolve = resolve
      this.#startAttempt()
    })
    unlisten?.()
    if (ending === 'failed')
      throw this.#interruption === undefined
        ? this.#failed(this.#reported!)
        : this.#interrupted(this.#reported?.failure)
    if ('error' in ending) throw ending.error
    return ending.value as T
  }

  /** Cancels the call with CLOSED. */
  close(): void {
    this.#interrupt('closed')
  }

  #interrupt(why: Interruption): void {
    this.#interruption ??= why
    if (this.#resolve !== undefined) this.#stop()
  }

  #startAttempt(): void {
    const attempt = {
      index: this.#attempts++,
      endpoint: this.#settings.only ?? this.#chooseEndpoint(),
      cancellation: new Cancellation(),
      progress: new AttemptProgress(this.#context.timing),
      isOverdue: false,
      hadGrace: false,
      hasResponse: false,
    }
    this.#tried.add(attempt.endpoint)
    this.#open.push(attempt)
    this.#retryAtMs = undefined
    this.#run(attempt).catch((error: unknown) => this.#end({ error }))
    this.#schedule()
  }

  #chooseEndpoint(): Endpoint {
    const { endpoints, clock, readFrom } = this.#context
    if (this.#settings.usesHome === true) return endpoints.chooseHome(this.#tried, clock.now())
    const wantsLeader = this.#request.kind !== 'read' || readFrom === 'leader'
    return endpoints.choose({ wantsLeader, tried: this.#tried, nowMs: clock.now() })
  }

  async #run(attempt: Attempt): Promise<void> {
    const { endpoints, timing } = this.#context
    const { endpoint, index } = attempt
    const { isProbe } = this.#settings
    let value: T
    try {
      const response = await this.#send(attempt)
      if (this.#state === 'ended') return
      attempt.hasResponse = true
      if (isProbe !== true) recordResponseHeaders(this.#context, endpoint, response)
      // Parsing settles the batched calls, which may close this call.
      value = this.#request.parse(response, index)
    } catch (error) {
      if (this.#state !== 'ended') this.#onFailure(attempt, error)
      return
    }
    if (isProbe !== true) {
      timing.responded(this.#request.kind, attempt.progress.ageMs)
      endpoints.up(endpoint)
      for (const other of this.#open)
        if (other.index < index && other.endpoint !== endpoint) this.#recordHealth(other, silence(other))
    }
    this.#end({ value })
  }

  #send({ endpoint, index, cancellation, progress }: Attempt): Promise<TransportResponse> {
    const { method, headers, isApart } = this.#request
    const body = this.#request.body?.(index)
    if (index === 0 && body !== undefined && body.length >= LARGE_REQUEST.bytesMin) {
      this.#bulkBytes = body.length
      this.#context.timing.uploadStarted(body.length)
    }
    const path = endpoint.basePath + this.#target()
    return this.#context.transport.send({
      endpoint: endpoint.origin,
      method,
      path,
      headers,
      body,
      cancellation,
      isApart,
      isAnonymous: path === `${endpoint.basePath}/version`,
      avoidsIdleConnection: !this.#isRepeatable || this.#bulkBytes > 0,
      progress,
    })
  }

  get #isRepeatable(): boolean {
    const { kind } = this.#request
    return (kind === 'read' || kind === 'repeatable') && this.#settings.only === undefined
  }

  #onFailure(attempt: Attempt, error: unknown): void {
    const { endpoints, clock, prng, timing } = this.#context
    const { kind } = this.#request
    const isLatest = attempt.index === this.#attempts - 1
    const failure = failureOf(error, this.#isTimedOut ? attempt.progress.ageMs : undefined)
    this.#open = this.#open.filter((other) => other !== attempt)
    // Cancellation says nothing about the health of an endpoint, unless it had time to respond.
    if (this.#state === 'running' || this.#isTimedOut) this.#recordHealth(attempt, failure)
    else if (attempt.isOverdue) this.#recordHealth(attempt, silence(attempt))
    this.#request.onFailure?.(failure, attempt.index)
    if (kind !== 'read' && failure.outcome === 'unknown') this.#outcome = 'unknown'
    if (this.#isWorthReporting(attempt, failure)) this.#reported = { attempt, failure }
    if (this.#state !== 'running') return this.#stop()

    const decision = this.#settings.only === undefined ? decide(kind, failure.kind, failure.outcome) : 'fail'
    if (decision === 'fail') return this.#stop()
    // A read may time out because it waits for a revision that does not exist.
    if (failure.kind === 'TIMEOUT' && kind !== 'read' && endpoints.leaderName !== undefined)
      timing.timedOut(kind, attempt.progress.ageMs)
    // A later attempt has already replaced this one.
    if (!isLatest) return this.#schedule()
    const nowMs = clock.now()
    this.#retryAtMs = Infinity
    if (decision === 'elsewhere' && endpoints.hasUntried(this.#tried, nowMs)) {
      if (this.#plan.deadline.leftMs > 0) return this.#startAttempt()
    } else if (this.#settings.isProbe !== true) {
      // After a backoff, every endpoint may be tried again.
      this.#tried.clear()
      let pauseMs = backoffMs(this.#pauses++, failure.retryAfterMs ?? 0, prng)
      if (this.#settings.usesHome === true)
        pauseMs = Math.max(pauseMs, timing.backgroundPauseMs(this.#plan, this.#pauses))
      if (hasTimeFor(pauseMs, this.#plan.deadline.leftMs)) this.#retryAtMs = nowMs + pauseMs
    }
    this.#schedule()
  }

  /** A failure that the client caused by cancelling the attempt says less than most others. */
  #isWorthReporting({ index }: Attempt, { kind }: AttemptFailure): boolean {
    if (this.#reported === undefined || this.#state === 'running') return true
    return this.#isTimedOut && kind !== 'not-sent' && index > this.#reported.attempt.index
  }

  /** Sets the timer for the next attempt or the deadline. Progress can postpone both, so `#onTimer` checks again. */
  #schedule(): void {
    if (this.#state !== 'running') return
    if (this.#retryAtMs === Infinity && this.#open.length === 0) return this.#stop()
    const { clock } = this.#context
    const atMs = Math.min(this.#plan.deadline.atMs, this.#nextAttemptAtMs(), this.#probeAtMs())
    this.#timer?.cancel()
    this.#timer = clock.after(Math.max(0, atMs - clock.now()), () => this.#onTimer(atMs))
  }

  #onTimer(dueAtMs: number): void {
    const { endpoints, clock } = this.#context
    // Timers can fire a fraction of a millisecond early.
    const nowMs = Math.max(dueAtMs, clock.now())
    this.#allowGrace(nowMs, this.#context.timing.callGraceMs(this.#plan, nowMs - dueAtMs))
    if (nowMs >= this.#plan.deadline.atMs) {
      this.#isTimedOut = true
      if (this.#open.length > 0) this.#context.timing.wasSilent(this.#open[0]!.progress.ageMs)
      return this.#stop()
    }
    if (nowMs >= this.#probeAtMs()) void this.#probeNode(this.#open[0]!.endpoint)
    if (nowMs < this.#nextAttemptAtMs()) return this.#schedule()
    if (this.#retryAtMs !== undefined) return this.#startAttempt()
    const silent = this.#open.at(-1)!
    const hasUntried = endpoints.hasUntried(this.#tried, nowMs)
    const isPointless = !hasUntried && (this.#settings.isProbe === true || silent.progress.isWaitingForDns)
    if (isPointless || !hasTimeFor(0, this.#plan.deadline.leftMs)) {
      this.#patientUntilMs = nowMs + this.#plan.silenceMs
      return this.#schedule()
    }
    if (!hasUntried) this.#tried.clear()
    silent.isOverdue = true
    this.#context.timing.wasSilent(silent.progress.ageMs)
    silent.progress.onOverdue?.()
    this.#startAttempt()
  }

  /** Postpones the next attempt, but only once, so that a process that is always busy still leaves a frozen node. */
  #allowGrace(nowMs: number, ms: number): void {
    const attempt = this.#open.at(-1)
    if (ms <= 0 || attempt === undefined || attempt.hadGrace) return
    attempt.hadGrace = true
    this.#patientUntilMs = nowMs + ms
  }

  #nextAttemptAtMs(): number {
    if (this.#retryAtMs !== undefined) return this.#retryAtMs
    if (!this.#isRepeatable) return Infinity
    let heardAtMs = -Infinity
    for (const { progress } of this.#open) heardAtMs = Math.max(heardAtMs, progress.heardAtMs)
    return Math.max(this.#patientUntilMs, this.#context.timing.hedgeAtMs(this.#plan, heardAtMs, this.#isNodeAlive))
  }

  #probeAtMs(): number {
    const first = this.#open[0]
    if (this.#bulkBytes === 0 || this.#probe !== undefined || !this.#isRepeatable || first === undefined)
      return Infinity
    return this.#context.timing.probeAtMs(this.#plan, first.progress.heardAtMs)
  }

  /** A large request is not sent again soon if its node responds to a small one, and has a leader. */
  async #probeNode({ origin, basePath }: Endpoint): Promise<void> {
    const cancellation = (this.#probe = new Cancellation())
    const probe = {
      endpoint: origin,
      method: 'GET',
      path: `${basePath}/version`,
      headers: {},
      body: undefined,
    } as const
    const response = await this.#context.transport
      .send({ ...probe, cancellation, isApart: true, isAnonymous: true, avoidsIdleConnection: true })
      // Without a response, the request is sent again at the usual time.
      .catch(() => undefined)
    this.#isNodeAlive = response !== undefined && nodeHeaders(response)?.leaderName !== undefined
  }

  /** Cancels the attempts, and fails the call when all of them have ended. */
  #stop(): void {
    if (this.#state === 'ended') return
    this.#state = 'stopping'
    if (this.#open.length === 0) this.#end('failed')
    else this.#cancelAll()
  }

  #end(ending: Ending<T>): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    this.#cancelAll()
    this.#context.timing.uploadEnded(this.#bulkBytes)
    this.#resolve?.(ending)
  }

  #cancelAll(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#probe?.cancel()
    for (const { cancellation, hasResponse } of this.#open) if (!hasResponse) cancellation.cancel()
  }

  #target(): string {
    const { path, query, takesTimeout } = this.#request
    if (!takesTimeout) return query.length === 0 ? path : `${path}?${query.join('&')}`
    return `${path}?${[...query, `timeout=${this.#context.timing.callNodeTimeoutMs(this.#plan)}ms`].join('&')}`
  }

  #recordHealth({ endpoint }: Attempt, failure: AttemptFailure): void {
    if (this.#settings.isProbe === true) return
    const { endpoints, clock } = this.#context
    if (isEndpointDown(failure.kind)) endpoints.down(endpoint, clock.now(), failure.message)
    else endpoints.up(endpoint)
  }

  #failed({ attempt: { endpoint }, failure }: FailedAttempt): ClientError {
    const hint = this.#outcome === 'unknown' ? UNKNOWN_HINT : ''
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
    const elapsedMs = Math.round(this.#context.clock.now() - this.#plan.startedMs)
    return `${this.#attempts} ${this.#attempts === 1 ? 'attempt' : 'attempts'} in ${elapsedMs} ms`
  }
}

const silence = ({ progress }: Attempt): AttemptFailure => timeoutFailure(progress.ageMs, undefined)

const timeoutFailure = (afterMs: number, cause: unknown): AttemptFailure => ({
  kind: 'timeout',
  code: 'TIMEOUT',
  outcome: 'unknown',
  retryable: true,
  message: `no response within ${Math.round(afterMs)} ms`,
  cause,
})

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
  if (timedOutAfterMs !== undefined) return timeoutFailure(timedOutAfterMs, error)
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

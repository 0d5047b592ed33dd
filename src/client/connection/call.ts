// Sends one request, and retries it until its deadline. retry-policy.ts decides whether a failure is retried, and
// timing.ts decides when. The outcome of the call is `unknown` if the outcome of any attempt is.
//
// Silence can mean a frozen node, a dropped connection or a slow cluster, and the client cannot tell which. A silent
// attempt is therefore never cancelled. If the request is safe to retry, the call hedges: another attempt starts beside
// the first, and the first successful response wins.
import type { Outcome } from '../../api/errors.ts'
import type { SlotHolder } from '../../lib/transient.ts'
import { ClientError, isRetryableClientCode, UNKNOWN_HINT } from '../errors/client-error.ts'
import { Attempt, failureOf, type AttemptOptions } from './attempt.ts'
import type { CallContext } from './call-context.ts'
import type { Deadline } from './deadline.ts'
import type { Endpoint, Route } from './endpoints.ts'
import type { ClientRequest } from './requests.ts'
import type { AttemptFailure } from './responses.ts'
import { Retries } from './retries.ts'
import { decide, type RetryDecision } from './retry-policy.ts'
import { hasTimeFor, LARGE_REQUEST, type CallPlan } from './timing.ts'
import type { TransportResponse } from './transport.ts'
import { Upload } from './upload.ts'

/** A probe tries each endpoint at most once. */
export interface CallSettings extends AttemptOptions {
  /** A timeout in milliseconds, a deadline that is already running, or undefined for the client's default. */
  readonly timeout: Deadline | number | undefined
  readonly signal: AbortSignal | undefined
  /** Makes a single attempt, at this endpoint. */
  readonly only?: Endpoint | undefined
  /** Starts at the client's node for background requests, instead of the leader. */
  readonly usesHome?: boolean | undefined
}

interface FailedAttempt {
  readonly index: number
  readonly endpoint: Endpoint
  readonly failure: AttemptFailure
}

/** How a call ends. `error` is an exception from a callback or a transport. */
type Ending<T> = { readonly value: T } | { readonly error: unknown } | 'failed'

/** The reason that a call was cancelled. */
type Interruption = 'aborted' | 'closed'

/** What starts the next attempt. */
type NextAttempt =
  /** The silence of the attempts in progress. `hadGrace` means that a late timer has already postponed it. */
  | { readonly on: 'silence'; readonly notBeforeMs: number; readonly hadGrace: boolean }
  /** The end of the pause after a failure. */
  | { readonly on: 'pause'; readonly atMs: number }
  | { readonly on: 'nothing' }

const ON_SILENCE: NextAttempt = { on: 'silence', notBeforeMs: 0, hadGrace: false }
const NEVER: NextAttempt = { on: 'nothing' }

export class Call<T> implements SlotHolder {
  slot = -1
  readonly #context: CallContext
  readonly #request: ClientRequest<T>
  readonly #settings: CallSettings
  readonly #plan: CallPlan
  readonly #retries: Retries
  /** The attempts in progress, oldest first. */
  #open: Attempt[] = []
  #attempts = 0
  #next = NEVER
  /** Set if the request is large. */
  #upload: Upload | undefined
  #outcome: Outcome = 'not-applied'
  /** The failure to report. */
  #reported: FailedAttempt | undefined
  #interruption: Interruption | undefined
  /**
   * A call that is `stopping` or `timed out` has cancelled its attempts, and waits for the transport to say whether
   * they were sent.
   */
  #state: 'running' | 'stopping' | 'timed out' | 'ended' = 'running'
  #timer: { cancel(): void } | undefined
  #resolve: ((ending: Ending<unknown>) => void) | undefined

  constructor(context: CallContext, request: ClientRequest<T>, settings: CallSettings) {
    this.#context = context
    this.#request = request
    this.#settings = settings
    this.#plan = context.timing.planCall(request.kind, settings.timeout)
    this.#retries = new Retries(context)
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

  get #isRepeatable(): boolean {
    const { kind } = this.#request
    return (kind === 'read' || kind === 'repeatable') && this.#settings.only === undefined
  }

  get #route(): Route {
    if (this.#settings.usesHome === true) return 'home'
    return this.#request.kind === 'read' ? this.#context.readFrom : 'leader'
  }

  #startAttempt(): void {
    const endpoint = this.#settings.only ?? this.#retries.next(this.#route)
    const attempt = new Attempt(this.#context, endpoint, this.#settings)
    this.#open.push(attempt)
    this.#next = this.#isRepeatable ? ON_SILENCE : NEVER
    this.#runAttempt(attempt, this.#attempts++).catch((error: unknown) => this.#end({ error }))
    this.#schedule()
  }

  async #runAttempt(attempt: Attempt, index: number): Promise<void> {
    let value: T
    try {
      const response = await this.#send(attempt, index)
      if (this.#state === 'ended') return
      attempt.responded(response)
      // Parsing settles the batched calls, which may close this call.
      value = this.#request.parse(response, index)
    } catch (error) {
      if (this.#state !== 'ended') this.#onFailure(attempt, index, error)
      return
    }
    attempt.succeeded(this.#request.kind)
    for (const earlier of this.#open) {
      if (earlier === attempt) break
      if (earlier.endpoint !== attempt.endpoint) earlier.abandoned()
    }
    this.#end({ value })
  }

  #send(attempt: Attempt, index: number): Promise<TransportResponse> {
    const { method, path, query, headers, isApart, takesTimeout } = this.#request
    const body = this.#request.body?.(index)
    if (index === 0 && body !== undefined && body.length >= LARGE_REQUEST.bytesMin)
      this.#upload = new Upload(this.#context, body.length)
    this.#upload?.attempts.push(attempt)
    return attempt.send({
      method,
      path,
      query: takesTimeout ? [...query, `timeout=${this.#context.timing.callNodeTimeoutMs(this.#plan)}ms`] : query,
      headers,
      body,
      isApart,
      avoidsIdleConnection: !this.#isRepeatable || this.#upload !== undefined,
    })
  }

  #onFailure(attempt: Attempt, index: number, error: unknown): void {
    const { kind } = this.#request
    const failure = failureOf(error, this.#state === 'timed out' ? attempt.ageMs : undefined)
    this.#open = this.#open.filter((other) => other !== attempt)
    // Cancellation says nothing about the health of an endpoint, unless it had time to respond.
    if (this.#state !== 'stopping') attempt.failed(failure)
    else if (attempt.isOverdue) attempt.abandoned()
    this.#request.onFailure?.(failure, index)
    if (kind !== 'read' && failure.outcome === 'unknown') this.#outcome = 'unknown'
    if (this.#isWorthReporting(index, failure)) this.#reported = { index, endpoint: attempt.endpoint, failure }
    if (this.#state !== 'running') return this.#stop()

    const decision = this.#settings.only === undefined ? decide(kind, failure.kind, failure.outcome) : 'fail'
    if (decision === 'fail') return this.#stop()
    // A read may time out because it waits for a revision that does not exist.
    if (kind !== 'read') attempt.measureTimeout(kind, failure)
    // Otherwise, a later attempt has already replaced this one.
    if (index === this.#attempts - 1) this.#retry(decision, failure)
    else this.#schedule()
  }

  /** A failure that the client caused by cancelling the attempt says less than most others. */
  #isWorthReporting(index: number, { kind }: AttemptFailure): boolean {
    if (this.#reported === undefined || this.#state === 'running') return true
    return this.#state === 'timed out' && kind !== 'not-sent' && index > this.#reported.index
  }

  #retry(decision: RetryDecision, { retryAfterMs }: AttemptFailure): void {
    const { clock, timing } = this.#context
    const { isProbe, usesHome } = this.#settings
    const { leftMs } = this.#plan.deadline
    const isElsewhere = decision === 'elsewhere' && this.#retries.hasUntried
    if (isElsewhere && leftMs > 0) return this.#startAttempt()
    this.#next = NEVER
    if (!isElsewhere && isProbe !== true) {
      let pauseMs = this.#retries.backOff(retryAfterMs)
      if (usesHome === true) pauseMs = Math.max(pauseMs, timing.backgroundPauseMs(this.#plan, this.#retries.backoffs))
      if (hasTimeFor(pauseMs, leftMs)) this.#next = { on: 'pause', atMs: clock.now() + pauseMs }
    }
    this.#schedule()
  }

  /** Sets the timer for the next attempt or the deadline. Progress can postpone both, so `#onTimer` checks again. */
  #schedule(): void {
    if (this.#state !== 'running') return
    if (this.#next === NEVER && this.#open.length === 0) return this.#stop()
    const { clock } = this.#context
    const atMs = Math.min(this.#plan.deadline.atMs, this.#nextAttemptAtMs, this.#probeAtMs)
    this.#timer?.cancel()
    this.#timer = clock.after(Math.max(0, atMs - clock.now()), () => this.#onTimer(atMs))
  }

  get #nextAttemptAtMs(): number {
    const next = this.#next
    if (next.on !== 'silence') return next.on === 'pause' ? next.atMs : Infinity
    let heardAtMs = -Infinity
    for (const attempt of this.#open) heardAtMs = Math.max(heardAtMs, attempt.heardAtMs)
    const isUploading = this.#upload?.isNodeAlive === true
    return Math.max(next.notBeforeMs, this.#context.timing.hedgeAtMs(this.#plan, heardAtMs, isUploading))
  }

  get #probeAtMs(): number {
    if (this.#upload?.hasProbed !== false || !this.#isRepeatable || this.#open.length === 0) return Infinity
    return this.#context.timing.probeAtMs(this.#plan, this.#open[0]!.heardAtMs)
  }

  #onTimer(dueAtMs: number): void {
    const { clock, timing } = this.#context
    // Timers can fire a fraction of a millisecond early.
    const nowMs = Math.max(dueAtMs, clock.now())
    if (nowMs >= this.#plan.deadline.atMs) {
      if (this.#open.length > 0) timing.wasSilent(this.#open[0]!.ageMs)
      this.#state = 'timed out'
      return this.#stop()
    }
    // Each attempt gets it only once, so that a process that is always busy still leaves a frozen node.
    const graceMs = timing.callGraceMs(this.#plan, nowMs - dueAtMs)
    if (graceMs > 0 && this.#next.on === 'silence' && !this.#next.hadGrace)
      this.#next = { on: 'silence', notBeforeMs: nowMs + graceMs, hadGrace: true }
    if (nowMs >= this.#probeAtMs) void this.#upload!.probe(this.#open[0]!.endpoint)
    if (nowMs < this.#nextAttemptAtMs) this.#schedule()
    else if (this.#next.on === 'silence') this.#hedge(this.#next, nowMs)
    else this.#startAttempt()
  }

  #hedge(next: Extract<NextAttempt, { on: 'silence' }>, nowMs: number): void {
    const silent = this.#open.at(-1)!
    const { hasUntried } = this.#retries
    // A second attempt at the same endpoint would wait for the same lookup.
    const isPointless = !hasUntried && (this.#settings.isProbe === true || silent.isWaitingForDns)
    if (isPointless || !hasTimeFor(0, this.#plan.deadline.leftMs)) {
      this.#next = { ...next, notBeforeMs: nowMs + this.#plan.silenceMs }
      return this.#schedule()
    }
    if (!hasUntried) this.#retries.startRound()
    this.#context.timing.wasSilent(silent.ageMs)
    silent.markOverdue()
    this.#startAttempt()
  }

  /** Cancels the attempts, and fails the call when all of them have ended. */
  #stop(): void {
    if (this.#state === 'ended') return
    if (this.#state === 'running') this.#state = 'stopping'
    if (this.#open.length === 0) this.#end('failed')
    else this.#cancelAll()
  }

  #end(ending: Ending<T>): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    this.#cancelAll()
    this.#upload?.end()
    this.#resolve?.(ending)
  }

  #cancelAll(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#upload?.cancelProbe()
    for (const { cancellation, hasResponse } of this.#open) if (!hasResponse) cancellation.cancel()
  }

  #failed({ endpoint, failure }: FailedAttempt): ClientError {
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

// Opens the client's session on the first write, replaces it before it can expire, and closes it with the client.
// Writes keep the session alive; an idle client lets it expire and opens a new one on its next write.
//
// A write that has timed out may still be in transit, and only its own session can reject it. The request that opens
// a session therefore closes the previous one, so that such a write cannot overwrite a later one. A session whose
// writes are still being retried must not be closed, so it is renewed instead.
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import type { ClientCommand, SessionId } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { ERRORS } from '../../api/errors.ts'
import { isOtherStore } from '../../api/store-identity.ts'
import { ResponseError, unexpected } from '../connection/responses.ts'
import { Call } from '../connection/call.ts'
import type { Deadline } from '../connection/deadline.ts'
import { ClientError } from '../errors/client-error.ts'
import { batchRequest, parseCommandOutcomes, failureOfItem } from '../calls/batch-request.ts'
import type { CallHost } from '../connection/call-host.ts'
import { randomId } from './random-id.ts'
import type { ClientRequest } from '../connection/requests.ts'
import { isRejection, rejectionError } from '../errors/result-errors.ts'
import type { TransportResponse } from '../connection/transport.ts'
import { ClientSession, SESSION, wallMsOf } from './session.ts'
import { storeIdentityOf } from '../connection/store-tracking.ts'

/** Timeout for closing the session. If closing fails, the session expires on its own. */
const CLOSE_MS_MAX = 500
/** A smaller difference between the clocks is rounding or drift. */
const SLEEP_MS_MIN = 1_000

/** The new session, or undefined if the request was a renewal. */
type Opened = ClientSession | undefined

interface Attempt {
  readonly commands: readonly ClientCommand[]
  /** Called with the result of the last command, if all commands have a result. */
  finish(result: CommandResult, response: TransportResponse): Opened
}

export class SessionOpener {
  readonly #host: CallHost
  readonly #onFull: (rejection: CommandResult) => void
  #session: ClientSession | undefined
  /** The previous session, until the store has confirmed that it is gone. */
  #retired: ClientSession | undefined
  #nextTtlMs: number = SESSION.firstTtlMs
  #opening: Call<Opened> | undefined
  #sharedAttempt: Promise<void> | undefined
  /** How far the wall clock was ahead of the monotonic clock at the last use. */
  #wallOffsetMs = Infinity

  /** `onFull` is called for each attempt that the store rejects because it has too many sessions. */
  constructor(host: CallHost, onFull: (rejection: CommandResult) => void) {
    this.#host = host
    this.#onFull = onFull
  }

  /** The session for new writes, or undefined if one must be opened or renewed. */
  get session(): ClientSession | undefined {
    const { clock, store } = this.#host.context
    if (isOtherStore(this.#session?.store, store.identity)) this.#session = undefined
    const nowMs = clock.now()
    const offsetMs = wallMsOf(clock) - nowMs
    if (offsetMs - this.#wallOffsetMs > SLEEP_MS_MIN) this.#session?.slept(offsetMs - this.#wallOffsetMs)
    this.#wallOffsetMs = offsetMs
    return this.#session?.isUsable(nowMs) === true ? this.#session : undefined
  }

  get isOpening(): boolean {
    return this.#opening !== undefined
  }

  /** Opens or renews a session. Throws a ClientError if it has not succeeded by the deadline. */
  async open(deadline: Deadline): Promise<void> {
    const call = new Call(this.#host.context, this.#openRequest(), { timeout: deadline, signal: undefined })
    this.#opening = call
    try {
      this.#adopt(await this.#host.track(call))
    } finally {
      this.#opening = undefined
    }
  }

  /** Does the same with a single attempt, which concurrent callers share. */
  openWith(send: (request: ClientRequest<Opened>) => Promise<Opened>): Promise<void> {
    return (this.#sharedAttempt ??= send(this.#openRequest())
      .then((session) => this.#adopt(session))
      .finally(() => (this.#sharedAttempt = undefined)))
  }

  /** `open` and `openWith` may both succeed. */
  #adopt(session: Opened): void {
    if (session === undefined) return
    this.#nextTtlMs = SESSION.ttlMs
    if (this.#session === undefined) this.#session = session
    else void this.#close(session)
  }

  /** Cancels the request that opens a session, once no write is waiting for it. */
  cancelOpening(): void {
    this.#opening?.close()
  }

  /** Discards a session that has expired in the store. */
  lost(session: ClientSession): void {
    if (this.#session === session) this.#session = undefined
  }

  /** Closes the session, so that the store can free it. */
  async leave(): Promise<void> {
    const session = this.#session ?? this.#retired
    this.#session = this.#retired = undefined
    if (session?.hasExpired(this.#host.context.clock.now()) === false) await this.#close(session)
  }

  async #close(session: ClientSession): Promise<void> {
    const body = () => encodeBatchRequest([closeCommand(session)])
    const request = batchRequest({ name: 'close', kind: 'repeatable', body, parse: ignoreResponse })
    try {
      await new Call(this.#host.context, request, { timeout: CLOSE_MS_MAX, signal: undefined }).run()
    } catch (error) {
      // The session expires on its own.
      if (!(error instanceof ClientError)) throw error
    }
  }

  #openRequest(): ClientRequest<Opened> {
    const attempts: Attempt[] = []
    return batchRequest({
      name: 'opening a session',
      kind: 'repeatable',
      body: (number) => encodeBatchRequest((attempts[number] = this.#nextAttempt()).commands),
      parse: (response, number) => {
        const attempt = attempts[number]!
        const results = parseCommandOutcomes(response, attempt.commands.length).map((item) => {
          if (item.kind === 'error') throw new ResponseError(failureOfItem(item))
          return item.result
        })
        return attempt.finish(results.at(-1)!, response)
      },
    })
  }

  #nextAttempt(): Attempt {
    const session = this.#session
    if (session === undefined) return this.#replacement()
    if (this.session !== undefined || !session.isIdle) return this.#renewal(session)
    this.#retired = session
    this.#session = undefined
    return this.#replacement()
  }

  #renewal(session: ClientSession): Attempt {
    const sentAtMs = this.#host.context.clock.now()
    return {
      commands: [{ op: 'session-keep-alive', session: session.id }],
      finish: (result, response) => {
        if (isRejection(result, 'session-gone')) this.lost(session)
        else {
          checkResult(result, session.id, response)
          session.used(sentAtMs)
        }
        return undefined
      },
    }
  }

  #replacement(): Attempt {
    const { context, idPrng } = this.#host
    // Use a new ID for each attempt. If a response is lost, that session is never used and eventually expires.
    const [id, ttlMs, retired, sentAtMs] = [randomId(idPrng), this.#nextTtlMs, this.#retired, context.clock.now()]
    const open = { op: 'session-open', session: id, ttlMs } as const
    return {
      commands: retired === undefined ? [open] : [closeCommand(retired), open],
      finish: (result, response) => {
        if (this.#retired === retired) this.#retired = undefined
        if (isRejection(result, 'too-many-sessions')) this.#onFull(result)
        checkResult(result, id, response)
        return new ClientSession(id, ttlMs, sentAtMs, storeIdentityOf(response))
      },
    }
  }
}

const ignoreResponse = (): void => {}

const closeCommand = ({ id }: ClientSession): ClientCommand => ({ op: 'session-close', session: id })

/** Throws unless the result confirms the session. */
function checkResult(result: CommandResult, id: SessionId, response: TransportResponse): void {
  if (result.kind === 'refused') {
    const { code, message, outcome, retryable, details } = rejectionError('a session', result.reason, 1)
    if (!(code in ERRORS)) throw unexpected(response, message)
    throw new ResponseError({ kind: code as keyof typeof ERRORS, code, message, outcome, retryable, details })
  }
  if (result.kind !== 'session' || result.session !== id)
    throw unexpected(response, 'the request to open a session returned a different result')
}

// Opens the client's session on the first write, replaces it before it can expire, and closes it with the client.
// Writes keep the session alive; an idle client lets it expire and opens a new one on its next write.
import { encodeBatchRequest } from '../../api/batch-codec.ts'
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { ERRORS } from '../../api/errors.ts'
import { FailedAnswer, unexpected } from '../network/answers.ts'
import { Call } from '../network/call.ts'
import { ClientError } from '../values/client-error.ts'
import { batchRequest, commandAnswers, failureOfAnswer } from './batch-request.ts'
import type { CallHost } from '../network/call-host.ts'
import { randomId } from '../values/random-id.ts'
import type { HttpRequest } from '../network/requests.ts'
import { refusalError } from '../values/refusals.ts'
import { Session, SESSION } from './session.ts'
import type { TransportResponse } from '../network/transport.ts'

/** Timeout for closing the session. If closing fails, the session expires on its own. */
const LEAVE_MS_MAX = 500

export class SessionOpener {
  readonly #host: CallHost
  readonly #onFull: (rejection: CommandResult) => void
  #session: Session | undefined
  #opening: Call<Session> | undefined

  /** `onFull` is called for each attempt that the store rejects because it has too many sessions. */
  constructor(host: CallHost, onFull: (rejection: CommandResult) => void) {
    this.#host = host
    this.#onFull = onFull
  }

  /** The session for new writes, or undefined if one must be opened. */
  get session(): Session | undefined {
    if (this.#session?.isUsable(this.#host.context.clock.now()) === false) this.#session = undefined
    return this.#session
  }

  get isOpening(): boolean {
    return this.#opening !== undefined
  }

  /** Opens a session. Throws a ClientError if it has not succeeded by `deadlineMs`. */
  async open(deadlineMs: number): Promise<void> {
    const { context } = this.#host
    const timeoutMs = Math.max(1, deadlineMs - context.clock.now())
    const call = new Call(context, this.#openRequest(), { timeoutMs, signal: undefined })
    this.#opening = call
    try {
      this.#session = await this.#host.track(call)
    } finally {
      this.#opening = undefined
    }
  }

  /** Cancels the request that opens a session, once no write is waiting for it. */
  giveUp(): void {
    this.#opening?.close()
  }

  /** Discards a session that has expired in the store. */
  lost(session: Session): void {
    if (this.#session === session) this.#session = undefined
  }

  /** Closes the session, so that the store can free it. */
  async leave(): Promise<void> {
    const session = this.session
    if (session === undefined) return
    this.#session = undefined
    const request = sessionRequest('close', () => ({ op: 'session-close', session: session.id }), ignoreAnswer)
    try {
      await new Call(this.#host.context, request, { timeoutMs: LEAVE_MS_MAX, signal: undefined }).run()
    } catch (error) {
      // The session expires on its own.
      if (!(error instanceof ClientError)) throw error
    }
  }

  #openRequest(): HttpRequest<Session> {
    const { context, prng } = this.#host
    let id = ''
    let sentAtMs = 0
    const command = (): ClientCommand => {
      // Use a new ID for each attempt. A session whose response was lost is never used, and expires.
      id = randomId(prng)
      sentAtMs = context.clock.now()
      return { op: 'session-open', session: id, ttlMs: SESSION.ttlMs }
    }
    return sessionRequest('opening a session', command, (response) => {
      const answer = commandAnswers(response, 1)[0]!
      if (answer.kind === 'error') throw new FailedAnswer(failureOfAnswer(answer))
      if (answer.result.kind === 'refused') {
        if (answer.result.reason === 'too-many-sessions') this.#onFull(answer.result)
        const { code, message, outcome, retryable, details } = refusalError('a session', answer.result.reason, 1)
        if (!(code in ERRORS)) throw unexpected(response, message)
        throw new FailedAnswer({ kind: code as keyof typeof ERRORS, code, message, outcome, retryable, details })
      }
      if (answer.result.kind !== 'session' || answer.result.session !== id)
        throw unexpected(response, 'the opening of a session was answered with another result')
      return new Session(id, sentAtMs)
    })
  }
}

const ignoreAnswer = (): void => {}

const sessionRequest = <T>(
  name: string,
  command: () => ClientCommand,
  parse: (response: TransportResponse) => T,
): HttpRequest<T> => batchRequest({ name, kind: 'repeatable', body: () => encodeBatchRequest([command()]), parse })

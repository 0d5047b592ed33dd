// Opens the client's session on the first write, replaces it before it can expire, and closes it with the client.
// Writes keep the session alive; an idle client lets it expire and opens a new one on its next write.
import { encodeBatchRequest } from '../../api/codec/batch-codec.ts'
import type { ClientCommand } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { ERRORS } from '../../api/errors.ts'
import { isOtherStore } from '../../api/store-identity.ts'
import { ResponseError, unexpected } from '../connection/responses.ts'
import { Call } from '../connection/call.ts'
import type { Deadline } from '../connection/pace.ts'
import { ClientError } from '../errors/client-error.ts'
import { batchRequest, parseCommandOutcomes, failureOfItem } from '../calls/batch-request.ts'
import type { CallHost } from '../connection/call-host.ts'
import { randomId } from './random-id.ts'
import type { ClientRequest } from '../connection/requests.ts'
import { rejectionError } from '../errors/result-errors.ts'
import { ClientSession, SESSION } from './session.ts'
import { storeIdentityOf } from '../connection/store-tracking.ts'

/** Timeout for closing the session. If closing fails, the session expires on its own. */
const CLOSE_MS_MAX = 500

export class SessionOpener {
  readonly #host: CallHost
  readonly #onFull: (rejection: CommandResult) => void
  #session: ClientSession | undefined
  #opening: Call<ClientSession> | undefined
  #sharedAttempt: Promise<void> | undefined

  /** `onFull` is called for each attempt that the store rejects because it has too many sessions. */
  constructor(host: CallHost, onFull: (rejection: CommandResult) => void) {
    this.#host = host
    this.#onFull = onFull
  }

  /** The session for new writes, or undefined if one must be opened. */
  get session(): ClientSession | undefined {
    const { clock, store } = this.#host.context
    if (this.#session?.isUsable(clock.now()) === false || isOtherStore(this.#session?.store, store.identity))
      this.#session = undefined
    return this.#session
  }

  get isOpening(): boolean {
    return this.#opening !== undefined
  }

  /** Opens a session. Throws a ClientError if it has not succeeded by the deadline. */
  async open(deadline: Deadline): Promise<void> {
    const call = new Call(this.#host.context, this.#openRequest(), { timeout: deadline, signal: undefined })
    this.#opening = call
    try {
      this.#adopt(await this.#host.track(call))
    } finally {
      this.#opening = undefined
    }
  }

  /** Opens a session with a single attempt, which concurrent callers share. */
  openWith(send: (request: ClientRequest<ClientSession>) => Promise<ClientSession>): Promise<void> {
    return (this.#sharedAttempt ??= send(this.#openRequest())
      .then((session) => this.#adopt(session))
      .finally(() => (this.#sharedAttempt = undefined)))
  }

  /** `open` and `openWith` may both succeed. */
  #adopt(session: ClientSession): void {
    if (this.session === undefined) this.#session = session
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
    const session = this.session
    if (session === undefined) return
    this.#session = undefined
    await this.#close(session)
  }

  async #close(session: ClientSession): Promise<void> {
    const request = sessionRequest('close', () => ({ op: 'session-close', session: session.id }), ignoreResponse)
    try {
      await new Call(this.#host.context, request, { timeout: CLOSE_MS_MAX, signal: undefined }).run()
    } catch (error) {
      // The session expires on its own.
      if (!(error instanceof ClientError)) throw error
    }
  }

  #openRequest(): ClientRequest<ClientSession> {
    const { context, prng } = this.#host
    const sent: { readonly id: string; readonly atMs: number }[] = []
    const command = (attempt: number): ClientCommand => {
      // Use a new ID for each attempt. If a response is lost, that session is never used and eventually expires.
      const id = randomId(prng)
      sent[attempt] = { id, atMs: context.clock.now() }
      return { op: 'session-open', session: id, ttlMs: SESSION.ttlMs }
    }
    return sessionRequest('opening a session', command, (response, attempt) => {
      const { id, atMs: sentAtMs } = sent[attempt]!
      const item = parseCommandOutcomes(response, 1)[0]!
      if (item.kind === 'error') throw new ResponseError(failureOfItem(item))
      if (item.result.kind === 'refused') {
        if (item.result.reason === 'too-many-sessions') this.#onFull(item.result)
        const { code, message, outcome, retryable, details } = rejectionError('a session', item.result.reason, 1)
        if (!(code in ERRORS)) throw unexpected(response, message)
        throw new ResponseError({ kind: code as keyof typeof ERRORS, code, message, outcome, retryable, details })
      }
      if (item.result.kind !== 'session' || item.result.session !== id)
        throw unexpected(response, 'the request to open a session returned a different result')
      return new ClientSession(id, sentAtMs, storeIdentityOf(response))
    })
  }
}

const ignoreResponse = (): void => {}

const sessionRequest = <T>(
  name: string,
  command: (attempt: number) => ClientCommand,
  parse: ClientRequest<T>['parse'],
): ClientRequest<T> =>
  batchRequest({ name, kind: 'repeatable', body: (attempt) => encodeBatchRequest([command(attempt)]), parse })

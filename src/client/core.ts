// ClientCore executes the calls of a client, limits how many are in flight, and cancels them on close.
import { encodeBatchRequest } from '../api/batch-codec.ts'
import type { ClientCommand } from '../api/commands.ts'
import type { CommandResult } from '../api/command-results.ts'
import { isCoordination } from '../api/operations.ts'
import { present } from '../lib/assert.ts'
import type { Prng } from '../lib/prng.ts'
import { TransientSet } from '../lib/transient.ts'
import { FailedAnswer } from './network/answers.ts'
import { batchRequest, checkCommand, commandAnswers, failureOfAnswer } from './batches/batch-request.ts'
import { Call } from './network/call.ts'
import type { CallContext, CallSettings } from './network/call.ts'
import type { CallHost, Closable, WriteOptions } from './network/call-host.ts'
import { ClientError, refusal } from './values/client-error.ts'
import type { Discovery } from './network/discovery.ts'
import type { Endpoint } from './network/endpoints.ts'
import { endpointUrl } from './network/endpoint-address.ts'
import { isTooLarge, writeInHalves } from './batches/large-answers.ts'
import type { HttpRequest } from './network/requests.ts'
import type { GetResult } from './values/entry.ts'
import type { Key } from './values/key-path.ts'
import type { CallOptions, GetOptions } from './values/options.ts'
import type { Written } from './batches/pending-write.ts'
import { preconditionError, refusalError, wrongResult } from './values/refusals.ts'
import { ReadGatherer } from './batches/read-gatherer.ts'
import { changesKeys, remarkQuery, Remarks } from './batches/remarks.ts'
import type { RequestKind } from './network/retry-policy.ts'
import type { SessionWriter } from './batches/session-writer.ts'
import { Turns } from './batches/turns.ts'
import type { TurnLimits } from './batches/turns.ts'

/** The result of a command that the store accepted. */
export type Answer = Exclude<CommandResult, { kind: 'refused' | 'precondition-failed' | 'replayed' }>

export interface CoreSettings extends TurnLimits {
  readonly timeoutMs: number
  /** The author recorded in the history, or '' for none. */
  readonly name: string
}

export class ClientCore implements CallHost {
  readonly context: CallContext
  readonly prng: Prng
  readonly timeoutMs: number
  readonly #turns: Turns
  /** Every request in flight, including batches and internal requests. `close` cancels them. */
  readonly #calls = new TransientSet<Call<unknown>>()
  /** Number of application calls in flight that are not part of a batch. */
  #running = 0
  readonly #companions = new Set<Closable>()
  readonly #reads: ReadGatherer
  /** Set once, immediately after construction, because both depend on the core. */
  discovery: Discovery | undefined
  sessions: SessionWriter | undefined
  readonly remarks: Remarks
  #isClosed = false

  constructor(context: CallContext, prng: Prng, settings: CoreSettings) {
    this.context = context
    this.prng = prng
    this.timeoutMs = settings.timeoutMs
    this.#reads = new ReadGatherer(this)
    this.remarks = new Remarks(this, settings.name)
    this.#turns = new Turns(
      context,
      settings,
      () => this.#running + (this.sessions?.pending ?? 0) + this.#reads.pending,
    )
  }

  /** Called when a call finishes. Starts the next queued call. */
  ended(): void {
    this.#turns.next()
  }

  #refuseClosed(): void {
    if (!this.#isClosed) return
    throw new ClientError('CLOSED', 'the client is closed; create a new one', {
      outcome: 'not-applied',
      retryable: false,
    })
  }

  /** Runs a request, queueing it while `inflightMax` calls are in flight. Requests with `isApart` bypass the limit. */
  async run<T>(request: HttpRequest<T>, options: CallOptions, endpoint?: string): Promise<T> {
    const only = endpoint === undefined ? undefined : this.#endpoint(endpoint)
    const { timeoutMs = this.timeoutMs, signal } = options
    this.#refuseClosed()
    if (request.isApart === true) return this.track(new Call(this.context, request, { timeoutMs, signal, only }))
    if (!this.#turns.mustWait) return this.#runNow(request, { timeoutMs, signal, only })
    return this.#turns.wait({ name: request.name, timeoutMs, signal }, (madeAtMs) => {
      const leftMs = Math.max(1, madeAtMs + timeoutMs - this.context.clock.now())
      return this.#runNow(request, { timeoutMs: leftMs, signal, only })
    })
  }

  async #runNow<T>(request: HttpRequest<T>, settings: CallSettings): Promise<T> {
    this.#running++
    try {
      return await this.track(new Call(this.context, request, settings))
    } finally {
      this.#running--
      this.ended()
    }
  }

  /** Runs a request that does not count towards `inflightMax`. */
  async track<T>(call: Call<T>): Promise<T> {
    this.#calls.add(call)
    try {
      return await call.run()
    } finally {
      this.#calls.delete(call)
    }
  }

  /** Reads the current value of a key, batched with the other reads in this turn of the event loop. */
  get(key: Key, options: GetOptions): Promise<GetResult | undefined> {
    this.#refuseClosed()
    if (!this.#turns.mustWait) return this.#reads.read(key, options, this.context.lastRevision())
    const { timeoutMs = this.timeoutMs, signal } = options
    return this.#turns.wait({ name: 'get', timeoutMs, signal }, (madeAtMs) =>
      this.#reads.read(key, options, this.context.lastRevision(), madeAtMs),
    )
  }

  /** Runs a request that modifies keys, adding the client's name and the note. */
  async runWrite<T>(
    request: HttpRequest<T>,
    options: CallOptions & { readonly note?: string | undefined },
  ): Promise<T> {
    if (this.remarks.isSilent(options.note)) return this.run(request, options)
    const { timeoutMs, signal, note } = options
    const asked = await this.remarks.of({ name: request.name, timeoutMs, signal, note })
    const query = asked.remark === undefined ? [] : remarkQuery(asked.remark)
    return this.run({ ...request, query: [...request.query, ...query] }, { timeoutMs: asked.timeoutMs, signal })
  }

  /** Executes a command, exactly once if it uses a session. Throws if the store rejects it. */
  async write(command: ClientCommand, options: WriteOptions): Promise<Answer> {
    if (this.remarks.isSilent(options.note) || !changesKeys(command)) return this.#execute(command, options)
    const { remark, timeoutMs } = await this.remarks.of(options)
    return this.#execute(remark === undefined ? command : { ...command, remark }, { ...options, timeoutMs })
  }

  async #execute(command: ClientCommand, options: WriteOptions): Promise<Answer> {
    const { name, isRepeatable = false } = options
    if (this.sessions === undefined || isRepeatable) {
      const kind = isRepeatable ? 'repeatable' : 'write'
      return this.answer(name, await this.writeAlone(command, { ...options, kind }))
    }
    const madeAtMs = this.context.clock.now()
    const written = await this.writeNumbered(command, options)
    return this.answer(name, isTooLarge(written) ? await writeInHalves(this, command, options, madeAtMs) : written)
  }

  /** Executes a command in a separate request, without a session. */
  async writeAlone(command: ClientCommand, options: WriteOptions & { readonly kind: RequestKind }): Promise<Written> {
    const attempts = { count: 0 }
    return {
      result: await this.run(commandRequest(command, { ...options, attempts }), options),
      attempts: attempts.count,
    }
  }

  /**
   * Executes a command in the client's session. Not `async`, because every extra promise measurably slows small writes.
   */
  writeNumbered(command: ClientCommand, options: WriteOptions): Promise<Written> {
    return isCoordination(command) ? this.#writeCoordination(command, options) : this.#writeInSession(command, options)
  }

  /**
   * Other clients may have used up the store's sessions. A lock holder must still be able to write, so the command is
   * then sent without a session: it is applied at most once, and its outcome is `unknown` if the response is lost.
   */
  async #writeCoordination(command: ClientCommand, options: WriteOptions): Promise<Written> {
    const { clock } = this.context
    const deadlineMs = clock.now() + (options.timeoutMs ?? this.timeoutMs)
    const written = await this.#writeInSession(command, options)
    if (written.result.kind !== 'refused' || written.result.reason !== 'too-many-sessions') return written
    const timeoutMs = Math.max(1, Math.floor(deadlineMs - clock.now()))
    return this.writeAlone(command, { ...options, timeoutMs, kind: 'write' })
  }

  #writeInSession(command: ClientCommand, options: WriteOptions): Promise<Written> {
    this.#refuseClosed()
    const sessions = present(this.sessions, 'the session writer of a client with sessions')
    if (!this.#turns.mustWait) return sessions.write(command, options)
    const { name, timeoutMs = this.timeoutMs, signal } = options
    return this.#turns.wait({ name, timeoutMs, signal }, (madeAtMs) => sessions.write(command, options, madeAtMs))
  }

  /**
   * Unwraps the result of a write, or throws if the store rejected it. Call it from an `async` method so that the stack
   * trace includes the application's frames.
   */
  answer(name: string, { result, attempts }: Written): Answer {
    const first = result.kind === 'replayed' ? result.result : result
    this.context.onRevision(first.revision)
    if (first.kind === 'replayed') throw wrongResult(name, first)
    if (first.kind === 'precondition-failed') throw preconditionError(name, first.currentRevision, attempts)
    if (first.kind === 'refused') throw refusalError(name, first.reason, attempts)
    return first
  }

  /** Registers a resource to be closed with the client. Returns a function that unregisters it. */
  accompany(companion: Closable): () => void {
    this.#refuseClosed()
    if (this.#companions.size >= COMPANIONS_MAX) {
      const message = `this client has reached its limit of ${COMPANIONS_MAX} watches, leases and locks; close some, or use another client`
      throw new ClientError('OVERLOADED', message, { outcome: 'not-applied', retryable: false })
    }
    this.#companions.add(companion)
    return () => this.#companions.delete(companion)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.discovery?.close()
    for (const companion of this.#companions) companion.close()
    this.#turns.end()
    this.sessions?.end()
    this.#reads.end()
    for (const call of this.#calls.values()) call.close()
    await this.sessions?.leave()
    await this.context.transport.close()
  }

  #endpoint(text: string): Endpoint {
    const url = endpointUrl(text)
    const endpoint = this.context.endpoints.all.find((candidate) => candidate.url === url)
    if (endpoint === undefined) throw refusal('BAD_PARAMETER', `${text} is not an endpoint of this client`)
    return endpoint
  }
}

/**
 * Combined limit on watches, observers, leases and lock waiters. Each needs its own connection or periodic keep-alives.
 */
const COMPANIONS_MAX = 1_000

/** Builds a batch request that contains a single command. */
function commandRequest(
  command: ClientCommand,
  options: WriteOptions & { readonly kind: RequestKind; readonly attempts: { count: number } },
): HttpRequest<CommandResult> {
  const { name, kind, attempts, isUrgent } = options
  checkCommand(command)
  const body = encodeBatchRequest([command])
  return batchRequest({
    name,
    kind,
    body: () => body,
    parse: (response) => {
      const answer = commandAnswers(response, 1)[0]!
      if (answer.kind === 'error') throw new FailedAnswer(failureOfAnswer(answer))
      attempts.count++
      return answer.result
    },
    onFailure: () => void attempts.count++,
    isApart: isUrgent,
  })
}

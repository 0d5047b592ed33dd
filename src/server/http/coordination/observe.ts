// Streams election events: every new leader and every proclaimed value. Events are not queued; a slow observer receives
// only the latest one.
import type { QuorateError } from '../../../api/errors.ts'
import { allowIdle, lagError, requiresLeader, staleStateError } from '../connections/streams.ts'
import type { LockQueueEntry, NodeFacade, NodeReadOptions } from '../../../node/facade.ts'
import { EVENT_STREAM, NDJSON, preferredType } from '../parsing/accept.ts'
import type { HttpContext } from '../context.ts'
import { isQuorateError } from '../responses/responder.ts'
import { createEventEncoders, type EventEncoder } from '../responses/event-encoder.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { leaderDocument } from './lock-json.ts'
import { problemOf } from '../responses/problems.ts'
import { nameOf } from '../parsing/target.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'

const ENCODERS = createEventEncoders()

/** `options` sets the consistency of the initial state. */
export function observeElection(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  options: NodeReadOptions,
): void {
  const error = lagError(context.responder.node.nodeInfo(), request)
  if (error !== undefined) throw error
  new ElectionStream(context, request, reply).start(options)
}

class ElectionStream {
  readonly #context: HttpContext
  readonly #request: HttpRequest
  readonly #reply: HttpReply
  readonly #text: EventEncoder
  readonly #node: NodeFacade
  /** Encodes the event to send when the socket becomes writable. */
  #latest: (() => string) | undefined
  #isBlocked = false
  #isOver = false
  #observation: { cancel(): void } | undefined
  #alive: { cancel(): void } | undefined
  #leave = (): void => {}

  constructor(context: HttpContext, request: HttpRequest, reply: HttpReply) {
    this.#context = context
    this.#request = request
    this.#node = context.responder.nodeFor(request)
    this.#reply = reply
    this.#text = ENCODERS[preferredType(request.headers.accept, [EVENT_STREAM, NDJSON]) ?? EVENT_STREAM]
  }

  /** Starts with a read barrier, so that an observer that switches nodes never sees an older state than before. */
  start(options: NodeReadOptions): void {
    const { responder, streams } = this.#context
    const handlers = { onGone: () => this.#stop(), onDrain: () => this.#end() }
    const registration = streams.register(this.#request, handlers, this.#node.client())
    this.#leave = () => {
      this.#alive?.cancel()
      registration.leave()
    }
    allowIdle(this.#reply)
    this.#keepAlive()
    this.#node.inspect(
      options,
      () => undefined,
      (outcome) => {
        if (!this.#isOver) responder.guarded(this.#request, this.#reply, () => this.#observe(outcome))
      },
    )
  }

  /** Periodic events keep proxies from closing an idle stream, and detect dead clients. */
  #keepAlive(): void {
    this.#alive = this.#context.after(HTTP_LIMITS.streamIdleMs, () => {
      this.#keepAlive()
      this.#context.responder.guarded(this.#request, this.#reply, () => this.#sendProgress())
    })
  }

  #observe(outcome: object): void {
    try {
      if (isQuorateError(outcome)) throw outcome
      const name = nameOf(this.#request.target)
      this.#observation = this.#node.observe(
        'election',
        name,
        (holder, revision) => this.#onLeader(holder, revision),
        (error) => this.#fail(error),
      )
    } catch (error) {
      this.#stop()
      throw error
    }
  }

  #onLeader(holder: LockQueueEntry | undefined, revision: number): void {
    if (!this.#reply.headersSent) this.#begin()
    this.#latest = () => this.#text.event('leader', JSON.stringify({ leader: leaderDocument(holder), revision }))
    this.#flush()
  }

  #sendProgress(): void {
    if (!this.#reply.headersSent) return
    const info = this.#context.responder.node.nodeInfo()
    const error = staleStateError(info, this.#request)
    if (error === undefined)
      this.#latest ??= () => this.#text.event('progress', JSON.stringify({ revision: info.revision }))
    else if (requiresLeader(this.#request)) return this.#fail(error)
    this.#flush()
  }

  #begin(): void {
    this.#context.responder.beginEvents(this.#reply, this.#text.type, this.#context.streams.reconnectHeaders)
  }

  #flush(): void {
    if (this.#isBlocked || this.#latest === undefined) return
    const next = this.#latest()
    this.#latest = undefined
    if (this.#reply.write(next)) return
    this.#isBlocked = true
    this.#reply.once('drain', () => {
      this.#isBlocked = false
      this.#flush()
    })
  }

  #fail(error: QuorateError): void {
    this.#end(this.#text.event('problem', problemOf(error, true).body))
  }

  #end(text = ''): void {
    this.#stop()
    if (!this.#reply.headersSent) this.#begin()
    this.#reply.end(text)
  }

  #stop(): void {
    this.#isOver = true
    this.#leave()
    this.#observation?.cancel()
  }
}

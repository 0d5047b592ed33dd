// Streams election events: every new leader and every proclaimed value. Events are not queued; a slow observer receives
// only the latest one.
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { LockPlace, NodeFacade, ReadOptions } from '../../node/facade.ts'
import { EVENT_STREAM, NDJSON, preferredType } from '../parsing/accept.ts'
import type { HttpContext } from '../context.ts'
import { isRefusal } from '../answers/edge.ts'
import { eventTexts } from '../answers/event-text.ts'
import type { EventText } from '../answers/event-text.ts'
import { HTTP_LIMITS } from '../limits.ts'
import { leaderDocument } from './locks.ts'
import { problemOf } from '../answers/problems.ts'
import { nameOf } from '../parsing/target.ts'

const TEXTS = eventTexts()

/** `options` sets the consistency of the initial state. */
export function observeElection(
  context: HttpContext,
  request: FastifyRequest,
  reply: FastifyReply,
  options: ReadOptions,
): void {
  new ElectionStream(context, request, reply).start(options)
}

class ElectionStream {
  readonly #context: HttpContext
  readonly #request: FastifyRequest
  readonly #reply: FastifyReply
  readonly #text: EventText
  readonly #node: NodeFacade
  /** Encodes the event to send when the socket becomes writable. */
  #latest: (() => string) | undefined
  #isBlocked = false
  #isOver = false
  #observation: { cancel(): void } | undefined
  #alive: { cancel(): void } | undefined
  #leave = (): void => {}

  constructor(context: HttpContext, request: FastifyRequest, reply: FastifyReply) {
    this.#context = context
    this.#request = request
    this.#node = context.edge.nodeFor(request)
    this.#reply = reply
    this.#text = TEXTS[preferredType(request.raw.headers.accept, [EVENT_STREAM, NDJSON]) ?? EVENT_STREAM]
  }

  /** Starts with a read barrier, so that an observer that switches nodes never sees an older state than before. */
  start(options: ReadOptions): void {
    const { edge, streams } = this.#context
    const registration = streams.register(this.#request, { onGone: () => this.#stop(), onDrain: () => this.#end() })
    this.#leave = () => {
      this.#alive?.cancel()
      registration.leave()
    }
    this.#keepAlive()
    this.#node.inspect(
      options,
      () => undefined,
      (outcome) => {
        if (!this.#isOver) edge.guarded(this.#request, this.#reply, () => this.#observe(outcome))
      },
    )
  }

  /** Periodic events keep proxies from closing an idle stream, and detect dead clients. */
  #keepAlive(): void {
    this.#alive = this.#context.after(HTTP_LIMITS.streamIdleMs, () => {
      this.#keepAlive()
      this.#remind()
    })
  }

  #observe(outcome: object): void {
    try {
      if (isRefusal(outcome)) throw outcome
      const name = nameOf(this.#request.originalUrl)
      this.#observation = this.#node.observe(
        'election',
        name,
        (holder, revision) => this.#tell(holder, revision),
        (error) => this.#end(this.#text.event('problem', problemOf(error, true).body)),
      )
    } catch (error) {
      this.#stop()
      throw error
    }
  }

  #tell(holder: LockPlace | undefined, revision: number): void {
    if (!this.#reply.raw.headersSent) this.#begin()
    this.#latest = () => this.#text.event('leader', JSON.stringify({ leader: leaderDocument(holder), revision }))
    this.#flow()
  }

  #remind(): void {
    const { edge } = this.#context
    if (this.#reply.raw.headersSent)
      this.#latest ??= () => this.#text.event('progress', JSON.stringify({ revision: edge.node.vitals().revision }))
    this.#flow()
  }

  #begin(): void {
    this.#context.edge.beginEvents(this.#reply, this.#text.type)
  }

  #flow(): void {
    const response = this.#reply.raw
    if (this.#isBlocked || this.#latest === undefined) return
    const next = this.#latest()
    this.#latest = undefined
    if (response.write(next)) return
    this.#isBlocked = true
    response.once('drain', () => {
      this.#isBlocked = false
      this.#flow()
    })
  }

  #end(text = ''): void {
    this.#stop()
    if (!this.#reply.raw.headersSent) this.#begin()
    this.#reply.raw.end(text)
  }

  #stop(): void {
    this.#isOver = true
    this.#leave()
    this.#observation?.cancel()
  }
}

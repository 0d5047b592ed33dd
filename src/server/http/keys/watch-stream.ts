// Sends a watch as an event stream. It encodes the events, pauses the watch while the socket is full, and ends the
// stream with the position from which the client can resume.
import { Socket } from 'node:net'
import { QuorateError } from '../../../api/errors.ts'
import type { KeyEntry } from '../../../api/command-results.ts'
import { SLICE_BYTES } from '../../budget/limits.ts'
import type { Reservation } from '../../budget/memory-budget.ts'
import { drained, writePieces } from '../../budget/output.ts'
import type { NodeWatchEvent, WatchHandle, WatchHead, NodeWatchRequest, WatchSink } from '../../../node/facade.ts'
import { allowIdle, lagError, requiresLeader, staleStateError } from '../connections/streams.ts'
import type { HttpContext } from '../context.ts'
import { type EncodedEvents, type EventEncoder, LazyEvents } from '../responses/event-encoder.ts'
import { problemOf } from '../responses/problems.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'
import { corkForTick, writeShared } from './watch-output.ts'

export class WatchStream implements WatchSink {
  readonly #context: HttpContext
  readonly #request: HttpRequest
  readonly #reply: HttpReply
  readonly #text: EventEncoder
  readonly #memory: Reservation
  #handle: WatchHandle | undefined
  /** Set while large events are being written in chunks. The end of the stream must wait for it. */
  #writing: Promise<void> | undefined
  /** Whether the headers have been sent. Until then, an error is sent as a problem document. */
  #hasBegun = false
  #isOver = false
  /** True while the initial entries are being sent. If the stream ends now, the client must start over. */
  #isSyncing = false
  /** True between the parts of a revision, where a client could mistake an id for the end of that revision. */
  #isWithinRevision = false
  /** All events up to this revision have been written. Undefined if unknown. */
  #through: number | undefined
  #wantsHeartbeat = false
  /** The identity of the store that the client has received. */
  #store: string | undefined
  #leave = (): void => {}

  constructor(context: HttpContext, request: HttpRequest, reply: HttpReply, text: EventEncoder) {
    this.#context = context
    this.#request = request
    this.#reply = reply
    this.#text = text
    this.#memory = context.responder.memory.of(reply)
  }

  start(watch: NodeWatchRequest): void {
    if (this.#endIfLagging()) return
    this.#isSyncing = watch.wantsInitial
    this.#wantsHeartbeat = watch.wantsHeartbeat === true
    const { responder, streams } = this.#context
    const handlers = { onGone: () => this.#stop(), onDrain: () => this.#end(this.#resumeMark()) }
    const registration = streams.register(this.#request, handlers, responder.nodeFor(this.#request).client())
    this.#leave = () => registration.leave()
    allowIdle(this.#reply)
    this.#handle = responder.valuesFor(this.#reply).watch(watch, this)
    if (this.#isOver) this.#handle.cancel()
  }

  onInitial(items: readonly KeyEntry[]): boolean {
    return this.#write(this.#text.initial(items))
  }

  onSync(revision: number): boolean {
    this.#isSyncing = false
    this.#through = revision
    return this.#write(this.#text.event('sync', `{"revision":${revision}}`, revision))
  }

  onEvents(revision: number, events: readonly NodeWatchEvent[], isPartial = false): boolean {
    if (events.length === 0) return true
    // Without heartbeats, a busy watch has no progress event at which it could end.
    if (!this.#wantsHeartbeat && !this.#isWithinRevision && this.#endIfLagging()) return false
    this.#isWithinRevision = isPartial
    this.#through = isPartial ? revision - 1 : revision
    return this.#write(isPartial ? this.#text.part(events) : this.#text.revision(revision, events))
  }

  onProgress(revision: number, head?: WatchHead): boolean {
    if (this.#isSyncing) return this.#write('')
    this.#through = revision
    const info = this.#context.responder.node.nodeInfo()
    const error = staleStateError(info, this.#request)
    if (error === undefined) {
      const heartbeat = this.#wantsHeartbeat && head !== undefined ? this.#heartbeat(head.atMs, info.store) : ''
      return this.#write(this.#progress(revision, head?.revision ?? revision, heartbeat))
    }
    // Silence makes the other clients move to another node.
    if (requiresLeader(this.#request)) this.onFailure(error)
    return this.#write('')
  }

  onCompacted(compactRevision: number): void {
    if (this.#hasBegun) this.#end(this.#text.event('compacted', JSON.stringify({ compactRevision })))
    else {
      const detail = 'The first events of this watch have been compacted; read the range and watch from its revision.'
      this.#reject(new QuorateError('COMPACTED', detail, { details: { compactRevision } }))
    }
  }

  onLagging(revision: number): void {
    this.#end(this.#text.event('lagging', JSON.stringify({ revision })))
  }

  onFailure(error: QuorateError): void {
    if (!this.#hasBegun) this.#reject(error)
    else if (error.code === 'SHUTTING_DOWN') this.#end(this.#resumeMark())
    else this.#end(this.#text.event('problem', problemOf(error, true).body))
  }

  #endIfLagging(): boolean {
    const error = requiresLeader(this.#request) && lagError(this.#context.responder.node.nodeInfo(), this.#request)
    if (error) this.onFailure(error)
    return this.#isOver
  }

  /** Returns a progress event with the resume position, or an empty string if there is none. */
  #resumeMark(): string {
    if (this.#through === undefined || !this.#hasBegun || this.#isWithinRevision) return ''
    const through = Math.max(this.#through, this.#handle?.reached?.() ?? 0)
    return this.#progress(through, this.#context.responder.node.nodeInfo().revision)
  }

  /**
   * The id is the position to resume from. `revision` differs from it only if the watch starts in the future, and
   * `head` is present only if the watch is behind.
   */
  #progress(through: number, head: number, members = ''): string {
    const revisions = through < head ? `"revision":${through},"head":${head}` : `"revision":${head}`
    return this.#text.event('progress', `{${revisions}${members}}`, this.#isWithinRevision ? undefined : through)
  }

  /** Returns additional members of a progress event. A new store chooses its ID only after it has begun to serve. */
  #heartbeat(atMs: number, store: string | undefined): string {
    const isNews = this.#hasBegun && store !== this.#store
    this.#store = store
    return `,"clockMs":${Math.round(atMs)}${isNews ? `,"store":${JSON.stringify(store)}` : ''}`
  }

  #write(text: string | EncodedEvents): boolean {
    if (this.#isOver) return false
    this.#begin()
    const isLazy = text instanceof LazyEvents
    const isLarge = isLazy || text.length > SLICE_BYTES
    if (text.length === 0 || (!isLarge && writeShared(this.#reply, text))) return true
    const release = typeof text === 'string' ? undefined : this.#memory.share(sourceOf(text), text.length)
    const sent = isLarge
      ? writePieces(this.#memory, this.#reply, isLazy ? text.pieces : [text])
      : drained(this.#memory, this.#reply)
    const resumeWhenSent = async (): Promise<void> => {
      await sent
      this.#writing = undefined
      release?.()
      if (!this.#isOver) this.#handle?.resume()
    }
    const writing = resumeWhenSent().catch((error: unknown) =>
      this.#context.responder.fail(this.#request, this.#reply, error),
    )
    if (isLarge) this.#writing = writing
    return false
  }

  #begin(): void {
    if (this.#hasBegun) return
    this.#hasBegun = true
    // The headers and the first event share a packet.
    if (this.#request.connection instanceof Socket) corkForTick(this.#request.connection)
    this.#context.responder.beginEvents(this.#reply, this.#text.type, this.#context.streams.reconnectHeaders)
  }

  #reject(error: QuorateError): void {
    if (this.#isOver) return
    this.#stop()
    this.#context.responder.fail(this.#request, this.#reply, error)
  }

  /** Ends the stream with `text`. */
  #end(text: string): void {
    if (this.#isOver) return
    this.#begin()
    this.#stop()
    const end = (): void => this.#context.responder.end(this.#reply, text)
    if (this.#writing === undefined) end()
    else this.#writing.then(end).catch((error: unknown) => this.#context.responder.report(error))
  }

  #stop(): void {
    this.#isOver = true
    this.#leave()
    this.#handle?.cancel()
  }
}

const sourceOf = (text: EncodedEvents): object => (text instanceof LazyEvents ? text.source : text)

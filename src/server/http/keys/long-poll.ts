// Long polling: a GET that waits for its key to change. It reads the key, then watches it until it changes, the wait
// expires or the client disconnects.
import { QuorateError } from '../../../api/errors.ts'
import { rangeOfKey } from '../../../api/ranges.ts'
import type { KeyString } from '../../../lib/bytes.ts'
import type { NodeReadResult, NodeReadOptions, WatchHandle } from '../../../node/facade.ts'
import type { HttpContext } from '../context.ts'
import { sendReadResult, readKey } from './key-responses.ts'
import { allowIdle } from '../connections/streams.ts'
import type { HttpReply, HttpRequest } from '../exchange.ts'
import { hasOnlyOtherTags } from '../parsing/conditions.ts'

export interface LongPollOptions {
  readonly waitMs: number
  /** Only changes after this revision count. Defaults to the revision of the initial read. */
  readonly after: number | undefined
  readonly options: NodeReadOptions
}

export function waitForChange(
  context: HttpContext,
  request: HttpRequest,
  reply: HttpReply,
  key: KeyString,
  wait: LongPollOptions,
): void {
  const { responder } = context
  readKey(responder, reply, key, wait.options, (found) => {
    const after = wait.after ?? found.revision
    const isChanged = (modRevision: number): boolean =>
      wait.after === undefined ? hasOnlyOtherTags(request.headers, modRevision) : modRevision > after
    if (found.entry !== undefined && isChanged(found.entry.modRevision))
      return sendReadResult(responder, request, reply, found, true)
    responder.memory.release(reply)
    new LongPoll(context, request, reply, wait).start(key, after, found)
  })
}

class LongPoll {
  readonly #context: HttpContext
  readonly #request: HttpRequest
  readonly #reply: HttpReply
  readonly #wait: LongPollOptions
  /** The key is known to be unchanged between `after` and this revision. */
  #through = 0
  #handle: WatchHandle | undefined
  #isOver = false
  #leave = (): void => {}

  constructor(context: HttpContext, request: HttpRequest, reply: HttpReply, wait: LongPollOptions) {
    this.#context = context
    this.#request = request
    this.#reply = reply
    this.#wait = wait
  }

  /**
   * Starts watching the key. If the key exists, it is known to be unchanged up to the revision of the read. If it is
   * missing, it may have been deleted after revision `after`, so the watch starts there.
   */
  start(key: KeyString, after: number, { entry, revision, stalenessMs }: NodeReadResult): void {
    const { responder, streams, after: afterDelay } = this.#context
    const { waitMs, options } = this.#wait
    const from = (entry === undefined ? after : Math.max(after, revision)) + 1
    this.#through = entry === undefined ? Math.min(after, revision) : revision
    const handlers = { onGone: () => this.#stop(), onDrain: () => this.#respondUnchanged() }
    const registration = streams.register(this.#request, handlers, responder.nodeFor(this.#request).client())
    const timer = afterDelay(waitMs, () => this.#respondUnchanged())
    this.#leave = () => {
      timer.cancel()
      registration.leave()
    }
    allowIdle(this.#reply, waitMs)
    const watch = {
      range: rangeOfKey(key),
      fromRevision: from,
      wantsInitial: false,
      wantsPrevious: false,
      only: undefined,
      timeoutMs: options.timeoutMs,
    }
    this.#handle = responder.valuesFor(this.#reply).watch(watch, {
      onInitial: () => true,
      onSync: () => true,
      onEvents: (changed, events) => {
        const last = events.at(-1)
        if (last === undefined) return true
        // An event up to the read only proves that the key has changed. The read found it missing after that.
        const current = changed > revision && last.kind === 'put' ? last.entry : undefined
        const found = { entry: current, revision: Math.max(changed, revision), stalenessMs }
        const send = (result: NodeReadResult): void =>
          sendReadResult(responder, this.#request, this.#reply, result, true)
        // An event has no TTL, and its key may have expired while the event was waiting.
        const reread = { ...options, consistency: 'stale', maxStaleMs: undefined } as const
        const hasLease = current !== undefined && current.lease !== ''
        this.#respond(() => (hasLease ? readKey(responder, this.#reply, key, reread, send) : send(found)))
        return false
      },
      onProgress: (progress) => {
        this.#through = Math.max(this.#through, progress)
        return true
      },
      onCompacted: (compactRevision) => {
        const detail = `The history after revision ${after} has been compacted, so it is unknown whether the key has changed; read it again.`
        this.#fail(new QuorateError('COMPACTED', detail, { details: { compactRevision } }))
      },
      // This should not happen, because a long poll needs only one event.
      onLagging: () => this.#respondUnchanged(),
      onFailure: (error) => this.#fail(error),
    })
    if (this.#isOver) this.#handle.cancel()
  }

  #respondUnchanged(): void {
    const { responder } = this.#context
    // A poll that is still searching the history reports how far it got, so that the next one continues there.
    const through = Math.max(this.#through, this.#handle?.reached?.() ?? 0)
    this.#respond(() => {
      const headers = responder.head(through)
      headers.push('Cache-Control', 'no-store')
      responder.finish(this.#reply, 204, headers, undefined)
    })
  }

  #fail(error: QuorateError): void {
    this.#respond(() => {
      throw error
    })
  }

  #respond(respond: () => void): void {
    if (this.#isOver) return
    this.#stop()
    this.#context.responder.guarded(this.#request, this.#reply, respond)
  }

  #stop(): void {
    this.#isOver = true
    this.#leave()
    this.#handle?.cancel()
  }
}

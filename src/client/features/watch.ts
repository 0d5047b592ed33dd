// Delivers every change to a range exactly once and in order, across node failures. A new connection resumes at the
// first revision that was not fully delivered, and skips the events already delivered from it. This works because all
// nodes send the events of a revision in the same order.
import { isObject } from '../../lib/objects.ts'
import type { JsonObject } from '../../lib/objects.ts'
import { rangeOfKey } from '../../api/ranges.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import { ClientError, isRetryableClientCode, argumentError } from '../values/client-error.ts'
import { rangeOf } from '../values/commands.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../values/entry.ts'
import { entryOfJson, isCount, keyOfJson } from '../values/json.ts'
import { keyString, keyText } from '../values/keys.ts'
import type { Key } from '../values/keys.ts'
import { keyParameter, listEntries, rangeQuery } from './listing.ts'
import { ALLOWED, checkOptions } from '../values/option-checks.ts'
import type { RangeOptions } from '../values/options.ts'
import { isErrorCode } from '../network/retry-policy.ts'
import { streamDocuments } from '../network/streams.ts'

export interface WatchOptions extends RangeOptions {
  /** Watches a single key. Cannot be combined with a range. */
  readonly key?: Key | undefined
  /**
   * The first revision to deliver. Default: the next change. The watch fails with COMPACTED if the revision has been
   * compacted.
   */
  readonly revision?: number | undefined
  /**
   * Starts with a `put` event for each existing entry, followed by one `sync` event. Cannot be combined with
   * `revision`.
   */
  readonly initial?: boolean | undefined
  /** Adds the replaced or deleted entry to each event, as `previous`. */
  readonly prev?: boolean | undefined
  /**
   * Timeout for the first connection in milliseconds. Reconnection has no timeout. Default: the client's `timeoutMs`.
   */
  readonly timeoutMs?: number | undefined
  /** Aborts the watch. The `for await` loop then throws ABORTED. */
  readonly signal?: AbortSignal | undefined
}

export type WatchEvent =
  | {
      readonly kind: 'put'
      readonly key: Key
      /** The key as a string. Invalid UTF-8 appears as U+FFFD, so use `key` instead in further calls. */
      readonly keyText: string
      /** Store revision of the change. All changes in a transaction share one revision. */
      readonly revision: number
      readonly entry: Entry
      readonly previous: Entry | undefined
    }
  | {
      readonly kind: 'delete'
      readonly key: Key
      /** The key as a string. Invalid UTF-8 appears as U+FFFD, so use `key` instead in further calls. */
      readonly keyText: string
      readonly revision: number
      readonly previous: Entry | undefined
    }
  /** With `initial`, marks the end of the existing entries as of this revision. All later events are changes. */
  | { readonly kind: 'sync'; readonly revision: number }

/** A watch. Consume it with a single `for await` loop. Leaving the loop closes the watch. */
export class Watcher implements AsyncIterableIterator<WatchEvent> {
  readonly #core: ClientCore
  readonly #options: WatchOptions
  readonly #isBackground: boolean
  readonly #controller = new AbortController()
  readonly #events: AsyncGenerator<WatchEvent, void>
  readonly #unregister: () => void
  /**
   * The first event is requested in the constructor, so that a watch starts when it is created rather than when it is
   * first read.
   */
  #first: Promise<IteratorResult<WatchEvent, void>> | undefined
  #end: 'aborted' | 'client closed' | 'closed' | undefined
  /** The revision at which the next connection resumes. Undefined means the current revision. */
  #next: number | undefined
  /** Number of events already delivered from revision `#next`. */
  #delivered = 0
  #isLooped = false

  /** With `isBackground`, the watch does not keep the process alive after the initial listing. */
  constructor(core: ClientCore, options: WatchOptions, { isBackground = false } = {}) {
    checkOptions(options, ALLOWED.watch)
    const { key, revision, initial, signal } = options
    const range = rangeOf(options)
    if (key !== undefined && (range.from !== '' || range.to !== undefined))
      throw argumentError('BAD_PARAMETER', 'a watch takes either key or a range (prefix, from, to), not both')
    if (key !== undefined) keyString(key)
    if (initial === true && revision !== undefined)
      throw argumentError('BAD_PARAMETER', 'a watch takes either initial or revision, not both')
    this.#core = core
    this.#options = options
    this.#isBackground = isBackground
    this.#next = revision
    const unregister = core.register({ close: () => this.#finish('client closed') })
    const { abortListeners } = core.context
    const unlisten = signal && abortListeners.add(signal, () => this.#finish('aborted'))
    this.#unregister = () => {
      unregister()
      unlisten?.()
    }
    if (signal?.aborted === true) this.#finish('aborted')
    this.#events = this.#run()
    this.#first = this.#events.next()
    // The consumer receives the error from `next`. This handler prevents an unhandled rejection until then.
    this.#first.catch(() => {})
  }

  /**
   * All changes up to this revision have been delivered. To resume in another watch, start at the next revision.
   * Undefined until the first event or progress message.
   */
  get revision(): number | undefined {
    return this.#next === undefined ? undefined : this.#next - 1
  }

  /** Closing the client ends the loop without an error. */
  [Symbol.asyncIterator](): this {
    this.#isLooped = true
    return this
  }

  /** Yields the same events as the watcher itself, but throws CLOSED when the client is closed. */
  get untilClosed(): AsyncIterable<WatchEvent> {
    return { [Symbol.asyncIterator]: () => this }
  }

  next(): Promise<IteratorResult<WatchEvent, void>> {
    const first = this.#first
    this.#first = undefined
    return first ?? this.#events.next()
  }

  async return(): Promise<IteratorResult<WatchEvent, void>> {
    this.close()
    return this.#events.return()
  }

  /** Closes the watch. The `for await` loop ends normally. */
  close(): void {
    this.#finish('closed')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }

  #finish(why: 'aborted' | 'client closed' | 'closed'): void {
    this.#end ??= why
    this.#controller.abort()
  }

  async *#run(): AsyncGenerator<WatchEvent, void> {
    try {
      if (this.#options.initial === true) yield* this.#initial()
      yield* this.#changes()
    } finally {
      this.#unregister()
    }
    const reason: unknown = this.#options.signal?.reason
    const facts = { outcome: 'not-applied', retryable: false } as const
    if (this.#end === 'aborted')
      throw new ClientError('ABORTED', 'watch was cancelled: its signal was aborted', { ...facts, cause: reason })
    if (this.#end === 'client closed' && !this.#isLooped)
      throw new ClientError('CLOSED', 'watch was cancelled: the client was closed', facts)
  }

  /** Lists the range at one revision. Any node can serve the next page, so no entry is delivered twice. */
  async *#initial(): AsyncGenerator<WatchEvent, void> {
    const { key, prefix, from, to, timeoutMs } = this.#options
    const { signal } = this.#controller
    const bounds = key === undefined ? { prefix, from, to } : boundsOfKey(key)
    let listed = 0
    try {
      for await (const entry of listEntries(
        this.#core,
        { ...bounds, timeoutMs, signal },
        (revision) => (listed = revision),
      ))
        yield {
          kind: 'put',
          key: key ?? entry.key,
          keyText: entry.keyText,
          revision: entry.revision,
          entry,
          previous: undefined,
        }
    } catch (error) {
      if (this.#end === undefined) throw error
      return
    }
    this.#next = listed + 1
    yield { kind: 'sync', revision: listed }
  }

  async *#changes(): AsyncGenerator<WatchEvent, void> {
    const timeoutMs = this.#options.timeoutMs ?? this.#core.timeoutMs
    const { signal } = this.#controller
    const isBackground = this.#isBackground
    const request = { name: 'watch', path: '/v1/watch', query: () => this.#query(), signal, timeoutMs, isBackground }
    /** The revision of this connection's last event, and the number of events received for that revision. */
    let at = { revision: -1, count: 0 }
    for await (const document of streamDocuments(this.#core, request)) {
      const { event, revision } = document
      if (event === 'connected') at = { revision: -1, count: 0 }
      else if (event === 'progress' || event === 'sync') this.#completeThrough(requireRevision(revision))
      else if (event === 'put' || event === 'delete') {
        const number = requireRevision(revision)
        at = number === at.revision ? { revision: number, count: at.count + 1 } : { revision: number, count: 1 }
        if (!this.#isNew(at)) continue
        const change = changeOf(document, event, number, this.#options.key)
        // Advance before yielding, because a consumer that leaves the loop has still received this event.
        this.#advance(at, document['id'] === number)
        yield change
      } else if (event === 'compacted' || (event === 'problem' && document['code'] !== 'UNAUTHENTICATED'))
        throw endOf(document)
      // After `lagging` or an expired token, the node closes the stream and the watch reconnects, possibly with a new
      // token. Unknown events are ignored.
    }
  }

  #query(): readonly string[] {
    const { key, prev } = this.#options
    const query = key === undefined ? rangeQuery(this.#options) : [keyParameter('key', key)]
    if (this.#next !== undefined) query.push(`revision=${this.#next}`)
    if (prev === true) query.push('prev')
    return query
  }

  #isNew({ revision, count }: { revision: number; count: number }): boolean {
    if (this.#next === undefined || revision > this.#next) return true
    return revision === this.#next && count > this.#delivered
  }

  #advance({ revision, count }: { revision: number; count: number }, isLast: boolean): void {
    this.#next = isLast ? revision + 1 : revision
    this.#delivered = isLast ? 0 : count
  }

  /** Records that all events up to this revision have been delivered. */
  #completeThrough(revision: number): void {
    if (this.#next !== undefined && revision < this.#next) return
    this.#next = revision + 1
    this.#delivered = 0
  }
}

function boundsOfKey(key: Key): RangeOptions {
  const { from, to } = rangeOfKey(keyString(key))
  return { from: keyToBytes(from), to: keyToBytes(to!) }
}

function changeOf(
  document: JsonObject,
  event: 'put' | 'delete',
  revision: number,
  requestedKey: Key | undefined,
): WatchEvent {
  const key = requestedKey ?? keyOfJson(document)
  const previous = isObject(document['prev']) ? entryOfJson(document['prev'], key) : undefined
  if (key === undefined) throw unreadable('an event without a key')
  if (event === 'delete') return { kind: 'delete', key, keyText: keyText(key), revision, previous }
  const entry = entryOfJson(document, key)
  if (entry === undefined) throw unreadable('an event without an entry')
  return { kind: 'put', key, keyText: entry.keyText, revision, entry, previous }
}

function requireRevision(revision: unknown): number {
  if (isCount(revision)) return revision
  throw unreadable('an event without a revision')
}

const unreadable = (why: string): ClientError =>
  new ClientError('UNEXPECTED_ANSWER', `watch failed: the stream has ${why}`, {
    outcome: 'not-applied',
    retryable: isRetryableClientCode('UNEXPECTED_ANSWER'),
  })

/** Converts the final error line of a stream. */
function endOf(document: JsonObject): ClientError {
  const { event, code, detail, compactRevision } = document
  if (event === 'compacted') {
    const message =
      'watch failed: the requested revision has been compacted; list the range again, then watch from the next revision'
    const facts = { outcome: 'not-applied', retryable: false, status: 410 } as const
    return new ClientError('COMPACTED', message, { ...facts, details: { compactRevision } })
  }
  const known = typeof code === 'string' && isErrorCode(code) ? code : 'INTERNAL'
  return new ClientError(known, `watch failed: ${typeof detail === 'string' ? detail : known}`, {
    outcome: 'not-applied',
    retryable: document['retryable'] === true,
  })
}

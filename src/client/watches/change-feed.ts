// The cursor of a watch: lists a range at one revision, then reads every change after it exactly once and in order. A
// new connection resumes at the first revision that was not fully delivered, and skips the events already delivered
// from it. This works because all nodes send the events of a revision in the same order.
import { rangeOfKey } from '../../api/ranges.ts'
import { keyToBytes } from '../../lib/bytes.ts'
import { isObject, isCount, type JsonObject } from '../../lib/objects.ts'
import type { ClientCore } from '../core.ts'
import { readDocuments, streamEnded, timeoutParameter } from '../connection/attempts.ts'
import type { ClientRequest } from '../connection/requests.ts'
import { ResponseError } from '../connection/responses.ts'
import { CursorStore, storeReplaced, type ResponseHeaders } from '../connection/store-tracking.ts'
import { hasCode, type ErrorPolicy, type Supervisor } from '../connection/supervisor.ts'
import { ClientError } from '../errors/client-error.ts'
import type { Entry } from '../entries/entry.ts'
import { entryOfJson, keyOfJson } from '../entries/json.ts'
import { keyString, keyText, type Key } from '../entries/keys.ts'
import type { RangeOptions } from '../options/options.ts'
import { keyParameter, pageRequest, rangeQuery, type Page } from '../keys/listing.ts'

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

export interface FeedOptions extends RangeOptions {
  readonly key?: Key | undefined
  readonly revision?: number | undefined
  readonly initial?: boolean | undefined
  readonly prev?: boolean | undefined
  /** Entries have empty values. */
  readonly keysOnly?: boolean | undefined
  /** The stream does not keep the process alive. */
  readonly isBackground?: boolean | undefined
}

export class ChangeFeed {
  readonly #core: ClientCore
  readonly #supervisor: Supervisor
  readonly #options: FeedOptions
  /** The position in the initial listing. Undefined once it is complete, or if there is none. */
  #listing: { cursor?: string; revision?: number } | undefined
  /** The revision at which the next connection resumes. Undefined means the current revision. */
  #next: number | undefined
  /** Number of events already delivered from revision `#next`. */
  #delivered = 0
  #hasResponse = false
  readonly #store = new CursorStore()

  constructor(core: ClientCore, supervisor: Supervisor, options: FeedOptions) {
    this.#core = core
    this.#supervisor = supervisor
    this.#options = options
    this.#listing = options.initial === true ? {} : undefined
    this.#next = options.revision
  }

  /** All changes up to this revision have been delivered. Undefined until that is known. */
  get revision(): number | undefined {
    return this.#next === undefined ? undefined : this.#next - 1
  }

  /** Whether a node has returned a page or accepted the stream. */
  get hasResponse(): boolean {
    return this.#hasResponse
  }

  /** One attempt. It continues where the previous one failed, and ends only by throwing. */
  async *read(): AsyncGenerator<WatchEvent, never> {
    if (this.#listing !== undefined) yield* this.#list(this.#listing)
    const { key, prev, keysOnly, isBackground } = this.#options
    const query = key === undefined ? rangeQuery(this.#options) : [keyParameter('key', key)]
    if (this.#next !== undefined) query.push(`revision=${this.#next}`)
    if (prev === true) query.push('prev')
    query.push(timeoutParameter(this.#supervisor))
    const onHead = (head: ResponseHeaders): void => this.#onResponse(head)
    /** The revision of this connection's last event, and the number of events received for that revision. */
    let at = { revision: -1, count: 0 }
    for await (const document of readDocuments(this.#supervisor, { path: '/v1/watch', query, isBackground, onHead })) {
      const { event, revision } = document
      if (event === 'compacted') throw compacted(document)
      if (event === 'progress' || event === 'sync') {
        this.#completeThrough(requireRevision(revision))
        this.#supervisor.markLive()
      } else if (event === 'put' || event === 'delete') {
        const number = requireRevision(revision)
        at = number === at.revision ? { revision: number, count: at.count + 1 } : { revision: number, count: 1 }
        if (!this.#isNew(at)) continue
        const change = changeOf(
          keysOnly === true ? { ...document, value: '', value64: undefined } : document,
          event,
          number,
          key,
        )
        // Advance before yielding, because a consumer that leaves the loop has still received this event.
        this.#advance(at, document['id'] === number)
        this.#supervisor.markLive()
        yield change
      }
      // After `lagging`, the node closes the stream. Unknown events are ignored.
    }
    throw streamEnded()
  }

  /** Any node can serve the next page, so no entry is delivered twice. */
  async *#list(position: { cursor?: string | undefined; revision?: number }): AsyncGenerator<WatchEvent, void> {
    const { key, prefix, from, to, keysOnly } = this.#options
    const { timeoutMs, signal } = this.#supervisor
    const bounds = key === undefined ? { prefix, from, to } : boundsOfKey(key)
    do {
      const request = pageRequest({ ...bounds, keysOnly, cursor: position.cursor })
      const parse: ClientRequest<[Page, ResponseHeaders]>['parse'] = (response, attempt) => [
        request.parse(response, attempt),
        response,
      ]
      const [page, response] = await this.#core.run({ ...request, parse }, { timeoutMs, signal })
      this.#onResponse(response)
      position.revision ??= page.revision
      position.cursor = page.cursor
      for (const entry of page.entries) {
        const { keyText: text, revision } = entry
        yield { kind: 'put', key: key ?? entry.key, keyText: text, revision, entry, previous: undefined }
      }
    } while (position.cursor !== undefined)
    this.#listing = undefined
    this.#next = position.revision + 1
    yield { kind: 'sync', revision: position.revision }
    this.#supervisor.markLive()
  }

  #onResponse(response: ResponseHeaders): void {
    if (this.#store.advance(response)) throw storeReplaced('watch')
    this.#hasResponse = true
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

/** Maintains something that is derived from the entries under a prefix. */
export interface Follower {
  /** Called before each listing. The listing replaces everything that earlier events have said. */
  restart(): void
  /**
   * `isComplete` is true if the events so far form the state at one revision, and false within the listing or within a
   * transaction. Return true to stop following.
   */
  apply(event: WatchEvent, isComplete: boolean): boolean | void | Promise<boolean | void>
}

/**
 * Lists a prefix and then follows its changes, until the follower stops or the object ends. After an outage, it resumes
 * the watch. After a compaction or any other error, it lists the prefix again.
 */
export function follow(
  core: ClientCore,
  supervisor: Supervisor,
  { policy, ...options }: Pick<FeedOptions, 'prefix' | 'keysOnly' | 'isBackground'> & { readonly policy: ErrorPolicy },
  follower: Follower,
): Promise<void> {
  let feed: ChangeFeed | undefined
  let isApplying = false
  const attempt = async (): Promise<void> => {
    if (feed === undefined) follower.restart()
    feed ??= new ChangeFeed(core, supervisor, { ...options, initial: true })
    isApplying = false
    for await (const event of feed.read()) {
      if (supervisor.signal.aborted) throw supervisor.cancellation()
      isApplying = true
      if ((await follower.apply(event, (feed.revision ?? -1) >= event.revision)) === true) return
      isApplying = false
    }
  }
  return supervisor.run(attempt, (failure) => {
    if (isApplying || !failure.isTransient) feed = undefined
    return hasCode(failure.error, 'COMPACTED') ? 'retry' : policy(failure)
  })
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

/** Not transient, because every node would send the same event. */
const unreadable = (why: string): ResponseError =>
  new ResponseError({
    kind: 'unknown-code',
    code: 'UNEXPECTED_ANSWER',
    outcome: 'not-applied',
    retryable: false,
    message: `the stream has ${why}`,
  })

const compacted = ({ compactRevision }: JsonObject): ClientError =>
  new ClientError(
    'COMPACTED',
    'watch failed: the requested revision has been compacted; list the range again, then watch from the next revision',
    { outcome: 'not-applied', retryable: false, status: 410, details: { compactRevision } },
  )

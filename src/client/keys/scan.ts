// Streams a whole range over one connection. The node pins one revision for the scan, so compaction does not affect it.
// If the connection breaks, the scan resumes at the same revision, provided that it has not been compacted.
import { keyToBytes } from '../../lib/bytes.ts'
import { CURRENT_HEADERS } from '../connection/requests.ts'
import { storeRevision } from '../connection/responses.ts'
import { ClientError, isRetryableClientCode } from '../errors/client-error.ts'
import { rangeOf } from '../options/commands.ts'
import type { ClientCore } from '../core.ts'
import type { Entry } from '../entries/entry.ts'
import { entryOfJson } from '../entries/json.ts'
import { keyString } from '../entries/keys.ts'
import { logRead } from '../sessions/attempt-log.ts'
import { keyParameter, rangeQuery } from './listing.ts'
import { ALLOWED, checkOptions } from '../options/option-checks.ts'
import type { ScanOptions } from '../options/options.ts'
import { checkScope } from '../options/scope-check.ts'
import { readDocuments } from '../connection/streams.ts'
import { CursorStore, storeReplaced } from '../connection/store-tracking.ts'
import { retryUntilTimeout, Supervisor } from '../connection/supervisor.ts'

/** A node sends no progress events in a listing, and may have to wait for its memory budget. */
const SILENCE_MS_MAX = 16_000

/** The entries of a range at one revision, in key byte order. Consume it with a single `for await` loop. */
export class Scan implements AsyncIterable<Entry> {
  readonly #core: ClientCore
  readonly #options: ScanOptions
  readonly #store = new CursorStore()
  #revision: number | undefined
  /** The last entry yielded. */
  #last: Entry | undefined

  constructor(core: ClientCore, options: ScanOptions) {
    checkOptions(options, ALLOWED.scan)
    checkScope(options)
    rangeOf(options)
    this.#core = core
    this.#options = options
    this.#revision = options.revision
  }

  /** The revision of the scan. Undefined until the first entry is read or an empty scan ends. */
  get revision(): number | undefined {
    return this.#revision
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Entry, void, undefined> {
    if (this.#revision === undefined) await this.#core.watches.before('scan', [rangeOf(this.#options)], this.#options)
    const supervisor = new Supervisor(this.#core, { ...this.#options, name: 'scan' })
    yield* supervisor.stream(() => this.#read(supervisor), retryUntilTimeout)
  }

  async *#read(supervisor: Supervisor): AsyncGenerator<Entry, void> {
    const isCurrent = this.#options.revision === undefined
    const logger = isCurrent ? logRead(this.#core) : undefined
    const request = {
      path: '/v1/kv',
      query: this.#query(),
      silenceMsMax: SILENCE_MS_MAX,
      ...(isCurrent && { headers: CURRENT_HEADERS }),
      onHead: (head: Parameters<typeof storeRevision>[0]) => {
        if (this.#store.advance(head) && this.#last !== undefined) throw storeReplaced('scan')
        if (this.#last === undefined) this.#revision = this.#options.revision ?? storeRevision(head)
        logger?.addRange(rangeOf(this.#options), this.#revision ?? 0)
      },
    }
    /** A resumed scan starts with the last key of the previous connection, unless that key has expired. */
    let repeated = this.#last && keyString(this.#last.key)
    for await (const document of readDocuments(supervisor, request)) {
      const entry = entryOfJson(document)
      if (entry === undefined) throw unreadable()
      const isRepeated = repeated !== undefined && repeated === keyString(entry.key)
      repeated = undefined
      if (isRepeated) continue
      supervisor.markLive()
      logger?.addKey(keyString(entry.key), entry)
      this.#last = entry
      yield entry
    }
  }

  /**
   * Returns the query for the next connection. After a disconnect, the scan resumes at the last key rather than after
   * it, because the successor of that key could exceed the key length limit.
   */
  #query(): readonly string[] {
    const { revision } = this.#options
    if (this.#last === undefined)
      return revision === undefined ? rangeQuery(this.#options) : [...rangeQuery(this.#options), `revision=${revision}`]
    const { to } = rangeOf(this.#options)
    const query = [keyParameter('from', keyToBytes(keyString(this.#last.key))), `revision=${this.#revision}`]
    return to === undefined ? query : [...query, keyParameter('to', keyToBytes(to))]
  }
}

const unreadable = (): ClientError =>
  new ClientError('UNEXPECTED_ANSWER', 'scan failed: a line of the listing is not an entry', {
    outcome: 'not-applied',
    retryable: isRetryableClientCode('UNEXPECTED_ANSWER'),
  })

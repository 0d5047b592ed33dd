// Reads from etcd: all keys at one revision, and a stream of complete revisions.
import { rangeOfPrefix } from '../../api/ranges.ts'
import { keyToBytes, type KeyString } from '../../lib/bytes.ts'
import type { KeyValue, RangeResponse, WatchResponse } from '../../server/etcd/messages.ts'
import { CODE, ETCD, GrpcError } from '../../server/etcd/status.ts'
import { RANGE, WATCH } from './grpc-call.ts'
import { EtcdUnavailableError, type EtcdConnection } from './connection.ts'
import { RevisionReader, type RevisionBatch } from './revision-reader.ts'

/** A position in the history of an etcd cluster. Revision and term never decrease. */
export interface EtcdPosition {
  readonly cluster: string
  readonly revision: number
  readonly term: number
}

/** Thrown when only a full comparison can determine what has changed. The message is empty for a routine comparison. */
export class ResyncRequiredError extends Error {
  override readonly name = 'Outdated'
}

const COMPACTED = 'etcd has compacted history that was not copied yet'
/**
 * Page sizes, in keys. etcd counts the rest of the range for every page, so pages grow while values are small. Growth
 * is capped because larger values may follow, and etcd holds a whole page in memory.
 */
const PAGE = { first: 100, max: 5_000, bytes: 2 * 1_048_576, growth: 4 } as const
const ZERO = Buffer.alloc(1)

export class EtcdSource {
  /** Whether the user may watch all keys. Only then are the revisions contiguous, so that the lag can be computed. */
  seesAll = true
  readonly #connection: EtcdConnection
  readonly #prefix: Buffer
  readonly #range: { readonly key: Buffer; readonly range_end: Buffer }

  constructor(connection: EtcdConnection, prefix: KeyString) {
    this.#connection = connection
    this.#prefix = keyToBytes(prefix)
    const { from, to } = rangeOfPrefix(prefix)
    this.#range = { key: from === '' ? ZERO : keyToBytes(from), range_end: to === undefined ? ZERO : keyToBytes(to) }
  }

  /** Closes the connection, which ends the watch. */
  close(): void {
    this.#connection.close()
  }

  /** Resolves with etcd's current position. */
  async now(patienceMs?: number): Promise<EtcdPosition> {
    // Any key that the user may read will do.
    const { header } = await this.#connection.request(RANGE, { key: this.#range.key, keys_only: true }, patienceMs)
    if (header === undefined) throw new Error('the response from etcd has no header')
    return { cluster: header.cluster_id, revision: header.revision, term: header.raft_term }
  }

  /** Yields all keys at a revision, in order. The next page is prefetched. */
  async *pages(revision: number): AsyncGenerator<RangeResponse, void> {
    let prefetch = this.#page(revision, this.#range.key, PAGE.first)
    for (;;) {
      const { page, limit } = await prefetch
      const last = page.kvs.at(-1)
      if (!page.more || last === undefined) {
        yield page
        return
      }
      prefetch = this.#page(revision, Buffer.concat([last.key, ZERO]), nextLimit(limit, page.kvs))
      // Prevent an unhandled rejection if the consumer stops before awaiting it.
      prefetch.catch(() => {})
      yield page
    }
  }

  /** Retries with a smaller limit if the response is too large. */
  async #page(revision: number, key: Buffer, limit: number): Promise<{ page: RangeResponse; limit: number }> {
    try {
      return { page: await this.#connection.request(RANGE, { ...this.#range, key, revision, limit }), limit }
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error
      if (error.message === ETCD.compacted().message) throw new ResyncRequiredError(COMPACTED)
      if (error.code !== CODE.resourceExhausted || limit === 1) throw error
      return this.#page(revision, key, Math.ceil(limit / (2 * PAGE.growth)))
    }
  }

  /**
   * Yields the changes after a revision until the stream fails. Throws ResyncRequiredError if etcd has compacted any of
   * them.
   */
  async *changes(after: number): AsyncGenerator<RevisionBatch, void> {
    try {
      yield* this.#watch(after)
      return
    } catch (error) {
      if (!this.seesAll || !(error instanceof GrpcError && error.code === CODE.permissionDenied)) throw error
    }
    this.seesAll = false
    yield* this.#watch(after)
  }

  async *#watch(after: number): AsyncGenerator<RevisionBatch, void> {
    const range = this.seesAll ? { key: ZERO, range_end: ZERO } : this.#range
    // Start at the last known revision, not after it: etcd up to 3.5.15 loses deletions at the compaction revision.
    const create = { ...range, start_revision: after, progress_notify: true, fragment: true }
    const reader = new RevisionReader(after, this.#prefix)
    for await (const responses of this.#connection.receive(WATCH, { create_request: create }, { hasleader: 'true' })) {
      for (const response of responses) {
        if (response.canceled) throw this.#reasonOf(response)
        reader.take(response)
      }
      const update = reader.delivery()
      if (update !== undefined) yield update
    }
    throw new EtcdUnavailableError('etcd closed the watch')
  }

  #reasonOf({ compact_revision, cancel_reason }: WatchResponse): Error {
    if (compact_revision > 0) return new ResyncRequiredError(COMPACTED)
    if (cancel_reason.includes(ETCD.denied().message)) return ETCD.denied()
    // The token may have expired, and reconnecting obtains a new one.
    this.close()
    return new EtcdUnavailableError(`etcd canceled the watch: ${cancel_reason || 'no reason given'}`)
  }
}

/** Estimates from the previous page how many keys fill the target size. */
function nextLimit(limit: number, kvs: readonly KeyValue[]): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 1)
  const keys = Math.floor((PAGE.bytes / bytes) * kvs.length)
  return Math.max(1, Math.min(keys, limit * PAGE.growth, PAGE.max))
}

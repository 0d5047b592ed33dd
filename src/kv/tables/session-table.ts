// Stores each client session's executed sequence numbers and their results. The highest sequence number alone would not
// be enough, because a client has many writes in flight and they may arrive in any order.
import type { SessionId } from '../../api/commands.ts'
import type { CommandResult } from '../../api/command-results.ts'
import { present } from '../../lib/assert.ts'
import { ExpiryQueue, type Expiring } from './expiry-queue.ts'
import { ResultPage } from './result-page.ts'
import type { ResultRow, StoredResult } from './stored-results.ts'
import {
  encodeSession,
  resultsRow,
  rowOf,
  sessionRow,
  type TableRow,
  type RowSource,
  type RowWriter,
  type SessionFields,
} from './rows.ts'
import { KEYS_PER_SLICE, type Steps } from '../execution/slices.ts'

/** Memory of a session without its pages, and of a page without its resident part. */
const SESSION_BYTES = 450
const PAGE_BYTES = 320

export interface SessionRecord extends Expiring, SessionFields {
  readonly id: SessionId
  ttlMs: number
  expiresAtMs: number
  acknowledgedBelow: number
  /** Unacknowledged results, in log order. */
  pages: ResultPage[]
  resultCount: number
  /** The highest executed sequence number. */
  highestSequence: number
  readonly row: TableRow
}

export class SessionTable {
  readonly #sessions = new Map<SessionId, SessionRecord>()
  readonly #expiries = new ExpiryQueue<SessionRecord>()
  readonly #dirty = new Set<SessionRecord>()
  /** Pages of the entry that is being applied. */
  #open: ResultPage[] = []
  #resultBytes = 0
  /** The approximate memory of the pages. */
  pageMemoryBytes = 0

  /** The approximate memory of the sessions and their pages. */
  get memoryBytes(): number {
    return this.#sessions.size * SESSION_BYTES + this.pageMemoryBytes
  }

  /** Total size of all stored results. */
  get resultBytes(): number {
    return this.#resultBytes
  }

  get size(): number {
    return this.#sessions.size
  }

  get(id: SessionId): SessionRecord | undefined {
    return this.#sessions.get(id)
  }

  all(): SessionRecord[] {
    return [...this.#sessions.values()]
  }

  get nextExpiryMs(): number | undefined {
    return this.#expiries.nextMs
  }

  due(nowMs: number, take: (session: SessionRecord) => boolean): void {
    this.#expiries.due(nowMs, take)
  }

  open(id: SessionId, ttlMs: number, nowMs: number): SessionRecord {
    const session = this.#insert(id, { ttlMs, expiresAtMs: nowMs + ttlMs, acknowledgedBelow: 0 }, rowOf(sessionRow(id)))
    this.#dirty.add(session)
    return session
  }

  /** Restarts the session's TTL. Called whenever the session is used. */
  touch(session: SessionRecord, nowMs: number): void {
    const expiresAtMs = nowMs + session.ttlMs
    if (expiresAtMs === session.expiresAtMs) return
    session.expiresAtMs = expiresAtMs
    this.#expiries.track(session)
    this.#dirty.add(session)
  }

  setTtl(session: SessionRecord, ttlMs: number): void {
    if (session.ttlMs === ttlMs) return
    session.ttlMs = ttlMs
    this.#dirty.add(session)
  }

  /** Discards the results of all sequence numbers below `below`, which the client has acknowledged. */
  acknowledge(session: SessionRecord, below: number, writer: RowWriter): void {
    if (below <= session.acknowledgedBelow) return
    session.acknowledgedBelow = below
    this.#dirty.add(session)
    session.pages = session.pages.filter((page) => {
      session.resultCount -= page.acknowledge(below)
      if (page.left > 0) return true
      this.#drop(page, writer)
      return false
    })
  }

  /** `index` is the index of the entry being applied. */
  remember(session: SessionRecord, sequence: number, result: CommandResult, index: number): void {
    let page = session.pages.at(-1)
    if (page?.index !== index) {
      page = new ResultPage(rowOf(resultsRow(session.id, index)), index)
      session.pages.push(page)
      this.#open.push(page)
      this.pageMemoryBytes += PAGE_BYTES
    }
    this.#resultBytes += page.add(sequence, result)
    session.resultCount += 1
    session.highestSequence = Math.max(session.highestSequence, sequence)
  }

  /** The stored result for a sequence number. Undefined if it has not been executed or has been acknowledged. */
  resultOf({ highestSequence, pages }: SessionRecord, sequence: number, rows?: RowSource): StoredResult | undefined {
    // The common case is a new sequence number.
    if (sequence > highestSequence) return undefined
    for (const page of pages) {
      const result = page.result(sequence, rows)
      if (result !== undefined) return result
    }
    return undefined
  }

  /** The pages of all sessions. Their order differs between replicas. */
  *resultRows(): Generator<ResultRow> {
    for (const { pages } of this.#sessions.values()) {
      for (const page of pages) {
        const { sizeBytes, residentBytes } = page
        yield {
          wanted: page.isPartial ? page.row.key : undefined,
          sizeBytes,
          replace: (filter, writer) => {
            page.replace(filter, writer)
            this.#resultBytes += page.sizeBytes - sizeBytes
            this.pageMemoryBytes += page.residentBytes - residentBytes
          },
        }
      }
    }
  }

  /** Removes a session and its results, in slices. Nothing reads the session between slices. */
  *close(session: SessionRecord, writer: RowWriter): Steps<void> {
    let left = KEYS_PER_SLICE
    for (const page of session.pages) {
      if (left-- === 0) {
        yield 'pause'
        left = KEYS_PER_SLICE - 1
      }
      this.#drop(page, writer)
    }
    session.isGone = true
    this.#sessions.delete(session.id)
    this.#dirty.add(session)
  }

  /** Writes the rows of new results and changed sessions. Called at the end of the entry. */
  writeRows(writer: RowWriter): void {
    for (const page of this.#open) {
      if (page.left > 0) page.close(writer)
      this.pageMemoryBytes += page.residentBytes
    }
    this.#open = []
    for (const session of this.#dirty) writer.write(session.row, session.isGone ? undefined : encodeSession(session))
    this.#dirty.clear()
  }

  /** Loads a session from a stored row. */
  load(row: TableRow, id: SessionId, fields: SessionFields): void {
    this.#insert(id, fields, row)
  }

  /** Loads results from a stored row. All sessions must have been loaded first. */
  loadResults(id: SessionId, page: ResultPage): void {
    const session = present(this.#sessions.get(id), `session ${id}, whose results a row holds`)
    page.acknowledge(session.acknowledgedBelow)
    session.pages.push(page)
    session.resultCount += page.left
    session.highestSequence = Math.max(session.highestSequence, page.highest)
    this.#resultBytes += page.sizeBytes
    this.pageMemoryBytes += PAGE_BYTES + page.residentBytes
  }

  #insert(id: SessionId, fields: SessionFields, row: TableRow): SessionRecord {
    const session: SessionRecord = {
      id,
      ...fields,
      pages: [],
      resultCount: 0,
      highestSequence: -1,
      isGone: false,
      queuedAtMs: undefined,
      row,
    }
    this.#sessions.set(id, session)
    this.#expiries.track(session)
    return session
  }

  #drop(page: ResultPage, writer: RowWriter): void {
    page.left = 0
    this.#resultBytes -= page.sizeBytes
    this.pageMemoryBytes -= PAGE_BYTES + page.residentBytes
    writer.write(page.row, undefined)
  }
}

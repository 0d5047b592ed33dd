// Reads past changes in revision order, for watches. Recent changes come from the write-behind table, all others from
// disk.
import { assert } from '../../../lib/assert.ts'
import type { KeyRecord, KvMeta, Revision, RevisionId } from '../../../kv/types.ts'
import type { HistoryBounds, HistoryPage } from '../../../node/ports.ts'
import { corruptionAt, decodeStored } from '../format/decode-stored.ts'
import { recordsOf, type ChangesPart } from '../table/encoded-changes.ts'
import type { EngineLimiter } from '../disk/engine-limiter.ts'
import { keyAfter, type Engine } from '../disk/engine.ts'
import { recordKey } from '../format/keys.ts'
import type { PointReader } from '../disk/point-reader.ts'
import { decodeRecord } from '../format/record-codec.ts'
import type { WriteBehindTable } from '../table/table.ts'

const ROWS_PER_CALL = 256
/** A revision that needs more memory than this may be split. One value alone never does. */
const LARGE_REVISION_BYTES = 2 * 1_048_576
/** Memory of a decoded record, excluding its key and value. */
const RECORD_BYTES = 400

export interface ChangeReaderOptions {
  readonly engine: Engine
  readonly points: PointReader
  readonly table: WriteBehindTable
  readonly where: string
  /** Returns the metadata as of the last committed entry. */
  readonly meta: () => KvMeta
  readonly limiter: EngineLimiter
}

export class ChangeReader {
  readonly #options: ChangeReaderOptions

  constructor(options: ChangeReaderOptions) {
    this.#options = options
  }

  async changesFrom(from: Revision, bounds: HistoryBounds): Promise<HistoryPage | undefined> {
    const { table, meta } = this.#options
    const { revision, compactRevision } = meta()
    if (from < compactRevision) return undefined
    const start = { revision: from, sub: bounds.fromSub ?? 0 }
    const page = new PageBuilder(bounds)
    // Capture the recent changes before the disk read, because they may leave the table while it runs.
    const recent = table.recordsFrom(from, start.sub)
    const recentFrom = firstOf(recent)?.revision ?? revision + 1
    if (from < recentFrom) await this.#fromDisk(start, recentFrom, page)
    for (const record of recordsOf(recent)) if (!page.add(record)) break
    // If these revisions were compacted during the read, the oldest changes may be missing.
    return from < meta().compactRevision ? undefined : page.finish(revision)
  }

  async recordAt(at: RevisionId): Promise<KeyRecord | undefined> {
    const { table, points, where, meta } = this.#options
    assert(at.revision <= meta().revision, `revision ${at.revision} was requested, but does not exist yet`)
    const recent = table.recordAt(at)
    if (recent !== undefined) return recent
    const key = recordKey(at)
    const [stored] = await points.getMany([key])
    if (stored !== undefined) return decodeStored(where, key, stored, decodeRecord)
    if (at.revision >= meta().compactRevision)
      throw corruptionAt(where, key, 'a record at or above the compact revision is missing')
    return undefined
  }

  async recordFrom(from: Revision): Promise<KeyRecord | undefined> {
    const { table, engine, limiter, where, meta } = this.#options
    const recent = table.recordsFrom(from)
    const gte = recordKey({ revision: from, sub: 0 })
    const lt = recordKey(firstOf(recent) ?? { revision: meta().revision + 1, sub: 0 })
    const [row] = Buffer.compare(gte, lt) < 0 ? await limiter.run(() => engine.rows({ gte, lt }, 1)) : []
    if (row !== undefined) return decodeStored(where, row[0], row[1], decodeRecord)
    for (const record of recordsOf(recent)) return record
    return undefined
  }

  /** Reads the revisions in [from, to), all of which are on disk. */
  async #fromDisk(from: RevisionId, to: Revision, page: PageBuilder): Promise<void> {
    const { engine, limiter, where } = this.#options
    const lt = recordKey({ revision: to, sub: 0 })
    for (let gte = recordKey(from); ;) {
      const rows = await limiter.run(() => engine.rows({ gte, lt }, Math.min(ROWS_PER_CALL, page.room)))
      const last = rows.at(-1)
      if (last === undefined) return
      for (const [key, stored] of rows) if (!page.add(decodeStored(where, key, stored, decodeRecord))) return
      gte = keyAfter(last[0])
    }
  }
}

function firstOf(parts: readonly ChangesPart[]): RevisionId | undefined {
  const part = parts.find(({ from, to }) => from < to)
  return part?.changes.at(part.from)
}

/** Collects complete revisions up to the bounds. The first revision may exceed them, and is split if it is large. */
class PageBuilder {
  readonly #bounds: HistoryBounds
  readonly #records: KeyRecord[] = []
  #bytes = 0
  /** Position of the first record of the current revision. */
  #revisionStart = 0
  #isFull = false
  #nextSub: number | undefined

  constructor(bounds: HistoryBounds) {
    this.#bounds = bounds
  }

  /**
   * The number of records to fetch. One extra record reveals that the page is full. A single revision may exceed the
   * limit.
   */
  get room(): number {
    const room = this.#bounds.recordsMax + 1 - this.#records.length
    return room > 0 ? room : ROWS_PER_CALL
  }

  /** Returns false if the page is full and the record was not added. */
  add(record: KeyRecord): boolean {
    if (this.#isFull) return false
    if (this.#records.at(-1)?.at.revision !== record.at.revision) this.#revisionStart = this.#records.length
    const { recordsMax, bytesMax } = this.#bounds
    this.#bytes += record.key.length + (record.value?.length ?? 0)
    const isOver = this.#records.length >= recordsMax || this.#bytes > bytesMax
    const isLarge = this.#bytes + RECORD_BYTES * this.#records.length > LARGE_REVISION_BYTES
    if (isOver && (this.#revisionStart > 0 || isLarge)) {
      if (this.#revisionStart === 0) this.#nextSub = record.at.sub
      else this.#records.length = this.#revisionStart
      this.#isFull = true
      return false
    }
    this.#records.push(record)
    return true
  }

  /** Returns the page. If the page is not full, it covers all revisions up to and including `latest`. */
  finish(latest: Revision): HistoryPage {
    const [records, nextSub] = [this.#records, this.#nextSub]
    if (!this.#isFull) return { records, through: latest }
    const { revision } = records.at(-1)!.at
    return nextSub === undefined ? { records, through: revision } : { records, through: revision - 1, nextSub }
  }
}
